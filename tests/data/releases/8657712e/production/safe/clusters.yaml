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
        - age13e0y6c64gkfjefzmz39j52396jnjdecj4mppssjxg23avw2fc3ks9cer5z
        - age1xdww8uh6g5k64x3x2e769g55lj0u6dm8rjvudfnm25knc9r03fmqvfyys6
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAzHaI5IKdNayT+b+IpKe3ZFlh/gZrZz1RQp+APmYehaQ=
  connection:
    addresses:
    - http://vault-0.example:8200
