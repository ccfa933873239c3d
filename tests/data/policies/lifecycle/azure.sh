# lifecycle: openbao/prod, for backup
# - WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as long
#   as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to expire objects
#   later.
# - WARNING: the rule also deletes pinned backups. To protect them, add bao-backup-expires: "true"
#   to spec.backup.target.tags, and print the policies again.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a rule that
#   deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).
# - Unfinished uploads from killed runs are not visible, and the store removes them after a week.
# fill in <RESOURCE-GROUP>: the resource group of the storage account

# 1. Set the account's lifecycle rules. This replaces all existing rules, so add any that you want
#    to keep.
cat > lifecycle.json <<'END'
{
  "rules": [
    {
      "enabled": true,
      "name": "bao-backup-openbao-prod",
      "type": "Lifecycle",
      "definition": {
        "actions": {
          "baseBlob": {
            "delete": {
              "daysAfterModificationGreaterThan": 30
            }
          }
        },
        "filters": {
          "blobTypes": [
            "blockBlob"
          ],
          "prefixMatch": [
            "backups/openbao/prod/20"
          ]
        }
      }
    }
  ]
}
END
az storage account management-policy create --account-name acme --resource-group \
  '<RESOURCE-GROUP>' --policy @lifecycle.json
