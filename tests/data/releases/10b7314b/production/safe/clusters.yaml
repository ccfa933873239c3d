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
        - age186f6m8ghxc4vjhvcukn5ttj55hsfq064dney2xfgjgdm5szff9kqxkztxh
        - age1ef34dwpsj0e9uda24kel2qy2gq5s7q2nye64wg8ukzfedkpvldrsaedl78
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEA7R9QK4jeZMO/Z2ZxELr5tNSFTuyI+WQbeK+/no6K6oQ=
  connection:
    addresses:
    - http://vault-0.example:8200
