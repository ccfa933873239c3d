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
        - age1v0jem4yj2gv6lvfw9naa3nnv4rr2828sqreaw4alrxhtyvqd29aq266mxk
        - age1hazy9cf4egvss79gxzvdv4cy4m4hedhundn48k2twffkzlllq9gsfcq3vl
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAcd2m2fdvGDvxDUSIY4YtOvB4aKSi3eVMq+g2M1TzBEM=
  connection:
    addresses:
    - http://vault-0.example:8200
