# lifecycle: openbao/prod, for backup
# - WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as long
#   as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to expire objects
#   later.
# - WARNING: the rule also deletes backups that are pinned with --until. For a pin without an end
#   date, bao-backup pin sets a temporary hold, which the rule respects. That requires the
#   storage.objects.update permission, which the printed roles do not have. A bucket with a
#   hierarchical namespace does not support holds, so no pin protects a backup there.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).
# - Unfinished uploads from killed runs are not visible, and the store removes them after a week.

# 1. Set the bucket's lifecycle rules, unless it has others.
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
(
  set -e
  output=$(gcloud storage buckets describe gs://backups --format=json)
  count() { printf '%s\n' "$output" | tr -d ' \r\n' | { grep -o "$@" || [ $? = 1 ]; } | wc -l; }
  rules=$(count '-e"action":')
  if [ $(count '-e"type":"Delete"') -eq $rules ] &&
    [ $(count '-e"condition":{"age":[0-9]*,"matchesPrefix":\["openbao/prod/[^"/]*"]}') -eq $rules ]; then
    gcloud storage buckets update gs://backups --lifecycle-file=lifecycle.json
  else
    printf 'warning: %s\n' \
      'other lifecycle rules exist, so none were changed. Add those of lifecycle.json to them' >&2
  fi
)
