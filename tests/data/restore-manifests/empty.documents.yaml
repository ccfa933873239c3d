# Into empty servers, from an encrypted secondary target. The cluster's role for restores is not used.
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: prod
  namespace: vault
  uid: 6f1c2d3e-0000-4000-8000-000000000001
spec:
  connection:
    service: {name: openbao-internal}
    caSecretRef: {name: openbao-ca}
  restore:
    jwtAuthRole: restore
  backup:
    schedule: "0 2 * * *"
    tokenSecretRef: {name: backup-token}
    signing:
      secretRef: {name: signing-key}
    target:
      endpoint: https://s3.example.com
      bucket: backups
      credentialsSecretRef: {name: backup-keys}
    secondaryTargets:
      - name: offsite
        target:
          endpoint: https://offsite.example.com
          bucket: copies
          credentialsSecretRef: {name: offsite-keys}
---
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata:
  name: disaster
  namespace: vault
  uid: 6f1c2d3e-0000-4000-8000-000000000105
  creationTimestamp: "2026-11-22T03:02:17Z"
spec:
  cluster: prod
  initialize: true
  source:
    latest: true
    targetName: offsite
  identitySecretRef: {name: backup-identity}
