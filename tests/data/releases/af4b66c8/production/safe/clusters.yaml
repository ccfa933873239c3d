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
        - age1g569vspm64kxqwxvzj9wtexydyvnzll82vnclrpcvu9n89ez44hsvqjae3
        - age14cm69lcdz88wa4xluwydg6jyzjy7ej4qtagzxkx4fgzfzxe7r3ls63regx
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAuC+WP7hPmMwCJcE3ua+u7fLrkin6cM3vCjFw2JKijDU=
  connection:
    addresses:
    - http://vault-0.example:8200
