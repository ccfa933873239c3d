# store: the container backups of openbao/prod, for verify
# - The container is the smallest scope of a role. If clusters must not see one another's backups,
#   give each its own container.
# - No role limits an account key: it may do everything. A signature has its own permissions: racwl,
#   with retention racwdl.
# - The condition limits writing to receipts and the results of checks, and deleting to records of
#   damage. Remove both permissions to only list, show and download.
# fill in <ISSUER>: the URL of the issuer of the runs' tokens: kubectl get --raw
#         /.well-known/openid-configuration | jq -r .issuer (or give --issuer)
# fill in <SUBSCRIPTION>: the id of the Azure subscription
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object id of the runs' identity: az identity show --query principalId
# fill in <IDENTITY>: the name of the runs' managed identity

# 1. The role. If you may not create roles, use Storage Blob Data Contributor. It allows more.
cat > store-role.json <<'END'
{
  "Name": "bao-verify-openbao-prod",
  "Description": "bao-backup: verify of openbao/prod",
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
cat > store-condition.txt <<'END'
((!(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/write'}) AND !(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/add/action'})) OR (@Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.age.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.verified-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.damaged-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.opened-*.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.drilled-*.json')) AND ((!(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/delete'})) OR (@Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.damaged-*.json'))
END
az role assignment create --role bao-verify-openbao-prod --scope \
  '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
  --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal --condition \
  @store-condition.txt --condition-version 2.0

# 3. With Azure Workload Identity: this ServiceAccount can use the managed identity.
az identity federated-credential create --name bao-verify-openbao-prod --identity-name \
  '<IDENTITY>' --resource-group '<RESOURCE-GROUP>' --issuer '<ISSUER>' --subject \
  system:serviceaccount:openbao:prod-backup-serviceaccount --audiences api://AzureADTokenExchange
