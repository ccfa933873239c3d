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
    uid: 6f1c2d3e-0000-4000-8000-000000000008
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
    uid: 6f1c2d3e-0000-4000-8000-000000000008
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
  - ports:
    - protocol: TCP
      port: 9000
---
apiVersion: batch/v1
kind: Job
metadata:
  name: copy-prod-20261122-020000
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: backup
    openbao.org/backup-type: copy
  annotations:
    openbao.org/cluster-name: prod
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000008
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000008
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14760
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: prod
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: prod
        openbao.org/component: backup
        openbao.org/backup-type: copy
      annotations: {}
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
        - copy
        - --timeout
        - 14400s
        - --result
        - /dev/termination-log
        env:
        - name: CLUSTER_NAMESPACE
          value: vault
        - name: CLUSTER_NAME
          value: prod
        - name: BACKUP_KEY
          value: ''
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"prod","uid":"6f1c2d3e-0000-4000-8000-000000000008","nonce":"a75d36d3d0e317d720e78d100f9e10cd","trigger":"Manual","bao":{"connection":{"addresses":["https://prod-0.prod.vault.svc:8200","https://prod-1.prod.vault.svc:8200","https://prod-2.prod.vault.svc:8200"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"jwt","role":"backup","audience":"openbao-internal","file":"/var/run/secrets/tokens/openbao-token"}},"target":{"bucket":"backups","pathPrefix":"raft","region":"eu-central-1","roleArn":"arn:aws:iam::123456789012:role/bao-backup"},"credentials":{"roleToken":"/var/run/secrets/aws/token"},"copies":{"target":{"endpoint":"https://s3.example.com:9000","bucket":"elsewhere","pathPrefix":"raft","credentialsSecretRef":{"name":"other-keys"}},"credentials":{"folder":"/etc/bao/backup/copy-credentials"},"prefix":"raft/vault/prod"},"deadlineSeconds":14340}}'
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
        - name: bao-aws-token
          mountPath: /var/run/secrets/aws
          readOnly: true
        - name: bao-copy-credentials
          mountPath: /etc/bao/backup/copy-credentials
          readOnly: true
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-aws-token
        projected:
          sources:
          - serviceAccountToken:
              audience: sts.amazonaws.com
              expirationSeconds: 3600
              path: token
      - name: bao-copy-credentials
        secret:
          secretName: other-keys
          defaultMode: 256
