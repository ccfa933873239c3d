# store: gs://elsewhere/openbao/prod/ of openbao/prod, for copy
# - New roles and grants can take several minutes to apply. If this script does not find a new role,
#   or the first run is denied, wait and repeat it.
# - Conditions require uniform bucket-level access. The list permission exposes all object names in
#   the bucket, because Google checks it at the bucket level. To prevent that, give each cluster its
#   own bucket.
# - storage.objects.delete is needed for retention, and to replace a damaged copy or the object from
#   an earlier attempt of the same run. With a prune Secret, it is left out.
# - Copies delete pins and marks, to replicate unpin and accept.
# fill in <PROJECT>: the Google Cloud project ID
# fill in <SERVICE-ACCOUNT>: the email address of the Google service account that copies backups
#         into this target

# 1. Create or update roles with only the required permissions.
(
  set -e
  if output=$(gcloud iam roles describe bao_copy_openbao_prod_5b2d2aaf3d --project '<PROJECT>' 2>&1); then
    gcloud iam roles update bao_copy_openbao_prod_5b2d2aaf3d --project '<PROJECT>' --permissions \
      storage.objects.create,storage.objects.get,storage.objects.delete
  else
    gcloud iam roles create bao_copy_openbao_prod_5b2d2aaf3d --project '<PROJECT>' --title \
      'bao-backup, copy' --permissions \
      storage.objects.create,storage.objects.get,storage.objects.delete || { printf '%s\n' "$output" >&2; exit 1; }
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
  "title": "bao-copy-openbao-prod",
  "expression": "resource.name.startsWith(\"projects/_/buckets/elsewhere/objects/openbao/prod/\")"
}
END
(
  set -e
  gcloud storage buckets add-iam-policy-binding gs://elsewhere --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role \
    'projects/<PROJECT>/roles/bao_copy_openbao_prod_5b2d2aaf3d' \
    --condition-from-file=store-condition.json
  gcloud storage buckets add-iam-policy-binding gs://elsewhere --member \
    'serviceAccount:<SERVICE-ACCOUNT>' --role 'projects/<PROJECT>/roles/baoBackupList' \
    --condition=None
)

# 3. On GKE, allow pods of this ServiceAccount to use the Google service account. Set it as
#    iam.gke.io/gcp-service-account in target.workloadIdentity.serviceAccountAnnotations.
gcloud iam service-accounts add-iam-policy-binding '<SERVICE-ACCOUNT>' --role \
  roles/iam.workloadIdentityUser --member \
  'serviceAccount:<PROJECT>.svc.id.goog[openbao/prod-backup-serviceaccount]'
