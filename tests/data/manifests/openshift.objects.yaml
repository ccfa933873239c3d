apiVersion: v1
kind: ServiceAccount
metadata:
  name: prod-backup-serviceaccount
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000007
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-bao-backup
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000007
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: prod
      openbao.org/component: backup
  policyTypes:
  - Ingress
  - Egress
  ingress: []
  egress:
  - ports:
    - protocol: UDP
      port: 53
    - protocol: TCP
      port: 53
    - protocol: UDP
      port: 5353
    - protocol: TCP
      port: 5353
  - ports:
    - protocol: TCP
      port: 8200
  - ports:
    - protocol: TCP
      port: 80
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: storage
---
apiVersion: batch/v1
kind: Job
metadata:
  name: backup-prod-20261122-020000
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: backup
    openbao.org/backup-type: scheduled
  annotations:
    openbao.org/backup-key: vault/prod/2026-11-22T02-00-00Z-23bc6aee.snap
    openbao.org/cluster-name: prod
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000007
    openbao.org/slot: '2026-11-22T02:00:00Z'
    openbao.org/try: '1'
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000007
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: prod
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: prod
        openbao.org/component: backup
        openbao.org/backup-type: scheduled
      annotations:
        openbao.org/backup-key: vault/prod/2026-11-22T02-00-00Z-23bc6aee.snap
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: prod-backup-serviceaccount
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: backup
        image: registry.example.com/bao-backup:0.1.0
        imagePullPolicy: IfNotPresent
        args:
        - backup
        - --result
        - /dev/termination-log
        env:
        - name: CLUSTER_NAMESPACE
          value: vault
        - name: CLUSTER_NAME
          value: prod
        - name: BACKUP_KEY
          value: vault/prod/2026-11-22T02-00-00Z-23bc6aee.snap
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"prod","uid":"6f1c2d3e-0000-4000-8000-000000000007","key":"vault/prod/2026-11-22T02-00-00Z-23bc6aee.snap","nonce":"ecd668881c6bd700708049c30fe4b143","slot":"2026-11-22T02:00:00Z","retriedUntil":"2026-11-23T01:59:00Z","bao":{"connection":{"addresses":["https://prod-0.prod.vault.svc:8200"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"jwt","role":"backup","audience":"openshift","file":"/var/run/secrets/tokens/openbao-token"}},"target":{"endpoint":"http://minio.storage.svc.cluster.local:80","bucket":"backups","credentialsSecretRef":{"name":"s3-credentials"},"partSize":67108864,"concurrency":8,"usePathStyle":true,"allowInsecure":true},"credentials":{"folder":"/etc/bao/backup/credentials"},"deadlineSeconds":14340}}'
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            cpu: '1'
            memory: 832Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts:
        - name: bao-tmp
          mountPath: /tmp
        - name: bao-ca
          mountPath: /etc/bao/tls
          readOnly: true
        - name: bao-token
          mountPath: /var/run/secrets/tokens
          readOnly: true
        - name: bao-credentials
          mountPath: /etc/bao/backup/credentials
          readOnly: true
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-ca
        secret:
          secretName: prod-tls-ca
          defaultMode: 256
          items:
          - key: ca.crt
            path: ca.crt
      - name: bao-token
        projected:
          sources:
          - serviceAccountToken:
              audience: openshift
              expirationSeconds: 3600
              path: openbao-token
      - name: bao-credentials
        secret:
          secretName: s3-credentials
          defaultMode: 256
