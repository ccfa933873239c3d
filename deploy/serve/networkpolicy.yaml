# Admits `serve` to the servers, in addition to what the OpenBao operator's own policy admits.
# It selects only that operator's pods. On servers without another policy, it would lock out every other client.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: bao-backup-serve
  labels: {app.kubernetes.io/name: bao-backup-serve}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: openbao
      app.kubernetes.io/managed-by: openbao-operator
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels: {app.kubernetes.io/name: bao-backup-serve}
    ports:
    - {protocol: TCP, port: 8200}
