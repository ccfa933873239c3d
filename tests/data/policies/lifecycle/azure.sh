# lifecycle: openbao/prod, for backup
# - WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as long
#   as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to expire objects
#   later.
# - WARNING: the rule also deletes pinned backups. To protect them, add bao-backup-expires: "true"
#   to spec.backup.target.tags, and print the policies again.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).
# - Unfinished uploads from killed runs are not visible, and the store removes them after a week.
# fill in <RESOURCE-GROUP>: the resource group of the storage account

# 1. Set the account's lifecycle rules, unless it has others.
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
(
  set -e
  output=$(az storage account management-policy show --account-name acme --resource-group '<RESOURCE-GROUP>' \
    --query policy.rules --output json 2>&1) || case $output in
    *ManagementPolicyNotFound*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
  count() { printf '%s\n' "$output" | tr -d ' \r\n' | { grep -o "$@" || [ $? = 1 ]; } | wc -l; }
  rules=$(count '-e"definition":')
  if [ $(count '-e"name":"bao-backup-openbao-prod"' '-e"name":"bao-backup-openbao-prod-pre-upgrade"' \
    '-e"name":"bao-backup-openbao-prod-abandoned"') -eq $rules ] &&
    [ $(count '-e"prefixMatch":\["backups/openbao/prod/[^"/]*"]') -eq $rules ]; then
    az storage account management-policy create --account-name acme --resource-group \
      '<RESOURCE-GROUP>' --policy @lifecycle.json
  else
    printf 'warning: %s\n' \
      'other lifecycle rules exist, so none were changed. Add those of lifecycle.json to them' >&2
  fi
)
