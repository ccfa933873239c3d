apiVersion: v1
kind: Service
metadata:
  name: bao-backup-serve
  labels: {app.kubernetes.io/name: bao-backup-serve}
spec:
  selector: {app.kubernetes.io/name: bao-backup-serve}
  # Keeps /metrics reachable while the manager is not ready, as with a full disk.
  publishNotReadyAddresses: true
  ports:
  - {name: http, port: 9180, targetPort: http}
