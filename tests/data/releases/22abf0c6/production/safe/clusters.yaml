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
        - age1eguzwcd8lrdjuf8tzpmz3wzns39ljx7zp2cxne2rr7hhv0de03msq7x6fp
        - age1n84mmmkph90v808rkaculn8rjqkt8xt4t8a5vd8lx2elswh9q5aqpw4tqc
      path: /srv/site/target
      provider: file
    timeZone: UTC
    trustedKeys:
    - publicKey: MCowBQYDK2VwAyEAXevdFbUBYPMnxCz4LEDbiLUvH6CfMuEKwAyqkEyT1S4=
  connection:
    addresses:
    - http://vault-0.example:8200
