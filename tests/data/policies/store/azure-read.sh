# store: the container backups of openbao/prod, for read
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - A container is the smallest scope for a role. If clusters must not see one another's backups,
#   give each its own container.
# - Roles do not restrict an account key, which has full access. A SAS token has its own
#   permissions: it needs rl to read, or racwl to write, t for tags, and d only if the role above
#   may delete backups. See "Access on each store" in the manual.
# fill in <SUBSCRIPTION>: the Azure subscription ID
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object ID of the identity that only reads, never the one that takes
#         backups: az identity show --query principalId

# 1. Create or update a role with only the required permissions.
cat > store-role.json <<'END'
{
  "Name": "bao-read-prod-acme-3aa03cf776",
  "Description": "bao-backup: read of openbao/prod",
  "IsCustom": true,
  "Actions": [
    "Microsoft.Storage/storageAccounts/blobServices/containers/read"
  ],
  "NotActions": [],
  "DataActions": [
    "Microsoft.Storage/storageAccounts/blobServices/containers/blobs/read"
  ],
  "NotDataActions": [],
  "AssignableScopes": [
    "/subscriptions/<SUBSCRIPTION>"
  ]
}
END
(
  set -e
  found=$(az role definition list --name bao-read-prod-acme-3aa03cf776 --scope \
    '/subscriptions/<SUBSCRIPTION>' --query '[].name' --output tsv)
  if [ -n "$found" ]; then
    az role definition update --role-definition @store-role.json
  else
    az role definition create --role-definition @store-role.json
  fi
)

# 2. Assign the role to the identity, scoped to this container.
(
  set -e
  found=$(az role assignment create --role bao-read-prod-acme-3aa03cf776 --scope \
    '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
    --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal --query condition \
    --output tsv)
  [ "$found" = '' ] || printf 'warning: %s\n' \
    'the role is already assigned with another condition. Delete that assignment, and run this again' >&2
)
