apiVersion: v1
kind: ServiceAccount
metadata:
  name: chart-backup-serviceaccount
  namespace: apps
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: chart
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: chart
    openbao.org/component: backup
  annotations:
    iam.gke.io/gcp-service-account: backup@example.iam.gserviceaccount.com
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: chart
    uid: 6f1c2d3e-0000-4000-8000-000000000004
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: chart-bao-backup
  namespace: apps
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: chart
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: chart
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: chart
    uid: 6f1c2d3e-0000-4000-8000-000000000004
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: chart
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
      port: 443
  - ports:
    - protocol: TCP
      port: 8200
  - to:
    - ipBlock:
        cidr: 169.254.169.254/32
    ports:
    - protocol: TCP
      port: 80
  - to:
    - ipBlock:
        cidr: 169.254.169.252/32
    ports:
    - protocol: TCP
      port: 988
---
apiVersion: batch/v1
kind: Job
metadata:
  name: backup-chart-20261122-020000
  namespace: apps
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: chart
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: chart
    openbao.org/component: backup
    openbao.org/backup-type: scheduled
  annotations:
    openbao.org/backup-key: apps/chart/2026-11-22T02-00-00Z-146696bd.snap
    openbao.org/cluster-name: chart
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000004
    openbao.org/slot: '2026-11-22T02:00:00Z'
    openbao.org/try: '1'
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: chart
    uid: 6f1c2d3e-0000-4000-8000-000000000004
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  template:
    metadata:
      labels:
        example.com/identity: gke
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: chart
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: chart
        openbao.org/component: backup
        openbao.org/backup-type: scheduled
      annotations:
        openbao.org/backup-key: apps/chart/2026-11-22T02-00-00Z-146696bd.snap
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: chart-backup-serviceaccount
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
        image: bao-backup:test
        imagePullPolicy: Never
        args:
        - backup
        - --result
        - /dev/termination-log
        env:
        - name: CLUSTER_NAMESPACE
          value: apps
        - name: CLUSTER_NAME
          value: chart
        - name: BACKUP_KEY
          value: apps/chart/2026-11-22T02-00-00Z-146696bd.snap
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"apps","name":"chart","uid":"6f1c2d3e-0000-4000-8000-000000000004","key":"apps/chart/2026-11-22T02-00-00Z-146696bd.snap","nonce":"95438fb50ecae7edefb6b2a2050db0d3","slot":"2026-11-22T02:00:00Z","retriedUntil":"2026-11-22T05:59:00Z","bao":{"connection":{"addresses":["https://bao-active.bao.svc:443"],"caFile":"/etc/bao/tls/ca.crt"},"auth":{"method":"approle","file":"/etc/bao/backup/login"}},"target":{"provider":"gcs","bucket":"backups","gcs":{"project":"example"},"workloadIdentity":{"serviceAccountAnnotations":{"iam.gke.io/gcp-service-account":"backup@example.iam.gserviceaccount.com"},"podLabels":{"example.com/identity":"gke","app.kubernetes.io/managed-by":"somebody"}}},"credentials":{},"deadlineSeconds":14340}}'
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
        - name: bao-login
          mountPath: /etc/bao/backup/login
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
      - name: bao-login
        secret:
          secretName: bao-login
          defaultMode: 256
      imagePullSecrets:
      - name: registry
