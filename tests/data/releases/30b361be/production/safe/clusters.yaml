apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: vault
  namespace: default
spec:
  backup:
    auth:
      method: approle
      secretRef:
        name: login
    retention:
      keepDaily: 7
      keepMonthly: 84
      keepWeekly: 4
      minKeep: 5
    schedule: 0 2 * * *
    scrub:
      schedule: 0 5 * * *
    signing:
      secretRef:
        name: signing
    target:
      encryption:
        recipients:
        - age1wdsxy0zx6lnzta89rzpu00ycstfgxknjpvgmsh7h0k42m6l6lymshu95sh
        - age1s4lgmexvs0mp4gcdsl5ldxnjuvrh6gxcanhw39ha7r593uww2dqs5nk9xx
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAoIF1bN3lHQ7aSYGGRUGVqG4td+JkFoivaL5gI+PZ7U4=
  connection:
    addresses:
    - http://vault-0.example:8200
