# lifecycle: openbao/prod, for backup
# - WARNING: a rule may delete the last good backups, if backups fail for as long as maxAge. The
#   retention of bao-backup never does. Prefer it, and let rules expire objects later.
# - WARNING: the rule also deletes pinned backups. To spare them, add bao-backup-expires: "true" to
#   spec.backup.target.tags, and print the policies again.
# - If the bucket keeps versions, expired objects stay as old versions. Another rule must delete
#   those.
# fill in <ALIAS>: the alias of the server in mc (mc alias list)

# 1. The rules of the bucket, for MinIO's client; the same as XML, for others. This replaces all
#    that it has: add those that are to stay.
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
mc ilm rule import '<ALIAS>/backups' < lifecycle.json

# 2. Abandoned uploads: MinIO has no rule for them, and removes them by itself, after a day by
#    default.
mc admin config set '<ALIAS>' api stale_uploads_expiry=24h
