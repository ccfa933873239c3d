# Every value, with its default and meaning. Helm refuses a name that is not here (values.schema.json).
# Paths that begin with docs/ or deploy/ are in the project's source folder.

# Image of the manager, and of the runs unless `run.image` names another.
image:
  # The image's registry and repository. A released chart sets it to the released image. In a chart from the source
  # folder it is empty and required: build deploy/Containerfile, and name the repository that you pushed it to.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # "sha256:..." pins the image of the manager and its runs, and wins over `tag`. The manager's account may still
  # start any other tag of the repository, unless you set `admission.exactImages`.
  digest: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# Names of the Secrets for pulling the manager's image. They must be in the release's namespace.
imagePullSecrets: []

# Name of the Deployment and its related objects. Default: the release's name, followed by "-bao-backup" unless it
# already contains "bao-backup".
fullnameOverride: ""

# Extra labels for every object that the chart creates.
commonLabels: {}

# Number of managers. They elect a leader with a Lease, and another one takes over if the leader fails.
replicas: 2

# Leader election among the managers.
lease:
  # false: no Lease (--no-lease), so `replicas` must be 1 or 0.
  enabled: true

# Namespaces whose clusters are backed up. They must exist; the chart creates a Role and a RoleBinding in each.
# Empty: see `allNamespaces`.
namespaces: []

# true: back up the clusters of all namespaces, with a ClusterRole. Anyone with the manager's token can then start
# runs in every namespace (docs/reference/document-authors.md). false: those in `namespaces`, or else the release's own.
# null: as false, but an upgrade without `namespaces` keeps the namespaces that are backed up now.
allNamespaces: null

# Allowlists for what documents may use (docs/reference/document-authors.md). In each entry, `*` matches any characters.
# The manager and the admission policies enforce the same lists.
allowed:
  # Images for runs, besides the default (`run.image`): ["registry.example/bao-backup:*"].
  images: []
  # ServiceAccounts for `jobTemplate.serviceAccountName`.
  serviceAccounts: []
  # Kinds of volumes for `jobTemplate.volumes`. hostPath is always refused.
  volumes: [configMap, downwardAPI, emptyDir, persistentVolumeClaim, projected, secret]
  # Environment variables for `jobTemplate.env`.
  variables:
  - "*_PROXY"
  - "*_proxy"
  - AWS_*
  - AZURE_*
  - BAO_BACKUP_VERBOSE
  - GCE_METADATA_HOST
  - GOOGLE_*
  - IDENTITY_*
  - SSL_CERT_FILE
  - TZ
  # Priority classes for `jobTemplate.priorityClassName`.
  priorityClasses: []
  # Token audiences, besides `audience`. Never add the API server's.
  audiences: []
  # Hosts that targets may name although they are Services, IP addresses, or names with fewer than two dots:
  # ["minio.storage.svc", "10.0.0.5", "nas.lan"]. Also servers in other namespaces that `connection` may name.
  endpoints: []
  # Hosts that `target.endpoint` may name with http://. For the OpenBao operator's CRD, which drops `allowInsecure`.
  plainHttp: []
  # Secrets that no document may name, besides *-root-token, *-unseal-key and *-tls-*.
  refusedSecrets: []
  # true: a document's `spec.network.egressRules` are added to the NetworkPolicy of its runs. false: they are ignored.
  egressRules: false

# ValidatingAdmissionPolicies (Kubernetes 1.30 or later). Only a cluster administrator can install them.
admission:
  # Refuse documents that ask for more than `allowed` when they are applied, and limit the manager's account to
  # starting runs. The manager enforces `allowed` even without the policies.
  enabled: true
  # true: the manager's account may start only the configured image, those in `allowed.images`, and during an upgrade
  # the previous one. false: also every other tag and digest of the repository. With true, no run starts during a
  # `helm rollback`, or an upgrade by `helm template` or Argo CD, until a manager with the configured image leads.
  exactImages: false

# The CRDs of OpenBaoCluster and OpenBaoRestore.
crds:
  # Install the CRDs, and keep them when the chart is uninstalled. This needs a cluster administrator, even with
  # `namespaces`. Set it to false if the OpenBao operator's CRDs are installed: the manager then uses those.
  install: true

# The runs: one Job for each backup or restore, in the cluster's namespace.
run:
  # Default: the manager's image.
  image: ""
  # Always, IfNotPresent or Never. Default: `image.pullPolicy`.
  pullPolicy: ""
  # Names of the Secrets for pulling the image. They must be in the namespace of each cluster.
  # Default: the names in `imagePullSecrets`.
  pullSecrets: []

# NetworkPolicies. They have an effect only if the network plugin enforces them.
networkPolicy:
  # A NetworkPolicy for the runs of each cluster. It allows no ingress, and egress only to DNS, OpenBao, the targets
  # and the cloud's identity services.
  runs: true
  # A NetworkPolicy for the managers: only pods of the Kubernetes cluster can reach `metrics.port`.
  metrics: true
  # Limit the managers' egress to DNS, the ports 443 and 6443 (for the API server), and `notify.ports`.
  manager: false

# Set it to true on OpenShift: runs and managers then have no fixed user and group.
openshift: false

# Audience of the tokens for OpenBao, unless a document names another. Default: openbao-internal.
audience: ""

# Maximum number of concurrent runs, across all clusters. 0: no limit.
maxRuns: 0

# Notifications about findings (docs/how-to/notifications.md).
notify:
  # A Secret in the release's namespace, with one key for each receiver, whose value is the receiver's URL.
  # The key `ping` is the dead man's ping.
  secret: ""
  # TCP ports of receivers other than 443, for `networkPolicy.manager`: [587].
  ports: []

# json or text.
logFormat: json

# Extra arguments for `bao-backup operator`, e.g. ["--verbose"]. An IPv6 cluster needs ["--listen=[::]:9180"].
extraArgs: []

# Extra environment variables for the managers: a list of name and value.
extraEnv: []

# Extra volumes for the managers' pods, such as a receiver's CA (docs/how-to/notifications.md). Runs do not get them.
extraVolumes: []

# Where the managers mount `extraVolumes`: a list of name and mountPath.
extraVolumeMounts: []

# Resources of the managers' container. The memory limit is enough for 10,000 clusters.
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}

# Scheduling of the managers' pods.
nodeSelector: {}
tolerations: []
affinity: {}
# Default: spread over the nodes, where that is possible.
topologySpreadConstraints: []
priorityClassName: ""

# Extra labels and annotations for the managers' pods.
podLabels: {}
podAnnotations: {}

# The managers' ServiceAccount.
serviceAccount:
  # false: use the existing ServiceAccount in `name`.
  create: true
  # Default: the Deployment's name, or "default" if `create` is false.
  name: ""
  # Its annotations. The manager needs no cloud identity; only the runs do (docs/how-to/cloud-identities.md).
  annotations: {}

# /healthz, /readyz and /metrics.
metrics:
  # The port of all three.
  port: 9180
  # Serve the status page on the same port. It has no login.
  page: false
  # A Service in front of the managers.
  service: true
  # A ServiceMonitor of the Prometheus operator, which must be installed. It needs the Service.
  serviceMonitor: false
  # The ServiceMonitor's scrape interval, e.g. "1m". Default: Prometheus's own.
  interval: ""
  # A PrometheusRule of the Prometheus operator, with the alerts of files/alerts.yaml.
  alerts: false
  # A ConfigMap with a dashboard, which Grafana's sidecar loads.
  dashboard: false
  # Labels of the ServiceMonitor and the PrometheusRule, by which Prometheus selects them.
  labels: {}

# A PodDisruptionBudget, so that draining nodes does not evict all managers at once.
podDisruptionBudget:
  # Create it, if `replicas` is 2 or more.
  enabled: true
  # How many managers may be unavailable during a drain: 1 to 10.
  maxUnavailable: 1
