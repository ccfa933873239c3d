apiVersion: v1
kind: ServiceAccount
metadata:
  name: azure-backup-serviceaccount
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: azure
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: azure
    openbao.org/component: backup
  annotations:
    azure.workload.identity/client-id: 00000000-0000-4000-8000-00000000000a
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: azure
    uid: 6f1c2d3e-0000-4000-8000-000000000005
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: azure-bao-backup
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: azure
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: azure
    openbao.org/component: backup
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: azure
    uid: 6f1c2d3e-0000-4000-8000-000000000005
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: azure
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
  - to:
    - ipBlock:
        cidr: 169.254.169.254/32
    ports:
    - protocol: TCP
      port: 80
---
apiVersion: batch/v1
kind: Job
metadata:
  name: backup-azure-20261122-020000
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: azure
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: azure
    openbao.org/component: backup
    openbao.org/backup-type: scheduled
  annotations:
    openbao.org/backup-key: vault/azure/2026-11-22T02-00-00Z-5b2ac9a5.snap
    openbao.org/cluster-name: azure
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000005
    openbao.org/slot: '2026-11-22T02:00:00Z'
    openbao.org/try: '1'
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: azure
    uid: 6f1c2d3e-0000-4000-8000-000000000005
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  template:
    metadata:
      labels:
        azure.workload.identity/use: 'true'
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: azure
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: azure
        openbao.org/component: backup
        openbao.org/backup-type: scheduled
      annotations:
        openbao.org/backup-key: vault/azure/2026-11-22T02-00-00Z-5b2ac9a5.snap
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: azure-backup-serviceaccount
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
        image: registry.example.com/bao-backup:pinned
        imagePullPolicy: IfNotPresent
        args:
        - backup
        - --result
        - /dev/termination-log
        env:
        - name: CLUSTER_NAMESPACE
          value: vault
        - name: CLUSTER_NAME
          value: azure
        - name: BACKUP_KEY
          value: vault/azure/2026-11-22T02-00-00Z-5b2ac9a5.snap
        - name: BACKUP_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"azure","uid":"6f1c2d3e-0000-4000-8000-000000000005","key":"vault/azure/2026-11-22T02-00-00Z-5b2ac9a5.snap","nonce":"c8236211b9b2a2ca80e7756aacdd6329","slot":"2026-11-22T02:00:00Z","retriedUntil":"2026-11-23T00:59:00Z","bao":{"connection":{"addresses":["https://bao.example.com"]},"auth":{"method":"token","file":"/etc/bao/backup/token/token"}},"target":{"provider":"azure","bucket":"backups","azure":{"storageAccount":"example"},"workloadIdentity":{"serviceAccountAnnotations":{"azure.workload.identity/client-id":"00000000-0000-4000-8000-00000000000a"},"podLabels":{"azure.workload.identity/use":"true"}}},"credentials":{},"deadlineSeconds":14340}}'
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
        - name: bao-token
          mountPath: /etc/bao/backup/token
          readOnly: true
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-token
        secret:
          secretName: bao-token
          defaultMode: 256
          items:
          - key: token
            path: token
