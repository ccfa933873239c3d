# The manager's state: no backups, and no secrets. It is an SQLite database, so avoid NFS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: bao-backup-serve
  labels: {app.kubernetes.io/name: bao-backup-serve}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
