# lifecycle: openbao/prod, for backup
# - WARNING: a rule may delete the last good backups, if backups fail for as long as maxAge. The
#   retention of bao-backup never does. Prefer it, and let rules expire objects later.
# - WARNING: the rule also deletes pinned backups. To spare them, add bao-backup-expires: "true" to
#   spec.backup.target.tags, and print the policies again.
# - If the bucket keeps versions, expired objects stay as old versions. Another rule must delete
#   those.

# 1. The rules of the bucket. This replaces all existing rules: add those that you want to keep.
cat > lifecycle.json <<'END'
{
  "Rules": [
    {
      "ID": "bao-backup-openbao-prod",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "openbao/prod/20"
      },
      "Expiration": {
        "Days": 30
      }
    },
    {
      "ID": "bao-backup-openbao-prod-abandoned",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "openbao/prod/"
      },
      "AbortIncompleteMultipartUpload": {
        "DaysAfterInitiation": 1
      }
    }
  ]
}
END
aws s3api put-bucket-lifecycle-configuration --bucket backups --lifecycle-configuration \
  file://lifecycle.json
