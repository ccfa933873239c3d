# lifecycle: openbao/prod, for copy
# - There is no retention policy: all backups are kept, so no rule to expire them is printed.
# - If an earlier script set a rule that expires these backups, make sure that the rule is gone.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).

# 1. Set the bucket's lifecycle rules, unless it has others.
cat > lifecycle.json <<'END'
{
  "Rules": [
    {
      "ID": "bao-backup-openbao-prod-abandoned",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "raft/openbao/prod/"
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
  output=$(aws s3api get-bucket-lifecycle-configuration --bucket elsewhere --output json 2>&1) || case $output in
    *NoSuchLifecycleConfiguration*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
  count() { printf '%s\n' "$output" | tr -d ' \r\n' | { grep -o "$@" || [ $? = 1 ]; } | wc -l; }
  rules=$(count '-e"Status":')
  if [ $(count '-e"ID":"bao-backup-openbao-prod"' '-e"ID":"bao-backup-openbao-prod-pre-upgrade"' \
    '-e"ID":"bao-backup-openbao-prod-abandoned"') -eq $rules ] &&
    [ $(count '-e"raft/openbao/prod/[^"/]*"') -eq $rules ]; then
    aws s3api put-bucket-lifecycle-configuration --bucket elsewhere --lifecycle-configuration \
      file://lifecycle.json
  else
    printf 'warning: %s\n' \
      'other lifecycle rules exist, so none were changed. Add those of lifecycle.json to them' >&2
  fi
)
