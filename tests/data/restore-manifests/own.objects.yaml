apiVersion: v1
kind: ServiceAccount
metadata:
  name: prod-restore-serviceaccount
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: restore
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000001
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prod-bao-restore
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: restore
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000001
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: prod
      openbao.org/component: restore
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
  name: restore-back-to-night
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: restore
  annotations:
    openbao.org/cluster-name: prod
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000001
    openbao.org/restore-name: back-to-night
    openbao.org/restore-uid: 6f1c2d3e-0000-4000-8000-000000000101
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000001
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  suspend: true
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: prod
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: prod
        openbao.org/component: restore
      annotations: {}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: prod-restore-serviceaccount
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
      - name: restore
        image: registry.example.com/bao-backup:0.1.0
        imagePullPolicy: IfNotPresent
        args:
        - restore
        - --result
        - /dev/termination-log
        env:
        - name: CLUSTER_NAMESPACE
          value: vault
        - name: CLUSTER_NAME
          value: prod
        - name: RESTORE_KEY
          value: ''
        - name: RESTORE_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"prod","uid":"6f1c2d3e-0000-4000-8000-000000000001","restore":"back-to-night","accepted":"2026-11-22T03:02:17Z","bao":{"connection":{"addresses":["https://prod-0.prod.vault.svc:8200","https://prod-1.prod.vault.svc:8200","https://prod-2.prod.vault.svc:8200"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"jwt","role":"openbao-operator-restore","audience":"openbao-internal","file":"/var/run/secrets/tokens/openbao-token"}},"choice":{"latest":true},"source":{"target":{"endpoint":"https://s3.example.com","bucket":"backups","pathPrefix":"bao","credentialsSecretRef":{"name":"backup-keys"}},"credentials":{"folder":"/etc/bao/backup/credentials"},"prefix":"bao/vault/prod"},"safety":{"target":{"endpoint":"https://s3.example.com","bucket":"backups","pathPrefix":"bao","credentialsSecretRef":{"name":"backup-keys"}},"credentials":{"folder":"/etc/bao/backup/credentials"},"prefix":"bao/vault/prod"},"deadlineSeconds":14340}}'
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
              audience: openbao-internal
              expirationSeconds: 3600
              path: openbao-token
      - name: bao-credentials
        secret:
          secretName: backup-keys
          defaultMode: 256
