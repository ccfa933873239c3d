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
        - age1ex9k0qcgw8xc6klgpxf5th2zaktptjcae7w2y369k2tjfwp66vgsn9n5gl
        - age1p32gj42lgq69zlgrxx2g9f9fwwpx9uqml7pp9w2dvpms62ejcgdsjyeh8y
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAYBh7eXi14KJglXudqJI0ewUxxGrs0dhTit9KS2y+FRU=
  connection:
    addresses:
    - http://vault-0.example:8200
