# Made by `make manifests` from deploy/chart: change nothing here.
#
# The manager, for one namespace, in which it lives, too. It needs the CRDs: those in deploy/crds,
# or the OpenBao operator's where they are installed already. Put your image in its place, and
# apply it:
#
#     sed -e 's#registry.example/bao-backup:[^ ]*#YOUR_IMAGE#' -e 's#my-namespace#YOUR_NAMESPACE#' \
#       deploy/manifests/one-namespace.yaml | kubectl apply -f -
#
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: bao-backup
      app.kubernetes.io/instance: bao-backup
      app.kubernetes.io/component: manager
  policyTypes:
  - Ingress
  ingress:
  - ports:
    - protocol: TCP
      port: http
    from:
    - namespaceSelector: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: bao-backup
      app.kubernetes.io/instance: bao-backup
      app.kubernetes.io/component: manager
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
rules:
- apiGroups:
  - openbao.org
  - kubebao.org
  resources:
  - openbaoclusters
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - openbao.org
  - kubebao.org
  resources:
  - openbaoclusters/status
  verbs:
  - patch
- apiGroups:
  - openbao.org
  - kubebao.org
  resources:
  - openbaorestores
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - openbao.org
  - kubebao.org
  resources:
  - openbaorestores/status
  verbs:
  - patch
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - get
  - list
  - create
  - patch
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - events
  verbs:
  - create
  - list
- apiGroups:
  - ''
  resources:
  - serviceaccounts
  verbs:
  - get
  - create
  - patch
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - get
  - create
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bao-backup-lease
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  resourceNames:
  - bao-backup
  verbs:
  - get
  - update
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: bao-backup
subjects:
- kind: ServiceAccount
  name: bao-backup
  namespace: my-namespace
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bao-backup-lease
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: bao-backup-lease
subjects:
- kind: ServiceAccount
  name: bao-backup
  namespace: my-namespace
---
apiVersion: v1
kind: Service
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/component: manager
  ports:
  - name: http
    port: 9180
    targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bao-backup
  namespace: my-namespace
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  replicas: 2
  revisionHistoryLimit: 3
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: bao-backup
      app.kubernetes.io/instance: bao-backup
      app.kubernetes.io/component: manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: bao-backup
        app.kubernetes.io/instance: bao-backup
        app.kubernetes.io/component: manager
    spec:
      serviceAccountName: bao-backup
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: manager
        image: registry.example/bao-backup:0.12.0
        imagePullPolicy: IfNotPresent
        args:
        - operator
        - --listen=0.0.0.0:9180
        - --log-format=json
        - --image=registry.example/bao-backup:0.12.0
        - --image-pull-policy=IfNotPresent
        - --namespace=my-namespace
        - --allowed={"audiences":[],"egressRules":false,"endpoints":[],"images":[],"plainHttp":[],"priorityClasses":[],"refusedSecrets":[],"serviceAccounts":[],"variables":["*_PROXY","*_proxy","AWS_*","AZURE_*","BAO_BACKUP_VERBOSE","GCE_METADATA_HOST","GOOGLE_*","IDENTITY_*","SSL_CERT_FILE","TZ"],"volumes":["configMap","downwardAPI","emptyDir","persistentVolumeClaim","projected","secret"]}
        - --max-runs=0
        - --lease-name=bao-backup
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        ports:
        - name: http
          containerPort: 9180
        startupProbe:
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: bao-backup
            app.kubernetes.io/instance: bao-backup
            app.kubernetes.io/component: manager
