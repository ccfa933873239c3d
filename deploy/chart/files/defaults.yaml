# Made by `make manifests` from values.yaml.
image:
  repository: ''
  tag: ''
  digest: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ''
commonLabels: {}
replicas: 2
lease:
  enabled: true
namespaces: []
allNamespaces: null
allowed:
  images: []
  serviceAccounts: []
  volumes:
  - configMap
  - downwardAPI
  - emptyDir
  - persistentVolumeClaim
  - projected
  - secret
  variables:
  - '*_PROXY'
  - '*_proxy'
  - AWS_*
  - AZURE_*
  - BAO_BACKUP_VERBOSE
  - GCE_METADATA_HOST
  - GOOGLE_*
  - IDENTITY_*
  - SSL_CERT_FILE
  - TZ
  priorityClasses: []
  audiences: []
  endpoints: []
  plainHttp: []
  refusedSecrets: []
  egressRules: false
admission:
  enabled: true
  exactImages: false
crds:
  install: true
run:
  image: ''
  pullPolicy: ''
  pullSecrets: []
networkPolicy:
  runs: true
  metrics: true
  manager: false
openshift: false
audience: ''
maxRuns: 0
notify:
  secret: ''
  ports: []
logFormat: json
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ''
podLabels: {}
podAnnotations: {}
serviceAccount:
  create: true
  name: ''
  annotations: {}
metrics:
  port: 9180
  page: false
  service: true
  serviceMonitor: false
  interval: ''
  alerts: false
  dashboard: false
  labels: {}
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
