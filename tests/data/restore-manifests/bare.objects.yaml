apiVersion: v1
kind: ServiceAccount
metadata:
  name: fresh-restore-serviceaccount
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: fresh
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: fresh
    openbao.org/component: restore
  annotations:
    azure.workload.identity/client-id: 00000000-1111-2222-3333-444444444444
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: fresh
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fresh-bao-restore
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: fresh
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: fresh
    openbao.org/component: restore
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: fresh
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: bao-backup
      openbao.org/cluster: fresh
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
    - protocol: UDP
      port: 5353
    - protocol: TCP
      port: 5353
  - to:
    - ipBlock:
        cidr: 10.0.0.7/32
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
---
apiVersion: batch/v1
kind: Job
metadata:
  name: restore-into-fresh
  namespace: vault
  labels:
    app.kubernetes.io/name: openbao
    app.kubernetes.io/instance: fresh
    app.kubernetes.io/managed-by: bao-backup
    openbao.org/cluster: fresh
    openbao.org/component: restore
  annotations:
    openbao.org/cluster-name: fresh
    openbao.org/cluster-uid: 6f1c2d3e-0000-4000-8000-000000000003
    openbao.org/restore-name: into-fresh
    openbao.org/restore-uid: 6f1c2d3e-0000-4000-8000-000000000103
  ownerReferences:
  - apiVersion: openbao.org/v1alpha1
    kind: OpenBaoCluster
    name: fresh
    uid: 6f1c2d3e-0000-4000-8000-000000000003
    controller: true
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 14400
  suspend: true
  template:
    metadata:
      labels:
        azure.workload.identity/use: 'true'
        app.kubernetes.io/name: openbao
        app.kubernetes.io/instance: fresh
        app.kubernetes.io/managed-by: bao-backup
        openbao.org/cluster: fresh
        openbao.org/component: restore
      annotations: {}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      serviceAccountName: fresh-restore-serviceaccount
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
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
          value: fresh
        - name: RESTORE_KEY
          value: ''
        - name: RESTORE_CONFIG
          value: '{"format":4,"settings":{"namespace":"vault","name":"fresh","uid":"6f1c2d3e-0000-4000-8000-000000000003","restore":"into-fresh","accepted":"2026-11-22T03:00:17Z","bao":{"connection":{"addresses":["https://10.0.0.7:8200"]},"auth":{"method":"userpass","file":"/etc/bao/backup/login"}},"choice":{"before":"2026-11-22T02:00:00Z"},"source":{"target":{"provider":"azure","bucket":"backups","azure":{"storageAccount":"acmebackups"},"workloadIdentity":{"serviceAccountAnnotations":{"azure.workload.identity/client-id":"00000000-1111-2222-3333-444444444444"},"podLabels":{"azure.workload.identity/use":"true"}}},"credentials":{},"prefix":"vault/fresh"},"deadlineSeconds":14340}}'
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
        - name: bao-login
          mountPath: /etc/bao/backup/login
          readOnly: true
      volumes:
      - name: bao-tmp
        emptyDir:
          sizeLimit: 64Mi
      - name: bao-login
        secret:
          secretName: restore-login
          defaultMode: 256
