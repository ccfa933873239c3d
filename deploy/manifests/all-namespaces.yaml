# Made by `make manifests` from deploy/chart: change nothing here.
#
# The manager, for all namespaces. It needs the CRDs: those in deploy/crds,
# or the OpenBao operator's where they are installed already. Put your image in its place, and
# apply it:
#
#     sed -e 's#registry.example/bao-backup:[^ ]*#YOUR_IMAGE#' \
#       deploy/manifests/all-namespaces.yaml | kubectl apply -f -
#
---
apiVersion: v1
kind: Namespace
metadata:
  name: bao-backup
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: bao-backup
  namespace: bao-backup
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
  namespace: bao-backup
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
  namespace: bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bao-backup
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
kind: ClusterRoleBinding
metadata:
  name: bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bao-backup
subjects:
- kind: ServiceAccount
  name: bao-backup
  namespace: bao-backup
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bao-backup-lease
  namespace: bao-backup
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
  name: bao-backup-lease
  namespace: bao-backup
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
  namespace: bao-backup
---
apiVersion: v1
kind: Service
metadata:
  name: bao-backup
  namespace: bao-backup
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
  namespace: bao-backup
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: documents.bao-backup.bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - openbao.org
      - kubebao.org
      apiVersions:
      - v1alpha1
      resources:
      - openbaoclusters
      - openbaorestores
      operations:
      - CREATE
      - UPDATE
  matchConditions:
  - name: asks-for-something-new
    expression: request.operation == 'CREATE' || object.?spec != oldObject.?spec
  variables:
  - name: images
    expression: '["^registry[.]example/bao-backup:0[.]12[.]0$"]'
  - name: serviceAccounts
    expression: '[]'
  - name: volumeKinds
    expression: '["^configMap$","^downwardAPI$","^emptyDir$","^persistentVolumeClaim$","^projected$","^secret$"]'
  - name: variables
    expression: '["^.*_PROXY$","^.*_proxy$","^AWS_.*$","^AZURE_.*$","^BAO_BACKUP_VERBOSE$","^GCE_METADATA_HOST$","^GOOGLE_.*$","^IDENTITY_.*$","^SSL_CERT_FILE$","^TZ$"]'
  - name: priorityClasses
    expression: '[]'
  - name: tokenAudiences
    expression: '["^openbao-internal$"]'
  - name: endpoints
    expression: '[]'
  - name: refusedSecrets
    expression: '["^.*-root-token$","^.*-unseal-key$","^.*-tls-.*$"]'
  - name: spec
    expression: object.?spec.orValue(dyn({}))
  - name: isCluster
    expression: object.kind == 'OpenBaoCluster'
  - name: run
    expression: 'variables.isCluster ? variables.spec.?backup.orValue(dyn({})) : variables.spec'
  - name: target
    expression: '(variables.isCluster ? variables.run : variables.spec.?source.orValue(dyn({}))).?target.orValue(dyn({}))'
  - name: secondaries
    expression: variables.run.?secondaryTargets.orValue(dyn([]))
  - name: targets
    expression: '[variables.target, variables.run.?copy.?target.orValue(dyn({}))] + variables.secondaries.map(each,
      each.?target.orValue(dyn({})))'
  - name: template
    expression: variables.run.?jobTemplate.orValue(dyn({}))
  - name: env
    expression: variables.template.?env.orValue(dyn([]))
  - name: volumes
    expression: variables.template.?volumes.orValue(dyn([]))
  - name: connection
    expression: 'variables.isCluster ? variables.spec.?connection.orValue(dyn({})) : dyn({})'
  - name: audiences
    expression: '[variables.run.?auth.?method.orValue('''') in [''aws'', ''azure'', ''gcp''] ? '''' : variables.run.?auth.?audience.orValue(''''),
      variables.isCluster ? variables.spec.?selfInit.?oidc.?audience.orValue('''') : ''''] .filter(each, each !=
      '''')'
  - name: secrets
    expression: '[variables.run.?tokenSecretRef.?name.orValue(''''), variables.run.?auth.?secretRef.?name.orValue(''''),
      variables.connection.?clientCertSecretRef.?name.orValue(''''), variables.run.?restoreTest.?unseal.?secretRef.?name.orValue(''''),
      variables.run.?restoreTest.?identitySecretRef.?name.orValue(''''), variables.run.?identitySecretRef.?name.orValue(''''),
      variables.run.?signing.?secretRef.?name.orValue(''''), variables.run.?prune.?credentialsSecretRef.?name.orValue(''''),
      variables.connection.?caSecretRef.?key.orValue(''ca.crt'') == ''ca.crt'' ? '''' : variables.connection.?caSecretRef.?name.orValue('''')]
      + variables.targets.map(each, each.?credentialsSecretRef.?name.orValue('''')) + variables.secondaries.map(each,
      each.?prune.?credentialsSecretRef.?name.orValue('''')) + variables.env.map(each, each.?valueFrom.?secretKeyRef.?name.orValue(''''))
      + variables.volumes.map(each, each.?secret.?secretName.orValue(''''))'
  - name: storeHosts
    expression: '(variables.targets.map(each, each.?endpoint.orValue('''')) + variables.targets.map(each, each.?proxy.orValue(''''))
      + variables.targets.map(each, each.?s3.?stsEndpoint.orValue('''')) + variables.env.filter(each, each.name.startsWith(''AWS_ENDPOINT_URL''))
      .map(each, has(each.valueFrom) || each.?value.orValue('''').contains(''$('') ? ''https://unknown'' : each.?value.orValue('''')))
      .filter(each, each != '''').map(each, url(each).getHostname().lowerAscii())'
  - name: serverHosts
    expression: 'variables.connection.?addresses.orValue(dyn([])).map(each, url(each.trim()).getHostname().lowerAscii())
      + (variables.connection.?service.?namespace.orValue('''') == '''' ? [] : [variables.connection.service.name
      + ''.'' + variables.connection.service.namespace + ''.svc''])'
  validations:
  - expression: variables.run.?image.orValue('') == '' || variables.images.exists(each, variables.run.image.matches(each))
    message: 'image: expected one that the installation allows (allowed.images)'
  - expression: variables.run.?restoreTest.?server.?image.orValue('') == '' || variables.images.exists(each, variables.run.restoreTest.server.image.matches(each))
    message: 'restoreTest.server.image: expected one that the installation allows (allowed.images)'
  - expression: variables.template.?serviceAccountName.orValue('') == '' || variables.serviceAccounts.exists(each,
      variables.template.serviceAccountName.matches(each))
    message: 'jobTemplate.serviceAccountName: expected one that the installation allows (allowed.serviceAccounts)'
  - expression: variables.template.?priorityClassName.orValue('') == '' || variables.priorityClasses.exists(each,
      variables.template.priorityClassName.matches(each))
    message: 'jobTemplate.priorityClassName: expected one that the installation allows (allowed.priorityClasses)'
  - expression: variables.env.all(each, variables.variables.exists(allowed, each.name.matches(allowed)))
    message: 'jobTemplate.env: expected only variables that the installation allows (allowed.variables)'
  - expression: variables.volumes.all(each, each.all(kind, kind == 'name' || variables.volumeKinds.exists(allowed,
      kind.matches(allowed))))
    message: 'jobTemplate.volumes: expected only kinds of volumes that the installation allows (allowed.volumes)'
  - expression: variables.volumes.all(each, each.?projected.?sources.orValue(dyn([])).all(source, !has(source.serviceAccountToken)
      || source.serviceAccountToken.?audience.orValue('') != '' && variables.tokenAudiences.exists(allowed, source.serviceAccountToken.?audience.orValue('').matches(allowed))))
    message: 'jobTemplate.volumes: expected only tokens for audiences that the installation allows (allowed.audiences)'
  - expression: variables.template.?volumeMounts.orValue(dyn([])).all(each, each.mountPath.matches('^(/([^/.]|[.][^/.]|[.][.][^/])[^/]*)+/?$')
      && (each.mountPath.matches('^/etc/(bao|ssl/certs)(/|$)') || !each.mountPath.matches('^/(opt/?$|(bin|dev|etc|lib|lib64|opt/bao-backup|proc|sbin|sys|usr)(/|$))')))
    message: 'jobTemplate.volumeMounts: expected folders without programs, such as /backups'
  - expression: variables.audiences.all(each, variables.tokenAudiences.exists(allowed, each.matches(allowed)))
    message: 'audience: expected one that the installation allows (allowed.audiences)'
  - expression: variables.secrets.all(each, !variables.refusedSecrets.exists(refused, each.matches(refused))) &&
      variables.volumes.all(each, each.?projected.?sources.orValue(dyn([])).all(source, !variables.refusedSecrets.exists(refused,
      source.?secret.?name.orValue('').matches(refused))))
    message: 'expected other Secrets: one of these may hold keys of a whole cluster'
  - expression: variables.storeHosts.all(host, variables.endpoints.exists(allowed, host.matches(allowed)) || (host.matches('^[^.:]+([.][^.:]+){2,}$')
      && !host.matches('(^|[.])(svc|pod|localhost)([.]|$)') && !host.matches('[.](0x[0-9a-f]*|[0-9]+)[.]?$') &&
      !host.matches('^metadata[.]google[.]internal[.]?$')))
    message: 'target: expected hosts outside the cluster, or some that the installation allows (allowed.endpoints)'
  - expression: 'variables.serverHosts.all(host, variables.endpoints.exists(allowed, host.matches(allowed)) || (isIP(host)
      ? !(ip(host).isLoopback() || ip(host).isUnspecified() || ip(host).isLinkLocalUnicast() || ip(host).isLinkLocalMulticast()
      || host in [''fd00:ec2::254'', ''fd00:ec2::23'', ''168.63.129.16'', ''100.100.100.200'']) : (!host.matches('':'')
      && !host.matches(''(^|[.])(0x[0-9a-f]*|[0-9]+)[.]?$'') && !host.matches(''(^|[.])localhost[.]?$'') && !host.matches(''^metadata[.]google[.]internal[.]?$'')
      && (!host.matches(''[.](svc|pod)([.]|$)'') || host.matches(''^([^.]+[.]){0,2}'' + request.namespace + ''[.](svc|pod)([.]|$)'')))))'
    message: 'connection: expected servers of this namespace or outside the cluster, or some that the installation
      allows (allowed.endpoints)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: manager.bao-backup.bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - batch
      apiVersions:
      - '*'
      resources:
      - jobs
      operations:
      - CREATE
      - UPDATE
      - DELETE
    - apiGroups:
      - ''
      apiVersions:
      - '*'
      resources:
      - serviceaccounts
      operations:
      - CREATE
      - UPDATE
    - apiGroups:
      - networking.k8s.io
      apiVersions:
      - '*'
      resources:
      - networkpolicies
      operations:
      - CREATE
      - UPDATE
    - apiGroups:
      - openbao.org
      - kubebao.org
      apiVersions:
      - '*'
      resources:
      - openbaoclusters
      operations:
      - UPDATE
    - apiGroups:
      - coordination.k8s.io
      apiVersions:
      - '*'
      resources:
      - leases
      operations:
      - CREATE
      - UPDATE
  matchConditions:
  - name: is-the-manager
    expression: request.userInfo.username == 'system:serviceaccount:bao-backup:bao-backup'
  - name: is-no-election
    expression: request.resource.resource != 'leases' || request.namespace != 'bao-backup' || object.metadata.name
      != 'bao-backup'
  variables:
  - name: images
    expression: '["^registry[.]example/bao-backup:0[.]12[.]0$"]'
  - name: serviceAccounts
    expression: '[]'
  - name: volumeKinds
    expression: '["^configMap$","^downwardAPI$","^emptyDir$","^persistentVolumeClaim$","^projected$","^secret$"]'
  - name: variables
    expression: '["^.*_PROXY$","^.*_proxy$","^AWS_.*$","^AZURE_.*$","^BAO_BACKUP_VERBOSE$","^GCE_METADATA_HOST$","^GOOGLE_.*$","^IDENTITY_.*$","^SSL_CERT_FILE$","^TZ$"]'
  - name: priorityClasses
    expression: '[]'
  - name: tokenAudiences
    expression: '["^openbao-internal$"]'
  - name: endpoints
    expression: '[]'
  - name: refusedSecrets
    expression: '["^.*-root-token$","^.*-unseal-key$","^.*-tls-.*$"]'
  - name: kind
    expression: request.resource.resource
  - name: otherRevisions
    expression: '["^registry[.]example/bao-backup[:@][^/]+$"]'
  - name: isJob
    expression: variables.kind == 'jobs' && (request.operation == 'CREATE' || request.operation == 'UPDATE' && object.spec.template
      != oldObject.spec.template)
  - name: pod
    expression: 'variables.isJob ? object.spec.template.spec : dyn({})'
  - name: container
    expression: 'variables.isJob ? variables.pod.containers[0] : dyn({})'
  - name: volumes
    expression: variables.pod.?volumes.orValue(dyn([]))
  validations:
  - expression: '!request.namespace.startsWith(''kube-'')'
    message: the manager of backups has nothing to do in this namespace
  - expression: variables.kind in ['openbaoclusters', 'leases'] || ((request.operation == 'CREATE' || oldObject.metadata.?labels['app.kubernetes.io/managed-by'].orValue('')
      == 'bao-backup') && (request.operation == 'DELETE' || object.metadata.?labels['app.kubernetes.io/managed-by'].orValue('')
      == 'bao-backup'))
    message: the manager of backups changes only objects of its own
  - expression: variables.kind != 'leases' || (object.metadata.name.startsWith('bao-backup-memory-') && object.?spec.?holderIdentity.orValue('')
      == '')
    message: expected the Lease with the memory of a cluster
  - expression: variables.kind == 'openbaoclusters' || request.operation == 'DELETE' || object.metadata.?ownerReferences.orValue([]).exists(each,
      each.apiVersion.matches('^(openbao|kubebao)[.]org/'))
    message: expected an owner, the document that the object belongs to
  - expression: variables.kind != 'openbaoclusters' || object.spec == oldObject.spec
    message: the manager of backups does not change what documents ask for
  - expression: variables.kind != 'serviceaccounts' || (object.metadata.name.matches('-(backup|restore)-serviceaccount$')
      && object.?automountServiceAccountToken.orValue(true) == false)
    message: expected the ServiceAccount of a cluster's runs
  - expression: variables.kind != 'networkpolicies' || (object.metadata.name.matches('-bao-(backup|restore)$') &&
      object.spec.podSelector.?matchLabels['app.kubernetes.io/managed-by'].orValue('') == 'bao-backup' && object.spec.?ingress.orValue([]).size()
      == 0 && object.spec.policyTypes.exists(each, each == 'Egress') && object.spec.?egress.orValue([]).all(each,
      each.?ports.orValue([]).size() + each.?to.orValue([]).size() > 0))
    message: expected the NetworkPolicy of a cluster's runs
  - expression: '!variables.isJob || (variables.pod.serviceAccountName.matches(''-(backup|restore)-serviceaccount$'')
      || variables.serviceAccounts.exists(each, variables.pod.serviceAccountName.matches(each)))'
    message: expected a ServiceAccount of runs, or one that the installation allows (allowed.serviceAccounts)
  - expression: '!variables.isJob || (variables.pod.containers.size() == 1 && (variables.images + variables.otherRevisions).exists(each,
      variables.container.image.matches(each)) && variables.container.?command.orValue([]).size() == 0 && variables.container.?args.orValue([''''])[0]
      in [''backup'', ''restore'', ''check'', ''scrub'', ''prune'', ''copy'', ''drill''])'
    message: expected one container, with an image that the installation allows, and a command of runs
  - expression: '!variables.isJob || variables.pod.?initContainers.orValue([]).size() == 0 || (variables.container.?args.orValue([''''])[0]
      == ''drill'' && variables.pod.initContainers.size() == 1 && variables.pod.initContainers.all(each, variables.images.exists(allowed,
      each.image.matches(allowed)) && each.?command.orValue([]) == [''sh'', ''-c'', ''cp "$(command -v bao || command
      -v vault)" /etc/bao/server/program''] && each.?volumeMounts.orValue([]).size() == 1 && each.?env.orValue([]).size()
      == 0 && !each.?securityContext.?privileged.orValue(false) && each.?securityContext.?allowPrivilegeEscalation.orValue(true)
      == false && each.?securityContext.?capabilities.?add.orValue([]).size() == 0))'
    message: expected no container before that of the run, but the one that copies a drill's server
  - expression: '!variables.isJob || (!variables.pod.?hostNetwork.orValue(false) && !variables.pod.?hostPID.orValue(false)
      && !variables.pod.?hostIPC.orValue(false) && variables.pod.?nodeName.orValue('''') == '''' && variables.pod.?automountServiceAccountToken.orValue(true)
      == false && variables.pod.?securityContext.?runAsNonRoot.orValue(false) && !variables.container.?securityContext.?privileged.orValue(false)
      && variables.container.?securityContext.?allowPrivilegeEscalation.orValue(true) == false && variables.container.?securityContext.?capabilities.?add.orValue([]).size()
      == 0)'
    message: expected a pod without privileges
  - expression: '!variables.isJob || variables.pod.?priorityClassName.orValue('''') == '''' || variables.priorityClasses.exists(each,
      variables.pod.priorityClassName.matches(each))'
    message: expected a priority class that the installation allows (allowed.priorityClasses)
  - expression: '!variables.isJob || variables.container.?env.orValue([]).all(each, each.name.matches(''^(CLUSTER_|BACKUP_|RESTORE_|BAO_BACKUP_|AWS_ROLE_ARN$|AWS_WEB_IDENTITY_TOKEN_FILE$)'')
      || variables.variables.exists(allowed, each.name.matches(allowed)))'
    message: expected only variables that the installation allows (allowed.variables)
  - expression: '!variables.isJob || (variables.container.?envFrom.orValue([]).size() == 0 && variables.container.?env.orValue([]).all(each,
      !variables.refusedSecrets.exists(refused, each.?valueFrom.?secretKeyRef.?name.orValue('''').matches(refused))))'
    message: expected no variables from a Secret that may hold keys of a whole cluster
  - expression: '!variables.isJob || (!has(variables.container.lifecycle) && !has(variables.container.livenessProbe)
      && !has(variables.container.readinessProbe) && !has(variables.container.startupProbe) && variables.container.?volumeMounts.orValue([]).all(each,
      each.mountPath.matches(''^(/([^/.]|[.][^/.]|[.][.][^/])[^/]*)+/?$'') && (each.mountPath.matches(''^/etc/(bao|ssl/certs)(/|$)'')
      || !each.mountPath.matches(''^/(opt/?$|(bin|dev|etc|lib|lib64|opt/bao-backup|proc|sbin|sys|usr)(/|$))''))))'
    message: expected no hooks, no probes, and no volumes in the place of programs
  - expression: 'variables.volumes.all(volume, variables.volumeKinds.exists(allowed, (has(volume.secret) ? ''secret''
      : has(volume.projected) ? ''projected'' : has(volume.emptyDir) ? ''emptyDir'' : has(volume.configMap) ? ''configMap''
      : has(volume.persistentVolumeClaim) ? ''persistentVolumeClaim'' : has(volume.downwardAPI) ? ''downwardAPI''
      : has(volume.csi) ? ''csi'' : has(volume.nfs) ? ''nfs'' : has(volume.ephemeral) ? ''ephemeral'' : has(volume.iscsi)
      ? ''iscsi'' : ''another'').matches(allowed))) && variables.volumes.all(volume, !has(volume.secret) || !variables.refusedSecrets.exists(refused,
      volume.secret.secretName.matches(refused)) || (volume.secret.?items.orValue([]).size() > 0 && volume.secret.items.all(each,
      each.key == ''ca.crt'')))'
    message: expected volumes that the installation allows (allowed.volumes), and no Secret that may hold keys of
      a whole cluster
  - expression: variables.volumes.all(volume, volume.?projected.?sources.orValue([]).all(source, (!has(source.serviceAccountToken)
      || source.serviceAccountToken.?audience.orValue('') == 'sts.amazonaws.com' || source.serviceAccountToken.?audience.orValue('')
      != '' && variables.tokenAudiences.exists(allowed, source.serviceAccountToken.?audience.orValue('').matches(allowed)))
      && !variables.refusedSecrets.exists(refused, source.?secret.?name.orValue('').matches(refused))))
    message: expected only tokens for audiences that the installation allows (allowed.audiences)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: documents.bao-backup.bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  policyName: documents.bao-backup.bao-backup
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: manager.bao-backup.bao-backup
  labels:
    app.kubernetes.io/component: manager
    app.kubernetes.io/instance: bao-backup
    app.kubernetes.io/name: bao-backup
    app.kubernetes.io/version: 0.12.0
spec:
  policyName: manager.bao-backup.bao-backup
  validationActions:
  - Deny
