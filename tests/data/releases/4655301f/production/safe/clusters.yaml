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
        - age1ghqezhtqdg5dn2ctwh67ekurzasglv9xxyvc0hjkws6jwtesd3vsm4dxy4
        - age125j0ycpetfn0n6fna2h9eu4r8c6cxun3vnlj99kzuqeaqenmjeess3fjg4
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAKGAQg17Xd+uBdDrFq0Oo86ur1xZi0xRsWKP12HhKtas=
  connection:
    addresses:
    - http://vault-0.example:8200
