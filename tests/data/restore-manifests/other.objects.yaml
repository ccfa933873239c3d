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
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/reader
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
    uid: 6f1c2d3e-0000-4000-8000-000000000002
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
  - ports:
    - protocol: TCP
      port: 9000
---
apiVersion: batch/v1
kind: Job
metadata:
  name: restore-from-old-site
  namespace: vault
  labels:
    team: storage
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: prod
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: prod
    openbao.org/component: restore
  annotations:
    openbao.org/backup-key: old/vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap
    openbao.org/cluster-name: prod
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000002
    openbao.org/restore-name: from-old-site
    openbao.org/restore-uid: 6f1c2d3e-0000-4000-8000-000000000102
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: prod
    uid: 6f1c2d3e-0000-4000-8000-000000000002
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  suspend: true
  template:
    metadata:
      labels:
        team: storage
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: prod
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: prod
        openbao.org/component: restore
      annotations:
        openbao.org/backup-key: old/vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap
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
        image: registry.example.com/bao-backup:of-restores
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
          value: old/vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap
        - name: RESTORE_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"prod","uid":"6f1c2d3e-0000-4000-8000-000000000002","restore":"from-old-site","accepted":"2026-11-22T03:01:17Z","bao":{"connection":{"addresses":["https://bao.vault.svc:8200"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"jwt","role":"restore","audience":"openbao-internal","file":"/var/run/secrets/tokens/openbao-token"}},"choice":{"key":"old/vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap","sha256":"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef","size":1048576,"clusterId":"11111111-2222-3333-4444-555555555555","version":"2.4.4"},"source":{"target":{"bucket":"old-backups","credentialsSecretRef":{"name":"old-ca"},"region":"eu-west-1","roleArn":"arn:aws:iam::123456789012:role/reader"},"credentials":{"folder":"/etc/bao/backup/credentials","roleToken":"/var/run/secrets/aws/token"},"prefix":"vault/prod"},"force":true,"safety":{"target":{"endpoint":"https://s3.example.com:9000","bucket":"backups","credentialsSecretRef":{"name":"backup-keys"},"partSize":134217728},"credentials":{"folder":"/etc/bao/backup/safety-credentials"},"prefix":"vault/prod"},"signingKey":"/etc/bao/backup/signing/signing.key","trustedKeys":[{"publicKey":"MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=","notBefore":"2026-11-01T00:00:00Z"}],"deadlineSeconds":540}}'
        - name: HTTPS_PROXY
          value: http://proxy.example.com:3128
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            cpu: '1'
            memory: 768Mi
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
        - name: bao-signing
          mountPath: /etc/bao/backup/signing
          readOnly: true
        - name: bao-credentials
          mountPath: /etc/bao/backup/credentials
          readOnly: true
        - name: bao-aws-token
          mountPath: /var/run/secrets/aws
          readOnly: true
        - name: bao-safety-credentials
          mountPath: /etc/bao/backup/safety-credentials
          readOnly: true
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-ca
        secret:
          secretName: bao-ca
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
      - name: bao-signing
        secret:
          secretName: signing
          defaultMode: 256
          items:
          - key: signing.key
            path: signing.key
      - name: bao-credentials
        secret:
          secretName: old-ca
          defaultMode: 256
      - name: bao-aws-token
        projected:
          sources:
          - serviceAccountToken:
              audience: sts.amazonaws.com
              expirationSeconds: 3600
              path: token
      - name: bao-safety-credentials
        secret:
          secretName: backup-keys
          defaultMode: 256
