# store: the container backups of openbao/prod, for backup
# - A container is the smallest scope for a role. If clusters must not see one another's backups,
#   give each its own container.
# - Roles do not restrict an account key, which has full access. A SAS token has its own
#   permissions: it needs racwl, and d only if the role above may delete backups.
# fill in <SUBSCRIPTION>: the Azure subscription ID
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object ID of the runs' identity: az identity show --query principalId
# fill in <IDENTITY>: the name of the runs' managed identity

# 1. Create a role with only the required permissions.
cat > store-role.json <<'END'
{
  "Name": "bao-backup-openbao-prod",
  "Description": "bao-backup: backup of openbao/prod",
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
az role definition create --role-definition @store-role.json

# 2. Assign the role to the runs' identity, scoped to this container.
az role assignment create --role bao-backup-openbao-prod --scope \
  '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
  --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal

# 3. With Azure Workload Identity: allow this ServiceAccount to use the managed identity.
az identity federated-credential create --name bao-backup-openbao-prod --identity-name \
  '<IDENTITY>' --resource-group '<RESOURCE-GROUP>' --issuer \
  https://oidc.eks.eu-central-1.amazonaws.com/id/ABC --subject \
  system:serviceaccount:openbao:prod-backup-serviceaccount --audiences api://AzureADTokenExchange
