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
        - age16qq926f30huhe6v5kx90jgtnudaespt47kvzsup2s67reqmppdzqduqnkg
        - age1aykfzdfd3f73ltvkwvarled8645g3xmdhyv0wrr4p9jmfypmeunsq3d9wq
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAujWMqOq4m59hInKzqeYB0Zu8vFvN80kUDrDAjaFWz6s=
  connection:
    addresses:
    - http://vault-0.example:8200
