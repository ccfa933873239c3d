# `serve` reads this file from a ConfigMap. Never apply it by itself: it has the name of the operator's document.
# Each Secret named here is a folder that deployment.yaml mounts.
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: my-cluster
  namespace: my-namespace
spec:
  connection:
    # A headless Service, which resolves to every server. Behind a load balancer, a restore may need --follow-leader.
    addresses: ["https://my-cluster.my-namespace.svc:8200"]
    serverName: openbao-cluster-my-cluster.local
    caSecretRef: {name: server-ca}
  backup:
    schedule: "0 2 * * *"
    auth:
      method: jwt
      mountPath: jwt-operator
      role: openbao-operator-backup
      file: /var/run/secrets/tokens/openbao-token
    target:
      endpoint: https://s3.example
      region: us-east-1
      usePathStyle: true
      # Never the operator's bucket with its pathPrefix: each tool's retention could delete the other's backups.
      bucket: my-bucket
      pathPrefix: bao-backup
      credentialsSecretRef: {name: bao-backup-store}
      encryption:
        # Public keys, from age-keygen. Keep the private keys outside this cluster.
        recipients: ["<FILL IN>"]
    retention: {keepDaily: 7, keepWeekly: 4, keepMonthly: 12, minKeep: 5}
    scrub: {schedule: "0 4 * * 0"}
