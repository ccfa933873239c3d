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
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/bao-backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000002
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
    uid: 6f1c2d3e-0000-4000-8000-000000000002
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
  - ports:
    - protocol: TCP
      port: 8200
  - ports:
    - protocol: TCP
      port: 443
---
apiVersion: batch/v1
kind: Job
metadata:
  name: backup-prod-20261122-020000-r2
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: backup
    openbao.org/backup-type: manual
  annotations:
    openbao.org/backup-key: vault/prod/2026-11-22T02-00-00Z-a8b2418b.snap
    openbao.org/cluster-name: prod
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000002
    openbao.org/slot: '2026-11-22T02:00:00Z'
    openbao.org/try: '2'
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000002
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: prod
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: prod
        openbao.org/component: backup
        openbao.org/backup-type: manual
      annotations:
        openbao.org/backup-key: vault/prod/2026-11-22T02-00-00Z-a8b2418b.snap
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
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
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
          value: vault/prod/2026-11-22T02-00-00Z-a8b2418b.snap
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"prod","uid":"6f1c2d3e-0000-4000-8000-000000000002","key":"vault/prod/2026-11-22T02-00-00Z-a8b2418b.snap","nonce":"8f57f993947ce5445c0cc90375e5d309","slot":"2026-11-22T02:00:00Z","trigger":"Manual","number":2,"bao":{"connection":{"addresses":["https://prod-0.prod.vault.svc:8200","https://prod-1.prod.vault.svc:8200","https://prod-2.prod.vault.svc:8200"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"jwt","role":"openbao-operator-backup","audience":"bao.example.com","file":"/var/run/secrets/tokens/openbao-token"}},"target":{"bucket":"backups","region":"eu-central-1","roleArn":"arn:aws:iam::123456789012:role/bao-backup","s3":{"sse":"aws:kms","kmsKeyId":"alias/backups"}},"credentials":{"roleToken":"/var/run/secrets/aws/token"},"verify":"Full","deadlineSeconds":540}}'
        - name: AWS_ROLE_ARN
          value: arn:aws:iam::123456789012:role/bao-backup
        - name: AWS_WEB_IDENTITY_TOKEN_FILE
          value: /var/run/secrets/aws/token
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            cpu: '1'
            memory: 512Mi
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
        - name: bao-aws-token
          mountPath: /var/run/secrets/aws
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
              audience: bao.example.com
              expirationSeconds: 3600
              path: openbao-token
      - name: bao-aws-token
        projected:
          sources:
          - serviceAccountToken:
              audience: sts.amazonaws.com
              expirationSeconds: 3600
              path: token
