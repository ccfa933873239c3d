apiVersion: apps/v1
kind: Deployment
metadata:
  name: bao-backup-serve
  labels: {app.kubernetes.io/name: bao-backup-serve}
spec:
  # Only one manager can use a state directory.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: bao-backup-serve}
  template:
    metadata:
      # Add none of the OpenBao operator's labels: its policies would refuse the pod, or isolate it.
      labels: {app.kubernetes.io/name: bao-backup-serve}
    spec:
      automountServiceAccountToken: false
      # The Service's variables would begin with BAO_BACKUP_, like the program's own.
      enableServiceLinks: false
      # More than --grace and the 20 s that runs have to abort.
      terminationGracePeriodSeconds: 360
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: serve
        image: bao-backup
        args: [serve, --listen=9180, --grace=300]
        # Variables rather than options, so that they also apply to commands in `kubectl exec`.
        env:
        - {name: BAO_BACKUP_CONFIG, value: /etc/bao-backup/documents/clusters.yaml}
        - {name: BAO_BACKUP_SECRETS, value: /etc/bao-backup/secrets}
        # A subfolder, because some provisioners make the volume world-writable, which `serve` refuses.
        - {name: STATE_DIRECTORY, value: /var/lib/bao-backup/state}
        ports:
        - {name: http, containerPort: 9180}
        # The probes test the manager, not its backups: a restart would not fix a failing backup.
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 150
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          timeoutSeconds: 5
        # Shared by the manager, its runs, and a restore in `kubectl exec`.
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {cpu: "1", memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: documents, mountPath: /etc/bao-backup/documents, readOnly: true}
        - {name: server-ca, mountPath: /etc/bao-backup/secrets/server-ca, readOnly: true}
        - {name: store, mountPath: /etc/bao-backup/secrets/bao-backup-store, readOnly: true}
        - {name: notify, mountPath: /etc/bao-backup/secrets/bao-backup-notify, readOnly: true}
        - {name: login, mountPath: /var/run/secrets/tokens, readOnly: true}
        - {name: state, mountPath: /var/lib/bao-backup}
        - {name: restore, mountPath: /restore}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: documents
        configMap: {name: bao-backup-serve}
      - name: server-ca
        secret:
          # Only the certificate: the operator's Secret also holds the CA's private key.
          items: [{key: ca.crt, path: ca.crt}]
      - name: store
        secret: {secretName: bao-backup-store, defaultMode: 0440}
      - name: notify
        secret: {secretName: bao-backup-notify, defaultMode: 0440, optional: true}
      - name: login
        projected:
          sources:
          - serviceAccountToken: {path: openbao-token, audience: openbao-internal, expirationSeconds: 3600}
      - name: state
        persistentVolumeClaim: {claimName: bao-backup-serve}
      # Keeps a restore's token and identity off the node's disk.
      - name: restore
        emptyDir: {medium: Memory, sizeLimit: 1Mi}
      - name: tmp
        emptyDir: {}
