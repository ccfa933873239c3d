# store: gs://backups/openbao/prod/ of openbao/prod, for verify
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - Conditions require uniform bucket-level access. The list permission exposes all object names in
#   the bucket, because Google checks it at the bucket level. To prevent that, give each cluster its
#   own bucket.
# - The create permission is for receipts and check results, and delete is for damage records. --for
#   read leaves out both.
# fill in <PROJECT>: the Google Cloud project ID
# fill in <SERVICE-ACCOUNT>: the email address of the Google service account that only verifies,
#         never the one that takes backups

# 1. Create or update roles with only the required permissions.
(
  set -e
  if output=$(gcloud iam roles describe bao_verify_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_verify_openbao_prod_3aa03cf776 --project '<PROJECT>' --permissions \
      storage.objects.get
  else
    gcloud iam roles create bao_verify_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, verify' --permissions storage.objects.get || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)
(
  set -e
  if output=$(gcloud iam roles describe bao_verify_write_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_verify_write_openbao_prod_3aa03cf776 --project '<PROJECT>' \
      --permissions storage.objects.create
  else
    gcloud iam roles create bao_verify_write_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, verify, write' --permissions storage.objects.create || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)
(
  set -e
  if output=$(gcloud iam roles describe bao_verify_delete_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_verify_delete_openbao_prod_3aa03cf776 --project '<PROJECT>' \
      --permissions storage.objects.delete
  else
    gcloud iam roles create bao_verify_delete_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, verify, delete' --permissions storage.objects.delete || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)
(
  set -e
  if output=$(gcloud iam roles describe baoBackupList --project '<PROJECT>' 2>&1); then
    gcloud iam roles update baoBackupList --project '<PROJECT>' --add-permissions \
      storage.objects.list,storage.buckets.get
  else
    gcloud iam roles create baoBackupList --project '<PROJECT>' --title 'bao-backup, list' \
      --permissions storage.objects.list,storage.buckets.get || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)

# 2. Bind the roles: the first for objects under the prefix, the last for listing the bucket, and
#    the others for specific object names.
cat > store-condition.json <<'END'
{
  "title": "bao-verify-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\")"
}
END
cat > store-write-condition.json <<'END'
{
  "title": "bao-verify-openbao-prod-write",
  "expression": "(resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.endsWith(\".snap.json\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.endsWith(\".snap.age.json\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.extract(\".verified-{time}.json\").startsWith(\"2\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.extract(\".damaged-{time}.json\").startsWith(\"2\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.extract(\".opened-{time}.json\").startsWith(\"2\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.extract(\".drilled-{time}.json\").startsWith(\"2\"))"
}
END
cat > store-delete-condition.json <<'END'
{
  "title": "bao-verify-openbao-prod-delete",
  "expression": "(resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.extract(\".damaged-{time}.json\").startsWith(\"2\"))"
}
END
(
  set -e
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_verify_openbao_prod_3aa03cf776' \
    --condition-from-file=store-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_verify_write_openbao_prod_3aa03cf776' \
    --condition-from-file=store-write-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_verify_delete_openbao_prod_3aa03cf776' \
    --condition-from-file=store-delete-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/baoBackupList' \
    --condition=None
)

# 3. On GKE, allow pods of this ServiceAccount to use the Google service account. Set it as
#    iam.gke.io/gcp-service-account in target.workloadIdentity.serviceAccountAnnotations.
gcloud iam service-accounts add-iam-policy-binding '<SERVICE-ACCOUNT>' --role \
  roles/iam.workloadIdentityUser --member \
  'serviceAccount:<PROJECT>.svc.id.goog[openbao/prod-backup-serviceaccount]'
