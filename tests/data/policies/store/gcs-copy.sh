# store: gs://elsewhere/openbao/prod/ of openbao/prod, for copy
# - Conditions need uniform bucket-level access. The permission to list shows the names in the whole
#   bucket, because Google checks it at the bucket. To prevent that, give each cluster its own
#   bucket.
# - storage.objects.delete is to replace a damaged copy, and to repeat unpin and accept.
# fill in <PROJECT>: the id of the Google Cloud project
# fill in <SERVICE-ACCOUNT>: the e-mail address of the runs' Google service account

# 1. Roles with only these permissions.
gcloud iam roles create bao_copy_openbao_prod --project '<PROJECT>' --title 'bao-backup, copy' \
  --permissions storage.objects.create,storage.objects.get,storage.objects.delete
gcloud iam roles create baoBackupList --project '<PROJECT>' --title 'bao-backup, list' \
  --permissions storage.objects.list

# 2. The first role is for objects below the prefix, the second for listing the bucket.
cat > store-condition.json <<'END'
{
  "title": "bao-copy-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/elsewhere/objects/openbao/prod/\")"
}
END
gcloud storage buckets add-iam-policy-binding gs://elsewhere --member \
  'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/bao_copy_openbao_prod' \
  --condition-from-file=store-condition.json
gcloud storage buckets add-iam-policy-binding gs://elsewhere --member \
  'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/baoBackupList' \
  --condition=None

# 3. On GKE, pods of this ServiceAccount can use the service account.
#    target.workloadIdentity.serviceAccountAnnotations names it as iam.gke.io/gcp-service-account.
gcloud iam service-accounts add-iam-policy-binding '<SERVICE-ACCOUNT>' --role \
  roles/iam.workloadIdentityUser --member \
  'serviceAccount:<PROJECT>.svc.id.goog[openbao/prod-backup-serviceaccount]'
