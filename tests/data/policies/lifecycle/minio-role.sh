# lifecycle: openbao/prod, for backup
# - WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as long
#   as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to expire objects
#   later.
# - WARNING: the rule also deletes pinned backups. To protect them, add bao-backup-expires: "true"
#   to spec.backup.target.tags, and print the policies again.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).
# fill in <ALIAS>: the alias of the server in mc (mc alias list)

# 1. Set the bucket's lifecycle rules, unless it has others. The command is for MinIO; the XML file
#    has the same rules for other stores.
cat > lifecycle.json <<'END'
{
  "Rules": [
    {
      "ID": "bao-backup-openbao-prod",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "bao/openbao/prod/20"
      },
      "Expiration": {
        "Days": 30
      }
    },
    {
      "ID": "bao-backup-openbao-prod-pre-upgrade",
      "Status": "Enabled",
      "Filter": {
        "Prefix": "bao/openbao/prod/pre-upgrade-"
      },
      "Expiration": {
        "Days": 90
      }
    }
  ]
}
END
cat > lifecycle.xml <<'END'
<LifecycleConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
  <Rule>
    <ID>bao-backup-openbao-prod</ID>
    <Status>Enabled</Status>
    <Filter><Prefix>bao/openbao/prod/20</Prefix></Filter>
    <Expiration><Days>30</Days></Expiration>
  </Rule>
  <Rule>
    <ID>bao-backup-openbao-prod-pre-upgrade</ID>
    <Status>Enabled</Status>
    <Filter><Prefix>bao/openbao/prod/pre-upgrade-</Prefix></Filter>
    <Expiration><Days>90</Days></Expiration>
  </Rule>
</LifecycleConfiguration>
END
(
  set -e
  output=$(mc ilm rule export '<ALIAS>/backups' 2>&1) || case $output in
    *'lifecycle configuration does not exist'*) ;;
    *)
      printf '%s\n' "$output" >&2
      exit 1 ;;
  esac
  count() { printf '%s\n' "$output" | tr -d ' \r\n' | { grep -o "$@" || [ $? = 1 ]; } | wc -l; }
  rules=$(count '-e"Status":')
  if [ $(count '-e"ID":"bao-backup-openbao-prod"' '-e"ID":"bao-backup-openbao-prod-pre-upgrade"' \
    '-e"ID":"bao-backup-openbao-prod-abandoned"') -eq $rules ] &&
    [ $(count '-e"bao/openbao/prod/[^"/]*"') -eq $rules ]; then
    mc ilm rule import '<ALIAS>/backups' < lifecycle.json
  else
    printf 'warning: %s\n' \
      'other lifecycle rules exist, so none were changed. Add those of lifecycle.json to them' >&2
  fi
)

# 2. MinIO has no lifecycle rule for abandoned uploads. It removes them automatically, after one day
#    by default. Its setting api stale_uploads_expiry must be 24h or more.
