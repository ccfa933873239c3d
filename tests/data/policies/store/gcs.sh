# store: gs://backups/openbao/prod/ of openbao/prod, for backup
# - Conditions need uniform bucket-level access. The permission to list shows the names in the whole
#   bucket, because Google checks it at the bucket. To prevent that, give each cluster its own
#   bucket.
# - storage.objects.delete is for the retention, and to replace the object of an earlier start of
#   the same run.

# 1. Roles with only these permissions.
gcloud iam roles create bao_backup_openbao_prod --project acme --title 'bao-backup, backup' \
  --permissions storage.objects.create,storage.objects.get,storage.objects.delete
gcloud iam roles create baoBackupList --project acme --title 'bao-backup, list' --permissions \
  storage.objects.list

# 2. The first role is for objects below the prefix, the second for listing the bucket.
cat > store-condition.json <<'END'
{
  "title": "bao-backup-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\")"
}
END
gcloud storage buckets add-iam-policy-binding gs://backups --member \
  serviceAccount:bao@acme.iam.gserviceaccount.com --role \
  projects/acme/roles/bao_backup_openbao_prod --condition-from-file=store-condition.json
gcloud storage buckets add-iam-policy-binding gs://backups --member \
  serviceAccount:bao@acme.iam.gserviceaccount.com --role projects/acme/roles/baoBackupList \
  --condition=None

# 3. On GKE, pods of this ServiceAccount can use the service account.
#    target.workloadIdentity.serviceAccountAnnotations names it as iam.gke.io/gcp-service-account.
gcloud iam service-accounts add-iam-policy-binding bao@acme.iam.gserviceaccount.com --role \
  roles/iam.workloadIdentityUser --member \
  'serviceAccount:acme.svc.id.goog[openbao/prod-backup-serviceaccount]'
