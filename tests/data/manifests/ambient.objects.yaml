apiVersion: v1
kind: ServiceAccount
metadata:
  name: machines-backup-serviceaccount
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: machines
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: machines
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: machines
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: machines-bao-backup
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: machines
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: machines
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: machines
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: machines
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
  - to:
    - ipBlock:
        cidr: 10.1.0.1/32
    ports:
    - protocol: TCP
      port: 8200
  - to:
    - ipBlock:
        cidr: 10.1.0.2/32
    ports:
    - protocol: TCP
      port: 8200
  - to:
    - ipBlock:
        cidr: fd00::3/128
    ports:
    - protocol: TCP
      port: 8200
  - ports:
    - protocol: TCP
      port: 443
  - to:
    - ipBlock:
        cidr: 169.254.169.254/32
    ports:
    - protocol: TCP
      port: 80
  - to:
    - ipBlock:
        cidr: 169.254.170.23/32
    ports:
    - protocol: TCP
      port: 80
  - to:
    - ipBlock:
        cidr: fd00:ec2::254/128
    ports:
    - protocol: TCP
      port: 80
  - to:
    - ipBlock:
        cidr: fd00:ec2::23/128
    ports:
    - protocol: TCP
      port: 80
  - to:
    - ipBlock:
        cidr: 10.2.0.0/16
    ports:
    - protocol: TCP
      port: 3128
---
apiVersion: batch/v1
kind: Job
metadata:
  name: backup-machines-20261122-020000
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: machines
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: machines
    openbao.org/component: backup
    openbao.org/backup-type: scheduled
  annotations:
    openbao.org/backup-key: vault/machines/2026-11-22T02-00-00Z-61122bda.snap
    openbao.org/cluster-name: machines
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000003
    openbao.org/slot: '2026-11-22T02:00:00Z'
    openbao.org/try: '1'
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: machines
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: machines
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: machines
        openbao.org/component: backup
        openbao.org/backup-type: scheduled
      annotations:
        openbao.org/backup-key: vault/machines/2026-11-22T02-00-00Z-61122bda.snap
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: machines-backup-serviceaccount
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
          value: machines
        - name: BACKUP_KEY
          value: vault/machines/2026-11-22T02-00-00Z-61122bda.snap
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"machines","uid":"6f1c2d3e-0000-4000-8000-000000000003","key":"vault/machines/2026-11-22T02-00-00Z-61122bda.snap","nonce":"eee2eb58389c9dd391cef879d7e51689","slot":"2026-11-22T02:00:00Z","retriedUntil":"2026-11-22T02:29:00Z","bao":{"connection":{"addresses":["https://10.1.0.1:8200","https://10.1.0.2:8200","https://[fd00::3]:8200"],"serverName":"bao.example.com","caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"kubernetes","mountPath":"k8s/production","role":"backup","audience":"vault","file":"/var/run/secrets/tokens/openbao-token"}},"target":{"bucket":"backups"},"credentials":{},"deadlineSeconds":14340}}'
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
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-ca
        secret:
          secretName: bao-ca
          defaultMode: 256
          items:
          - key: root.pem
            path: ca.crt
      - name: bao-token
        projected:
          sources:
          - serviceAccountToken:
              audience: vault
              expirationSeconds: 3600
              path: openbao-token
