# store: gs://backups/openbao/prod/ of openbao/prod, for read
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - Conditions require uniform bucket-level access. The list permission exposes all object names in
#   the bucket, because Google checks it at the bucket level. To prevent that, give each cluster its
#   own bucket.
# fill in <PROJECT>: the Google Cloud project ID
# fill in <SERVICE-ACCOUNT>: the email address of the Google service account that only reads, never
#         the one that takes backups

# 1. Create or update roles with only the required permissions.
(
  set -e
  if output=$(gcloud iam roles describe bao_read_openbao_prod_3aa03cf776 --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_read_openbao_prod_3aa03cf776 --project '<PROJECT>' --permissions \
      storage.objects.get
  else
    gcloud iam roles create bao_read_openbao_prod_3aa03cf776 --project '<PROJECT>' --title \
      'bao-backup, read' --permissions storage.objects.get || { printf '%s\n' "$output" >&2; exit 1; }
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

# 2. Bind the roles: the first for objects under the prefix, the second for listing the bucket.
cat > store-condition.json <<'END'
{
  "title": "bao-read-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/backups/objects/openbao/prod/\")"
}
END
(
  set -e
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_read_openbao_prod_3aa03cf776' \
    --condition-from-file=store-condition.json
  gcloud storage buckets add-iam-policy-binding gs://backups --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/baoBackupList' \
    --condition=None
)
