# store: the container backups of openbao/prod, for verify
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - A container is the smallest scope for a role. If clusters must not see one another's backups,
#   give each its own container.
# - Roles do not restrict an account key, which has full access. A SAS token has its own
#   permissions: it needs rl to read, or racwl to write, t for tags, and d only if the role above
#   may delete backups. See "Access on each store" in the manual.
# - The condition limits writes to receipts and check results, and deletes to damage records. --for
#   read leaves out both.
# fill in <ISSUER>: the issuer URL of the runs' tokens: kubectl get --raw
#         /.well-known/openid-configuration | jq -r .issuer (or pass --issuer)
# fill in <SUBSCRIPTION>: the Azure subscription ID
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object ID of the identity that only verifies, never the one that takes
#         backups: az identity show --query principalId
# fill in <IDENTITY>: the name of the runs' managed identity

# 1. Create or update a role with only the required permissions.
cat > store-role.json <<'END'
{
  "Name": "bao-verify-prod-acme-3aa03cf776",
  "Description": "bao-backup: verify of openbao/prod",
  "IsCustom": true,
  "Actions": [
    "Microsoft.Storage/storageAccounts/blobServices/containers/read"
  ],
  "NotActions": [],
  "DataActions": [
    "Microsoft.Storage/storageAccounts/blobServices/containers/blobs/read",
    "Microsoft.Storage/storageAccounts/blobServices/containers/blobs/write",
    "Microsoft.Storage/storageAccounts/blobServices/containers/blobs/delete"
  ],
  "NotDataActions": [],
  "AssignableScopes": [
    "/subscriptions/<SUBSCRIPTION>"
  ]
}
END
(
  set -e
  found=$(az role definition list --name bao-verify-prod-acme-3aa03cf776 --scope \
    '/subscriptions/<SUBSCRIPTION>' --query '[].name' --output tsv)
  if [ -n "$found" ]; then
    az role definition update --role-definition @store-role.json
  else
    az role definition create --role-definition @store-role.json
  fi
)

# 2. Assign the role to the identity, scoped to this container.
cat > store-condition.txt <<'END'
((!(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/write'}) AND !(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/add/action'})) OR (@Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.age.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.verified-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.damaged-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.opened-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.drilled-*.json')) AND ((!(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/delete'})) OR (@Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.damaged-*.json'))
END
(
  set -e
  found=$(az role assignment create --role bao-verify-prod-acme-3aa03cf776 --scope \
    '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
    --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal --condition \
    @store-condition.txt --condition-version 2.0 --query condition --output tsv)
  [ "$found" = "$(cat < store-condition.txt)" ] || printf 'warning: %s\n' \
    'the role is already assigned with another condition. Delete that assignment, and run this again' >&2
)

# 3. With Azure Workload Identity: allow this ServiceAccount to use the managed identity.
(
  set -e
  found=$(az identity federated-credential list --identity-name '<IDENTITY>' --resource-group \
    '<RESOURCE-GROUP>' --query \
    '[?issuer==`"<ISSUER>"` && subject==`"system:serviceaccount:openbao:prod-backup-serviceaccount"` && contains(audiences, `"api://AzureADTokenExchange"`)].name' \
    --output tsv)
  if [ -z "$found" ]; then
    az identity federated-credential create --name bao-verify-openbao-prod-3aa03cf776 --identity-name \
      '<IDENTITY>' --resource-group '<RESOURCE-GROUP>' --issuer '<ISSUER>' --subject \
      system:serviceaccount:openbao:prod-backup-serviceaccount --audiences api://AzureADTokenExchange
  fi
)
