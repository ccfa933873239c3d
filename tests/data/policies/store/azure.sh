# store: the container backups of openbao/prod, for backup
# - The container is the smallest scope of a role. If clusters must not see one another's backups,
#   give each its own container.
# - No role limits an account key: it may do everything. A signature has its own permissions: racwl,
#   with retention racwdl.
# fill in <SUBSCRIPTION>: the id of the Azure subscription
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object id of the runs' identity: az identity show --query principalId
# fill in <IDENTITY>: the name of the runs' managed identity

# 1. The role. If you may not create roles, use Storage Blob Data Contributor. It allows more.
cat > store-role.json <<'END'
{
  "Name": "bao-backup-openbao-prod",
  "Description": "bao-backup: backup of openbao/prod",
  "IsCustom": true,
  "Actions": [],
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

# 2. Assigns the role, at this container, to the identity of the runs.
az role assignment create --role bao-backup-openbao-prod --scope \
  '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
  --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal

# 3. With Azure Workload Identity: this ServiceAccount can use the managed identity.
az identity federated-credential create --name bao-backup-openbao-prod --identity-name \
  '<IDENTITY>' --resource-group '<RESOURCE-GROUP>' --issuer \
  https://oidc.eks.eu-central-1.amazonaws.com/id/ABC --subject \
  system:serviceaccount:openbao:prod-backup-serviceaccount --audiences api://AzureADTokenExchange
