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
        - age1l07zwr95h9svjg8kx5hhrq637jqnff7r6dux5wxg3yav6h4ae9sq73z0x6
        - age12e5ep0zunf6p0ma2a5sca4ankuw03x0qakgk7slu4duwkn2vaqpsv9f2y9
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEASz13y6a/04+kAYnhRYMlKD+7R1+wvATmnOWIXRmrZhs=
  connection:
    addresses:
    - http://vault-0.example:8200
