# lifecycle: openbao/prod, for backup
# - WARNING: a rule may delete the last good backups, if backups fail for as long as maxAge. The
#   retention of bao-backup never does. Prefer it, and let rules expire objects later.
# - WARNING: the rule also deletes backups that are pinned with --until. Without an end, bao-backup
#   pin sets a temporary hold, which the rule respects. That needs the right storage.objects.update.
# - If the bucket keeps versions, expired objects stay as old versions. Another rule must delete
#   those.
# - The uploads of killed runs are invisible, and the store removes them after a week.

# 1. The rules of the bucket. This replaces all existing rules: add those that you want to keep.
cat > lifecycle.json <<'END'
{
  "rule": [
    {
      "action": {
        "type": "Delete"
      },
      "condition": {
        "age": 30,
        "matchesPrefix": [
          "openbao/prod/20"
        ]
      }
    }
  ]
}
END
gcloud storage buckets update gs://backups --lifecycle-file=lifecycle.json
