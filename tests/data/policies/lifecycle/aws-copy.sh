# lifecycle: openbao/prod, for copy
# - There is no retention policy: all backups are kept, and no lifecycle rule expires any.

# 1. Set the bucket's lifecycle rules. This replaces all existing rules, so add any that you want to
#    keep.
cat > lifecycle.json <<'END'
{
  "Rules": [
    {
      "ID": "bao-backup-openbao-prod-abandoned",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "raft/openbao/prod/"
      },
      "AbortIncompleteMultipartUpload": {
        "DaysAfterInitiation": 1
      }
    }
  ]
}
END
aws s3api put-bucket-lifecycle-configuration --bucket elsewhere --lifecycle-configuration \
  file://lifecycle.json
