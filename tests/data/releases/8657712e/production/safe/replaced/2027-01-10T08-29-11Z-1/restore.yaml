# What bao-backup backs up, where to, and when. Created by `bao-backup init`.
# The JSON schema describes every field. For completion in your editor, run
# `bao-backup schema > bao-backup.schema.json`.
# yaml-language-server: $schema=bao-backup.schema.json
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: vault
  namespace: default
spec:
  # List every node of the cluster: each backup finds the leader among them.
  connection:
    addresses:
    - http://vault-0.example:8200
  backup:
    # Minute, hour, day of the month, month, day of the week. Or @daily, @every 6h.
    schedule: 0 2 * * *
    # The login. Each Secret is a folder in `secrets`, with one file per key.
    auth:
      method: approle
      secretRef:
        name: restore-login
    # Where the backups go. The bucket or folder must exist.
    target:
      provider: file
      path: /srv/site/target
      encryption:
        # Public keys, the safe's first. Without their identities, no backup opens.
        recipients:
        - age13e0y6c64gkfjefzmz39j52396jnjdecj4mppssjxg23avw2fc3ks9cer5z
