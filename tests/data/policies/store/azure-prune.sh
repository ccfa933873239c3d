# store: the container backups of openbao/prod, for prune
# - The container is the smallest scope of a role. If clusters must not see one another's backups,
#   give each its own container.
# - No role limits an account key: it may do everything. A signature has its own permissions: racwl,
#   with retention racwdl.
# - The condition limits the permission to write to the receipts of backups that the store did not
#   delete, and to a small object that shows the store's clock.
# fill in <SUBSCRIPTION>: the id of the Azure subscription
# fill in <RESOURCE-GROUP>: the resource group of the storage account
# fill in <PRINCIPAL>: the object id of the runs' identity: az identity show --query principalId

# 1. The role. If you may not create roles, use Storage Blob Data Contributor. It allows more.
cat > store-role.json <<'END'
{
  "Name": "bao-prune-openbao-prod",
  "Description": "bao-backup: prune of openbao/prod",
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
((!(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/write'}) AND !(ActionMatches{'Microsoft.Storage/storageAccounts/blobServices/containers/blobs/add/action'})) OR (@Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/*.snap.age.json' OR @Resource[Microsoft.Storage/storageAccounts/blobServices/containers/blobs:path] StringLike 'openbao/prod/.bao-backup-check-*'))
END
az role assignment create --role bao-prune-openbao-prod --scope \
  '/subscriptions/<SUBSCRIPTION>/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/acme/blobServices/default/containers/backups' \
  --assignee-object-id '<PRINCIPAL>' --assignee-principal-type ServicePrincipal --condition \
  @store-condition.txt --condition-version 2.0
