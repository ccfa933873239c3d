# What an OpenBaoRestore may say, each field with its default and meaning. A document is one restore: it is
# carried out once, and never changes. What you need is short: the first one. The page that tells what to do
# before and after it is docs/how-to/disaster-recovery.md.

# --- 1. the least: the newest good backup of a cluster, by the login of its document -----------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata:
  name: back-to-the-latest
  namespace: production
  labels: {velero.io/exclude-from-backup: "true"}  # keeps Velero from recreating it
spec:
  cluster: bao                    # required: the OpenBaoCluster that is overwritten, of the same namespace
  source: {latest: true}          # default false: true is the newest good backup of this cluster
---
# --- 2. everything that goes with the cluster's own backups -------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata: {name: back-to-sunday, namespace: production}
spec:
  cluster: bao
  source:
    before: "2026-11-22T02:00:00Z"  # in place of latest: the newest good one that was not taken later
    targetName: offsite           # default: look in the cluster's targets; docs/how-to/targets.md
    expectedDigest: "sha256:6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b"  # default: any
    expectedSize: 4194304         # default: any; bytes of the object
    expectedClusterID: 7a4ad1b9-8c86-3c9f-1d10-0242ac120002  # default: any; of the cluster in the backup
    expectedVersion: 2.4.4        # default: any; of the server in the backup
  auth:                           # default: the login in spec.restore of the cluster's document
    method: kubernetes            # every method of clusters.yaml
    mountPath: kubernetes         # default: jwt-operator for jwt, else the name of the method
    role: restore                 # required with jwt and kubernetes
    audience: openbao-internal    # default: as for backups
  identitySecretRef: {name: drill-identity}  # default: none; its files decrypt an encrypted backup
  safetyBackup: true              # default true: back up first what is there, where the cluster is healthy
  force: false                    # default false: true also where seal keys differ, or the backup is newer
  acceptOtherKeys: false          # default false: true also where the cluster was rekeyed since the backup
  overrideOperationLock: false    # default false: true takes the cluster's lock from anyone who has it; with force
  activeDeadlineSeconds: 14400    # default 14400: how long it may take
  image: ""                       # default: the manager's own
  jobTemplate:                    # default: that of the cluster's backups, but for its serviceAccountName
    resources: {limits: {memory: 256Mi}}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: [{key: backup, operator: Exists}]
    affinity: {}
    labels: {team: platform}
    annotations: {example.com/why: restore}
    serviceAccountName: ""        # default: <cluster>-restore-serviceaccount, which is made
    priorityClassName: ""
    env: [{name: TZ, value: UTC}]
    volumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
    volumeMounts: [{name: backups, mountPath: /backups}]
---
# --- 3. a backup of another cluster, from another bucket, into one with other keys --------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata: {name: moved, namespace: production}
spec:
  cluster: bao
  source:
    key: raft/staging/old/2026-11-22T02-00-00Z-0123abcd.snap  # in place of latest: this very object
    target:                       # default: where the cluster's own backups go; the fields of clusters.yaml
      bucket: backups-of-staging
      endpoint: https://minio.example.com
      usePathStyle: true
      credentialsSecretRef: {name: minio-of-staging}
  jwtAuthRole: restore            # short for auth {method: jwt, role: restore}
  force: true                     # it is unsealed afterwards with the keys of the time of the backup
---
# --- 4. other ways to log in ---------------------------------------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata: {name: by-approle, namespace: production}
spec:
  cluster: bao
  source: {latest: true}
  auth:
    method: approle
    secretRef: {name: restore-approle}  # with the keys role_id and secret_id
---
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata: {name: by-a-token, namespace: production}
spec:
  cluster: bao
  source: {latest: true}
  tokenSecretRef: {name: bao-root}  # short for auth {method: token, secretRef: {name: bao-root}}: key token
---
# --- 5. into empty servers, after a disaster ------------------------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoRestore
metadata: {name: disaster, namespace: production}
spec:
  cluster: bao
  source: {latest: true}
  initialize: true                # default false: true needs no login, and is refused if any server is initialised
