# Every field, with its default and its meaning. You need few of them: begin with the first document.
#
# Secrets are not in this file, only their names. The Secret "minio" is the folder `secrets/minio` beside
# this file (or below --secrets FOLDER), with one file for each key.

# --- 1. the shortest one: a folder and a token -----------------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: small                     # required; with the namespace it names the folder of its backups
  namespace: default              # default "default": the part before the name in keys
spec:
  connection:
    addresses: ["http://127.0.0.1:8200"]
  backup:
    schedule: "@every 6h"
    target:
      provider: file
      path: /var/backups/bao
      requireMount: false         # default false; true: back up only while a disk is mounted at the path
    tokenSecretRef: {name: bao-token}   # secrets/bao-token/token
---
# --- 2. all options, with S3 -----------------------------------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: bao, namespace: production}
spec:
  paused: false                   # default false: true stops everything for this cluster
  connection:
    addresses:                    # the servers; a name stands for all the IP addresses that it has
      - https://bao-0.example.com:8200
      - https://bao-1.example.com:8200
      - https://bao-2.example.com:8200
    serverName: bao.example.com   # default: the host of the address; the name in the certificates
    caFile: /etc/bao-backup/ca.crt  # default: the system's CAs; or caSecretRef, as below
    allowInsecure: false          # default false: true accepts addresses with http:// on other machines
    clientCertFile: /etc/bao-backup/client.crt  # default: none; for servers that demand a certificate
    clientKeyFile: /etc/bao-backup/client.key   # its key, without a password; or clientCertSecretRef
  backup:
    schedule: "30 2 * * *"        # required: minute hour day month weekday, @daily and the like, "@every 5m"
    timeZone: Europe/Berlin       # default UTC: IANA name; slots are right over daylight-saving changes
    suspend: false                # default false: true stops the schedule; `bao-backup trigger` still works
    jitterSeconds: 300            # default 0: delay each backup by up to this time, differently for each cluster
    startingDeadlineSeconds: 7200 # default: until the next slot; after this time the slot counts as failed
    activeDeadlineSeconds: 14400  # default 14400: how long one attempt may take
    verify: Full                  # default Head: compare the size; Full reads the whole backup again
    checkOnCreate: true           # default false: check a new or changed configuration (ConfigurationProven)
    scrub:                        # default: stored backups are not read again (BackupsVerified)
      schedule: "0 5 * * *"       # required: in the form of the backups' schedule; once a day is right
      everyDays: 30               # default 30: read each backup at least once in so many days
      maxBytesPerRun: 500000000000  # default 0: no limit; those longest unread first
    restoreTest:                  # default: backups are not restored as a drill (RestoreProven)
      schedule: "0 6 * * 0"       # or everySuccessfulBackups: 7
      select: Latest              # default Latest; or Oldest, Random
      server:
        binary: /usr/local/bin/bao  # default: bao or vault on the PATH
        image: openbao/openbao:2.7.2  # on Kubernetes, in place of binary: an image with bao or vault
        seccompProfile: bao-backup-drill.json  # default bao-backup-drill.json: the nodes' profile; docs/how-to/drills.md
        resources: {limits: {memory: 4Gi}}  # default: 2 processors, 2 GiB
      unseal: {secretRef: {name: vault-unseal}}  # default: none; the drill ends when the backup is loaded
      identitySecretRef: {name: drill-identity}  # default: none; its files decrypt encrypted backups
      canaries: [{path: secret/canary}]  # default: none
      deadlineSeconds: 3600       # default 3600
      validDays: 30               # default 30: after that the condition is false
    prune:                        # default: each backup applies the retention itself (BackupsPruned)
      schedule: "0 6 * * *"       # required: in the form of the backups' schedule
      credentialsSecretRef: {name: minio-prune}  # required: credentials that may delete; docs/how-to/policies.md
    copy:                         # default: there is no secondary target (BackupsCopied)
      schedule: "30 * * * *"      # required: in the form of the backups' schedule; it copies what is missing there
      maxAge: 48h                 # default: all; set it if the secondary target deletes by a policy of its own
      target:                     # with the fields of the target below; pathPrefix is the same
        bucket: bao-backups-elsewhere
        credentialsSecretRef: {name: elsewhere}
    secondaryTargets:             # default: none; each gets a verified copy of every backup
      - name: offsite             # required
        schedule: ""              # default: after every backup
        fallback: true            # default false: true takes the backup when the primary target cannot
        retention: {keepDaily: 30, keepMonthly: 12, minKeep: 5}  # default: it keeps everything; `prune` works here, too
        target:
          bucket: bao-backups-offsite
          credentialsSecretRef: {name: offsite}
          encryption: {recipients: [age1jyem60rtme4s7akpzvmnf4kc60te65skxhsu579n5zzrhnx9uy5s0hg7ec]}
    inventoryDropPercent: 50      # default 50: warn if a mount lost more of its entries, and drop no older backup
    # How old the last backup, verification and drill may become. Default: by the schedules (docs/reference/findings.md).
    objectives: {maxAge: 26h, maxVerifyAge: 8d, maxDrillAge: 35d}
    notify: [team-a]              # default: the default receivers of the manager (docs/how-to/notifications.md)
    historyLimit: 3               # default 3: keep the logs of so many ended runs
    target:
      provider: s3                # default s3: or gcs, azure, file
      endpoint: https://minio.example.com  # default: the provider's own
      bucket: bao-backups         # required, unless the provider is file; it is never created
      pathPrefix: raft            # default: none; keys are <pathPrefix>/<namespace>/<name>/...
      credentialsSecretRef: {name: minio}  # secrets/minio/accessKeyId, secretAccessKey; default: docs/how-to/s3.md
      region: eu-central-1        # default us-east-1: of the bucket
      usePathStyle: true          # default false: true puts the bucket into the path of URLs, as MinIO often needs it
      insecureSkipVerify: false   # default false: true does not verify the store's certificate
      allowInsecure: false        # default false: true accepts an endpoint with http:// on another machine
      partSize: 10485760          # default 10485760: bytes of each part of an upload; there are at most 10,000 parts
      concurrency: 3              # default 3: parts that are uploaded at once; each needs memory of partSize
      storageClass: STANDARD_IA   # default: the bucket's own; also Google's classes and Azure's access tiers
      tags: {team: platform}      # default: none; of each object; s3 and azure
      metadata: {cluster: bao}    # default: none; of each object; s3, gcs and azure
      encryption:                 # default: none; encrypt before the upload, to age or SSH public keys
        recipients: [age1jyem60rtme4s7akpzvmnf4kc60te65skxhsu579n5zzrhnx9uy5s0hg7ec]  # use your own: nobody has this identity
      objectLock:                 # default: none; lock each object (the bucket has to allow it)
        mode: GOVERNANCE          # required: or COMPLIANCE, which nobody may end
        days: 30                  # required: from the beginning of its upload
      proxy: http://proxy.example.com:3128  # default: HTTPS_PROXY and NO_PROXY of the run.
                                            # A Job's NetworkPolicy allows only the proxy named here
      maxBytesPerSecond: 52428800 # default: no limit; average speed of an upload
      connectTimeoutSeconds: 5    # default 5: for a connection to the store
      requestTimeoutSeconds: 60   # default 60: for one request, with a part as its body
      maxRetries: 5               # default 5: how often a request is repeated,
      retryTimeoutSeconds: 60     # default 60: and how long after its first failure; maxRetries usually ends it first
      s3:
        sse: "aws:kms"            # default: the bucket's own; AES256, aws:kms or aws:kms:dsse
        kmsKeyId: alias/backups   # default: the account's; only with aws:kms or aws:kms:dsse
        checksum: SHA256          # default: none but the signature's; or CRC64NVME (docs/how-to/s3.md)
        stsEndpoint: https://sts.example.com  # default: the endpoint's own, else Amazon's; for roleArn
        objectLock: false         # default false: true if the bucket locks objects: a refused delete is expected
    retention:                    # default: everything is kept; retentionPolicy is the same
      maxCount: 0                 # default 0: no count; else keep this number of the newest backups
      maxAge: 8760h               # default: none; delete older backups, unless a rule below keeps them
      keepHourly: 24              # default 0: keep the newest backup of each of the last 24 hours,
      keepDaily: 14               # default 0: days,
      keepWeekly: 8               # default 0: ISO weeks,
      keepMonthly: 12             # default 0: months,
      keepYearly: 5               # default 0: and years
      minKeep: 5                  # default 1: always keep this number of good backups
      keepBefore: 2026-01-01T00:00:00Z   # default: none; keep every backup from before this time
      countAdopted: false         # default false: true also counts backups that `verify` adopted
      evidenceDays: 400           # default 400: how long `report` knows of a deleted backup
      preUpgrade:                 # default: keep all backups from before an upgrade; else the same fields as above
        maxCount: 10
    signing:                      # default: backups are not signed
      secretRef: {name: signing}  # secrets/signing/signing.key, made by `bao-backup key generate`
    trustedKeys:                  # default: every receipt counts; with keys, only backups that one of them signed
      # what `bao-backup key generate` prints
      - publicKey: MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=
        notAfter: 2027-12-31T00:00:00Z  # default: forever; notBefore likewise
    auth:
      method: approle             # or token, jwt, kubernetes, userpass, ldap, cert, aws, azure, gcp
      mountPath: approle          # default: jwt-operator for jwt, else the name of the method
      secretRef: {name: bao-approle}  # secrets/bao-approle/role_id and secret_id (username and password; token)
---
# --- 3. other servers, logins and targets ------------------------------------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: bao, namespace: staging}
spec:
  connection:
    service:                      # in place of addresses: a Service in front of all servers
      name: bao                   # required
      namespace: vault            # default: the document's namespace
      port: 8200                  # default 8200: of the API
    caSecretRef:                  # in place of caFile
      name: bao-ca                # required: secrets/bao-ca
      key: ca.crt                 # default ca.crt: the file in it, PEM
    clientCertSecretRef:          # in place of clientCertFile and clientKeyFile
      name: bao-client            # required: secrets/bao-client, with tls.crt and tls.key
  backup:
    schedule: "@hourly"
    target:
      provider: azure
      bucket: backups             # also the container, where azure.container is not set
      azure:
        storageAccount: example   # required with azure
        container: bao            # default: the bucket's name
      credentialsSecretRef: {name: azure}  # secrets/azure/accountKey or connectionString; more: docs/how-to/azure.md
    auth:
      method: jwt
      role: backup                # required with jwt and kubernetes
      audience: openbao-internal  # default: spec.selfInit.oidc.audience, else the manager's own
      file: /run/secrets/bao-jwt  # with jwt: where the JWT is; with approle, a folder in place of secretRef
    retentionPolicy: {maxCount: 48, minKeep: 5}  # another name of retention
---
# --- 4. fields that only mean something on Kubernetes; `serve` accepts them --------------------------
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: in-kubernetes}
spec:
  restore:                        # the login of restore Jobs that name none; or jwtAuthRole: ROLE
    kubernetesAuth:               # with the method kubernetes
      role: bao-restore           # required
      mountPath: bao-backup       # default kubernetes
  connection:
    service: {name: bao}
  backup:
    schedule: "0 */4 * * *"
    image: ""                     # default: the manager's own
    jwtAuthRole: backup           # short for auth {method: jwt, role: backup}
    target:
      provider: gcs
      bucket: bao-backups
      gcs:
        project: example          # for the script of "policy". Identities: docs/how-to/gcs.md
        kmsKeyName: projects/example/locations/eu/keyRings/backups/cryptoKeys/bao  # default: the bucket's
      workloadIdentity:           # the cloud's identity for the run's pod
        serviceAccountAnnotations: {iam.gke.io/gcp-service-account: backup@example.iam.gserviceaccount.com}
        podLabels: {azure.workload.identity/use: "true"}
    jobTemplate:                  # additions to the Jobs of the runs
      resources: {limits: {memory: 256Mi}}
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{key: backup, operator: Exists}]
      affinity: {}
      labels: {team: platform}
      annotations: {example.com/why: backup}
      serviceAccountName: ""      # default: one is made
      priorityClassName: ""
      env: [{name: TZ, value: UTC}]
      volumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]  # as provider file needs one
      volumeMounts: [{name: backups, mountPath: /backups}]
---
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: on-eks}
spec:
  connection:
    service: {name: bao}
  backup:
    schedule: "0 */4 * * *"
    auth:                         # Vault has this method; jwt works with every server
      method: aws                 # with the same role of AWS
      role: backup
      region: eu-central-1        # default: the global token service, as Vault's own default
    target:
      bucket: bao-backups
      roleArn: arn:aws:iam::123456789012:role/bao-backup  # the runs assume this role; no keys are needed
      s3: {storageClass: STANDARD_IA, tags: {team: platform}}  # other names of storageClass and tags
