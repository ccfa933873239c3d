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
        - age172cayswes9fcalljc8ejwjrsuhxsfd2htcd4eup7mxlrq6m3q30svwa6sj
        - age10zhtp627z0gundtsm0js0s0yavzh7yca0fl6ltv22u2c86xlae4su8qc6q
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEA9kQr8EGAisz+00MjQ5U15p7BYAwZwlaO5Up2R/BdAzI=
  connection:
    addresses:
    - http://vault-0.example:8200
