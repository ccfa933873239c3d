# lifecycle: openbao/prod, for backup
# - WARNING: a rule may delete the last good backups, if backups fail for as long as maxAge. The
#   retention of bao-backup never does. Prefer it, and let rules expire objects later.
# - WARNING: the rule also deletes pinned backups. To spare them, add bao-backup-expires: "true" to
#   spec.backup.target.tags, and print the policies again.
# - If the bucket keeps versions, expired objects stay as old versions. Another rule must delete
#   those.
# - The uploads of killed runs are invisible, and the store removes them after a week.
# fill in <RESOURCE-GROUP>: the resource group of the storage account

# 1. The rules of the account. This replaces all existing rules: add those that you want to keep.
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
