# store: gs://backups/openbao/prod/ of openbao/prod, for prune
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - Conditions require uniform bucket-level access. The list permission exposes all object names in
#   the bucket, because Google checks it at the bucket level. To prevent that, give each cluster its
#   own bucket.
# - storage.objects.create is for the receipts of backups that the store did not delete, and to
#   compare the clocks.
# fill in <PROJECT>: the Google Cloud project ID
# fill in <SERVICE-ACCOUNT>: the email address of the Google service account that only prunes, never
#         the one that takes backups

# 1. Create or update roles with only the required permissions.
(
  set -e
  if output=$(gcloud iam roles describe bao_prune_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_prune_openbao_prod_3aa03cf776 --project '<PROJECT>' --permissions \
      storage.objects.get,storage.objects.delete
  else
    gcloud iam roles create bao_prune_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, prune' --permissions storage.objects.get,storage.objects.delete || { printf '%s\n' "$output" >&2; exit 1; }
  fi
)
(
  set -e
  if output=$(gcloud iam roles describe bao_prune_write_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_prune_write_openbao_prod_3aa03cf776 --project '<PROJECT>' \
      --permissions storage.objects.create
  else
    gcloud iam roles create bao_prune_write_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, prune, write' --permissions storage.objects.create || { printf '%s\n' "$output" >&2; exit 1; }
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
  "title": "bao-prune-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\")"
}
END
cat > store-write-condition.json <<'END'
{
  "title": "bao-prune-openbao-prod-write",
  "expression": "(resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.endsWith(\".snap.json\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\") && resource.name.endsWith(\".snap.age.json\")) || (resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/.bao-backup-check-\"))"
}
END
(
  set -e
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_prune_openbao_prod_3aa03cf776' \
    --condition-from-file=store-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_prune_write_openbao_prod_3aa03cf776' \
    --condition-from-file=store-write-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/baoBackupList' \
    --condition=None
)
