# lifecycle: openbao/prod, for backup
# - WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as long
#   as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to expire objects
#   later.
# - WARNING: the rule also deletes pinned backups. To protect them, add bao-backup-expires: "true"
#   to spec.backup.target.tags, and print the policies again.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).

# 1. Set the bucket's lifecycle rules, unless it has others.
cat > lifecycle.json <<'END'
{
  "Rules": [
    {
      "ID": "bao-backup-openbao-prod",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "openbao/prod/20"
      },
      "Expiration": {
        "Days": 30
      }
    },
    {
      "ID": "bao-backup-openbao-prod-abandoned",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "openbao/prod/"
      },
      "AbortIncompleteMultipartUpload": {
        "DaysAfterInitiation": 1
      }
    }
  ]
}
END
(
  set -e
  output=$(aws s3api get-bucket-lifecycle-configuration --bucket backups --output json 2>&1) || case $output in
    *NoSuchLifecycleConfiguration*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
  count() { printf '%s\n' "$output" | tr -d ' \r\n' | { grep -o "$@" || [ $? = 1 ]; } | wc -l; }
  rules=$(count '-e"Status":')
  if [ $(count '-e"ID":"bao-backup-openbao-prod"' '-e"ID":"bao-backup-openbao-prod-pre-upgrade"' \
    '-e"ID":"bao-backup-openbao-prod-abandoned"') -eq $rules ] &&
    [ $(count '-e"openbao/prod/[^"/]*"') -eq $rules ]; then
    aws s3api put-bucket-lifecycle-configuration --bucket backups --lifecycle-configuration \
      file://lifecycle.json
  else
    printf 'warning: %s\n' \
      'other lifecycle rules exist, so none were changed. Add those of lifecycle.json to them' >&2
  fi
)
