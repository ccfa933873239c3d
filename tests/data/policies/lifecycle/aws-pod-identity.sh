# lifecycle: openbao/prod, for backup
# - There is no retention policy: all backups are kept, so no rule to expire them is printed.
# - If an earlier script set a rule that expires these backups, make sure that the rule is gone.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a rule that
#   deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).

# 1. Set the bucket's lifecycle rules. This replaces all existing rules, so add any that you want to
#    keep.
cat > lifecycle.json <<'END'
{
  "Rules": [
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
