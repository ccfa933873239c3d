# Generated from the structs that parse the document, by `make manifests`: do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: openbaorestores.openbao.org
spec:
  group: openbao.org
  scope: Namespaced
  names:
    kind: OpenBaoRestore
    listKind: OpenBaoRestoreList
    plural: openbaorestores
    singular: openbaorestore
    shortNames:
      - obrestore
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .spec.cluster
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: Message
          type: string
          jsonPath: .status.message
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: The document of a restore.
          type: object
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              description: The specification of a restore. It cannot change after its creation.
              type: object
              required:
                - cluster
                - source
              x-kubernetes-validations:
                - rule: '!(has(self.jwtAuthRole) && self.jwtAuthRole != '''') || !has(self.auth)'
                  message: expected only one login, but auth is also set
                  fieldPath: .jwtAuthRole
                - rule: '!(has(self.tokenSecretRef) && has(self.tokenSecretRef.name) && self.tokenSecretRef.name
                    != '''') || !has(self.auth)'
                  message: expected only one login, but auth is also set
                  fieldPath: .tokenSecretRef
                - rule: '!self.overrideOperationLock || self.force'
                  message: 'expected only with force: true'
                  fieldPath: .overrideOperationLock
                - rule: '!(has(self.initialize) && self.initialize) || !(has(self.auth) || (has(self.jwtAuthRole)
                    && self.jwtAuthRole != '''') || (has(self.tokenSecretRef) && has(self.tokenSecretRef.name)
                    && self.tokenSecretRef.name != ''''))'
                  message: 'expected auth, jwtAuthRole and tokenSecretRef to be unset: an empty server
                    has no logins'
                  fieldPath: .initialize
                - rule: self == oldSelf
                  message: 'expected no change: a restore is made once, by a document of its own'
              properties:
                cluster:
                  type: string
                  minLength: 1
                  description: Name of the OpenBaoCluster to overwrite.
                  maxLength: 253
                  x-kubernetes-validations:
                    - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                      message: 'expected a Kubernetes name: lower-case letters, digits, - and .'
                source:
                  description: The backup to restore, by one of key, latest and before.
                  type: object
                  x-kubernetes-validations:
                    - rule: '[(has(self.key) && self.key != ''''), (has(self.latest) && self.latest),
                        has(self.before)].filter(each, each).size() == 1'
                      message: expected one of key, latest and before
                    - rule: '!((has(self.targetName) && self.targetName != '''') && has(self.target))'
                      message: expected either target or targetName
                      fieldPath: .targetName
                  properties:
                    target:
                      description: 'Where the backup is stored. Default: the cluster''s target.'
                      type: object
                      x-kubernetes-validations:
                        - rule: (has(self.path) && self.path != '') || self.provider in ['s3', 'S3', 'gcs',
                            'GCS', 'Gcs', 'azure', 'AZURE', 'Azure']
                          message: expected a folder, which provider file requires
                          fieldPath: .path
                        - rule: (has(self.bucket) && self.bucket != '') || !(self.provider in ['s3', 'S3',
                            'gcs', 'GCS', 'Gcs', 'azure', 'AZURE', 'Azure'])
                          message: expected a bucket name, but the field is missing
                          fieldPath: .bucket
                        - rule: '!(has(self.roleArn) && self.roleArn != '''') || self.provider in [''s3'',
                            ''S3'']'
                          message: expected only with provider s3
                          fieldPath: .roleArn
                        - rule: '!has(self.s3) || self.provider in [''s3'', ''S3'']'
                          message: expected only with provider s3
                          fieldPath: .s3
                        - rule: '!(self.provider in [''s3'', ''S3'']) || !(has(self.storageClass) && self.storageClass
                            in [''DEEP_ARCHIVE'', ''GLACIER''])'
                          message: 'expected a class with immediate access: receipts, verify and restore
                            need to read the objects'
                          fieldPath: .storageClass
                        - rule: '!has(self.gcs) || self.provider in [''gcs'', ''GCS'', ''Gcs'']'
                          message: expected only with provider gcs
                          fieldPath: .gcs
                        - rule: '!(has(self.tags) && self.tags.size() > 0) || !(self.provider in [''gcs'',
                            ''GCS'', ''Gcs''])'
                          message: 'expected no value with provider gcs: Google Cloud Storage has no object
                            tags; use metadata'
                          fieldPath: .tags
                        - rule: '!has(self.azure) || self.provider in [''azure'', ''AZURE'', ''Azure'']'
                          message: expected only with provider azure
                          fieldPath: .azure
                        - rule: '!(self.provider in [''azure'', ''AZURE'', ''Azure'']) || !(has(self.storageClass)
                            && self.storageClass in [''Archive'', ''archive''])'
                          message: 'expected a class with immediate access: receipts, verify and restore
                            need to read the objects'
                          fieldPath: .storageClass
                        - rule: '!(has(self.path) && self.path != '''') || self.provider in [''file'',
                            ''FILE'', ''File'']'
                          message: expected only with provider file
                          fieldPath: .path
                        - rule: '!(has(self.requireMount) && self.requireMount) || self.provider in [''file'',
                            ''FILE'', ''File'']'
                          message: expected only with provider file
                          fieldPath: .requireMount
                        - rule: '!(has(self.storageClass) && self.storageClass != '''') || !(self.provider
                            in [''file'', ''FILE'', ''File''])'
                          message: 'expected no value with provider file: folders do not support this
                            option'
                          fieldPath: .storageClass
                        - rule: '!(has(self.tags) && self.tags.size() > 0) || !(self.provider in [''file'',
                            ''FILE'', ''File''])'
                          message: 'expected no value with provider file: folders do not support this
                            option'
                          fieldPath: .tags
                        - rule: '!(has(self.metadata) && self.metadata.size() > 0) || !(self.provider
                            in [''file'', ''FILE'', ''File''])'
                          message: 'expected no value with provider file: folders do not support this
                            option'
                          fieldPath: .metadata
                        - rule: '!has(self.objectLock) || !(self.provider in [''file'', ''FILE'', ''File''])'
                          message: 'expected no value with provider file: files cannot be locked; use
                            snapshots of the volume'
                          fieldPath: .objectLock
                        - rule: '!(has(self.proxy) && self.proxy != '''') || !(self.provider in [''file'',
                            ''FILE'', ''File''])'
                          message: 'expected no value with provider file: folders are not accessed over
                            the network'
                          fieldPath: .proxy
                        - rule: '!(has(self.storageClass) && self.storageClass != '''') || !(has(self.s3)
                            && has(self.s3.storageClass) && self.s3.storageClass != '''')'
                          message: expected either storageClass or its alias s3.storageClass, not both
                          fieldPath: .storageClass
                        - rule: '!(has(self.tags) && self.tags.size() > 0) || !(has(self.s3) && has(self.s3.tags)
                            && self.s3.tags.size() > 0)'
                          message: expected either tags or its alias s3.tags, not both
                          fieldPath: .tags
                        - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9 +\-.:=_/]{1,128})$'')
                            && !key.matches(r''(?i)^aws:''))'
                          message: 'expected keys of 1 to 128 letters, digits, spaces and + - . : = _
                            /, without the prefix aws:'
                          fieldPath: .tags
                        - rule: '!has(self.tags) || self.tags.all(key, self.tags[key].matches(r''^(?:[A-Za-z0-9
                            +\-.:=_/]*)$''))'
                          message: 'expected values of letters, digits, spaces and + - . : = _ /'
                          fieldPath: .tags
                        - rule: '!has(self.metadata) || self.metadata.all(key, key.matches(r''^(?:[a-z][a-z0-9_]{0,127})$''))'
                          message: expected names that begin with a letter and contain only lower-case
                            letters, digits and _
                          fieldPath: .metadata
                        - rule: '!has(self.metadata) || self.metadata.all(key, self.metadata[key].matches(r''^(?:[!-~](?:[
                            -~]*[!-~])?)$''))'
                          message: expected non-empty ASCII values without leading or trailing spaces
                          fieldPath: .metadata
                        - rule: '!has(self.metadata) || self.metadata.map(key, key.size() + self.metadata[key].size()).sum()
                            <= 2048'
                          message: expected names and values to total at most 2048 bytes
                          fieldPath: .metadata
                      properties:
                        provider:
                          type: string
                          enum:
                            - s3
                            - gcs
                            - azure
                            - file
                            - S3
                            - GCS
                            - Gcs
                            - AZURE
                            - Azure
                            - FILE
                            - File
                          description: Storage provider.
                          default: s3
                        endpoint:
                          type: string
                          maxLength: 2048
                          description: 'URL of the storage service. Default: the provider''s endpoint.'
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP][sS]?://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?(?:/[^?#
                                ]*)?\??#?)$')
                              message: expected a URL like "https://s3.example.com", without user name,
                                query or fragment
                        bucket:
                          type: string
                          maxLength: 255
                          description: Name of the bucket, or of the container with azure. Required unless
                            the provider is file.
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[A-Za-z0-9][A-Za-z0-9._-]*)$')
                              message: 'expected a bucket name: letters, digits, ., _ and -'
                        path:
                          type: string
                          maxLength: 4096
                          description: 'Provider file only, which requires it: the folder of the backups.'
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                              message: expected an absolute path, without ".."
                        requireMount:
                          type: boolean
                          description: 'Provider file only: back up only while a disk is mounted at the
                            path.'
                        pathPrefix:
                          type: string
                          maxLength: 1024
                          description: Prefix of each key, before the namespace.
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:/*(?:[^/]+(?:/[^/]+)*)?/*)$') &&
                                !self.matches(r'(?:^|/)\.\.?(?:/|$)'))
                              message: expected a path with no empty, "." or ".." segment
                        credentialsSecretRef:
                          description: Secret with the storage credentials, such as accessKeyId and secretAccessKey.
                          type: object
                          x-kubernetes-map-type: atomic
                          properties:
                            name:
                              type: string
                              description: Name of the Secret. Empty means no Secret.
                              maxLength: 253
                              x-kubernetes-validations:
                                - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                                  message: 'expected a Kubernetes name: lower-case letters, digits, -
                                    and .'
                              default: ''
                        partSize:
                          x-kubernetes-int-or-string: true
                          anyOf:
                            - type: integer
                            - type: string
                          pattern: ^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$
                          minimum: 5242880
                          maximum: 5368709120
                          description: Size of each part of an upload.
                          default: 10485760
                        concurrency:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 10
                          description: Number of parts to upload in parallel.
                          default: 3
                        region:
                          type: string
                          maxLength: 64
                          description: 'S3 only: region of the bucket.'
                          default: us-east-1
                        roleArn:
                          type: string
                          maxLength: 2048
                          description: 'S3 only: role to assume with a web identity token.'
                        usePathStyle:
                          type: boolean
                          description: 'S3 only: use path-style URLs, with the bucket in the path.'
                          default: false
                        storageClass:
                          type: string
                          maxLength: 64
                          description: 'Storage class or access tier of the objects. Default: the bucket''s.'
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[A-Za-z][A-Za-z0-9_-]*)$')
                              message: expected a name such as "STANDARD_IA" or "Cool"
                        tags:
                          type: object
                          maxProperties: 10
                          additionalProperties:
                            type: string
                            maxLength: 256
                          description: Tags of the objects, for s3 and azure.
                        metadata:
                          type: object
                          maxProperties: 32
                          additionalProperties:
                            type: string
                            maxLength: 2048
                          description: Metadata of the objects, at most 2 KiB.
                        objectLock:
                          description: Lock each object. The bucket must allow object locks.
                          type: object
                          required:
                            - mode
                            - days
                          properties:
                            mode:
                              type: string
                              enum:
                                - GOVERNANCE
                                - COMPLIANCE
                                - governance
                                - Governance
                                - compliance
                                - Compliance
                              description: Lock mode. With COMPLIANCE, nobody can remove the lock early.
                            days:
                              type: integer
                              format: int32
                              minimum: 1
                              maximum: 36500
                              description: Days to lock each object, from the start of its upload.
                        encryption:
                          description: 'Encrypt backups before the upload, in the age format. If the primary
                            target does, the others must use its recipients. Default: none, and in a secondary
                            target the primary''s.'
                          type: object
                          required:
                            - recipients
                          x-kubernetes-validations:
                            - rule: self.recipients.size() > 0
                              message: expected at least one public key
                              fieldPath: .recipients
                          properties:
                            recipients:
                              type: array
                              maxItems: 16
                              items:
                                type: string
                                minLength: 1
                                description: An age or SSH public key.
                                maxLength: 2048
                                x-kubernetes-validations:
                                  - rule: 'self == '''' || self.matches(r''^(?:age1[a-z0-9]{58}|ssh-(?:ed25519|rsa)
                                      [A-Za-z0-9+/=]+(?: .*)?)$'')'
                                    message: expected a complete public key (age1..., ssh-ed25519 ...
                                      or ssh-rsa ...), never the private key
                              description: Public keys to encrypt to. Any one of their private keys decrypts
                                the backups. List at least two.
                        proxy:
                          type: string
                          maxLength: 2048
                          description: 'URL of the HTTP proxy. Default: the run''s HTTPS_PROXY and NO_PROXY.'
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP]://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?/?\??#?)$')
                              message: expected a URL like "http://proxy.example.com:3128", without user
                                name or path
                        maxBytesPerSecond:
                          x-kubernetes-int-or-string: true
                          anyOf:
                            - type: integer
                            - type: string
                          pattern: ^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$
                          minimum: 65536
                          maximum: 1099511627776
                          description: 'Average bandwidth limit of an upload. Default: no limit.'
                        connectTimeoutSeconds:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 300
                          description: 'Timeout for connecting to the store. Default: 5.'
                        requestTimeoutSeconds:
                          type: integer
                          format: int32
                          minimum: 5
                          maximum: 3600
                          description: 'Timeout for one request, including the upload of a part. Default:
                            60.'
                        maxRetries:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 20
                          description: 'Maximum number of retries of a failed request. Default: 5.'
                        retryTimeoutSeconds:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 3600
                          description: 'Maximum time to keep retrying a failed request. Default: 60.'
                        insecureSkipVerify:
                          type: boolean
                          description: Do not verify the store's certificate.
                        allowInsecure:
                          type: boolean
                          description: Allow an http endpoint that is not on this machine.
                        s3:
                          description: Provider s3 only.
                          type: object
                          x-kubernetes-validations:
                            - rule: '!(has(self.sse) && self.sse in [''SSE-C'', ''sse-c'', ''Sse-c''])'
                              message: 'expected AES256, aws:kms or aws:kms:dsse: SSE-C is not supported,
                                because every command that lists, verifies or restores would need the
                                key, and losing the key would lose the backups'
                              fieldPath: .sse
                            - rule: '!(has(self.kmsKeyId) && self.kmsKeyId != '''') || has(self.sse) &&
                                self.sse in [''aws:kms'', ''AWS:KMS'', ''Aws:kms'', ''aws:kms:dsse'',
                                ''AWS:KMS:DSSE'', ''Aws:kms:dsse'']'
                              message: expected aws:kms or aws:kms:dsse, because kmsKeyId is set
                              fieldPath: .sse
                            - rule: '!(has(self.storageClass) && self.storageClass in [''DEEP_ARCHIVE'',
                                ''GLACIER''])'
                              message: 'expected a class with immediate access: receipts, verify and restore
                                need to read the objects'
                              fieldPath: .storageClass
                            - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9
                                +\-.:=_/]{1,128})$'') && !key.matches(r''(?i)^aws:''))'
                              message: 'expected keys of 1 to 128 letters, digits, spaces and + - . :
                                = _ /, without the prefix aws:'
                              fieldPath: .tags
                            - rule: '!has(self.tags) || self.tags.all(key, self.tags[key].matches(r''^(?:[A-Za-z0-9
                                +\-.:=_/]*)$''))'
                              message: 'expected values of letters, digits, spaces and + - . : = _ /'
                              fieldPath: .tags
                            - rule: '!(has(self.stsEndpoint) && self.stsEndpoint != '''') || self.stsEndpoint.matches(r''^https://'')'
                              message: expected an https URL
                              fieldPath: .stsEndpoint
                          properties:
                            region:
                              type: string
                              maxLength: 64
                              description: 'Overrides the target''s region; empty means us-east-1. Default:
                                the target''s.'
                            usePathStyle:
                              type: boolean
                              description: 'Overrides the target''s usePathStyle. Default: the target''s.'
                            roleArn:
                              type: string
                              maxLength: 2048
                              description: 'Overrides the target''s roleArn; empty means no role. Default:
                                the target''s.'
                            sse:
                              type: string
                              enum:
                                - AES256
                                - aws:kms
                                - aws:kms:dsse
                                - SSE-C
                                - aes256
                                - Aes256
                                - AWS:KMS
                                - Aws:kms
                                - AWS:KMS:DSSE
                                - Aws:kms:dsse
                                - sse-c
                                - Sse-c
                              description: Server-side encryption of the objects.
                            kmsKeyId:
                              type: string
                              maxLength: 2048
                              description: The KMS key; only with sse aws:kms or aws:kms:dsse.
                            storageClass:
                              type: string
                              maxLength: 64
                              description: Alias of the target's storageClass.
                              x-kubernetes-validations:
                                - rule: self == '' || self.matches(r'^(?:[A-Za-z][A-Za-z0-9_-]*)$')
                                  message: expected a name such as "STANDARD_IA" or "Cool"
                            tags:
                              type: object
                              maxProperties: 10
                              additionalProperties:
                                type: string
                                maxLength: 256
                              description: Alias of the target's tags.
                            checksum:
                              type: string
                              enum:
                                - SHA256
                                - CRC64NVME
                                - sha256
                                - Sha256
                                - crc64nvme
                                - Crc64nvme
                              description: Checksum that the store verifies and keeps for each part, in
                                addition to the request signature.
                            stsEndpoint:
                              type: string
                              maxLength: 2048
                              description: 'HTTPS URL of STS. Default: the store''s own endpoint, or Amazon''s.'
                              x-kubernetes-validations:
                                - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP][sS]?://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?(?:/[^?#
                                    ]*)?\??#?)$')
                                  message: expected a URL like "https://s3.example.com", without user
                                    name, query or fragment
                            objectLock:
                              type: boolean
                              description: Set if the bucket's default retention locks objects, so that
                                refused deletes are expected.
                        gcs:
                          description: Provider gcs only.
                          type: object
                          properties:
                            project:
                              type: string
                              maxLength: 128
                              description: Project for the script that the policy command prints.
                            kmsKeyName:
                              type: string
                              maxLength: 2048
                              description: Cloud KMS key of the objects, projects/P/locations/L/keyRings/R/cryptoKeys/K.
                        azure:
                          description: Provider azure only.
                          type: object
                          required:
                            - storageAccount
                          x-kubernetes-validations:
                            - rule: '!(has(self.encryptionScope) && self.encryptionScope != '''')'
                              message: 'expected no value: uploads cannot specify a scope; set the container''s
                                default encryption scope instead'
                              fieldPath: .encryptionScope
                          properties:
                            storageAccount:
                              type: string
                              minLength: 1
                              maxLength: 64
                              description: Name of the storage account.
                            container:
                              type: string
                              maxLength: 255
                              description: 'Name of the container. Default: the value of bucket.'
                              x-kubernetes-validations:
                                - rule: self == '' || self.matches(r'^(?:[A-Za-z0-9][A-Za-z0-9._-]*)$')
                                  message: 'expected a bucket name: letters, digits, ., _ and -'
                            encryptionScope:
                              type: string
                              maxLength: 64
                              description: 'Not supported: set the container''s default encryption scope
                                instead.'
                        workloadIdentity:
                          description: Cloud identity for the run's pod.
                          type: object
                          properties:
                            serviceAccountAnnotations:
                              type: object
                              maxProperties: 64
                              additionalProperties:
                                type: string
                              description: Annotations for the run's ServiceAccount.
                            podLabels:
                              type: object
                              maxProperties: 64
                              additionalProperties:
                                type: string
                              description: Labels for the run's pod.
                    targetName:
                      type: string
                      description: Use only this target of the cluster, also for the safety backup.
                      maxLength: 20
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[a-z](?:[-a-z0-9]*[a-z0-9])?)$')
                          message: expected a short name of lower-case letters, digits and -, such as
                            "offsite"
                    key:
                      type: string
                      maxLength: 1024
                      description: Key of the backup's object.
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:[^/]+(?:/[^/]+)*)$') && !self.matches(r'(?:^|/)\.\.?(?:/|$)'))
                          message: expected a key like "prefix/namespace/cluster/name.snap", with no empty,
                            "." or ".." segment
                    latest:
                      type: boolean
                      description: Restore the cluster's newest good backup.
                    before:
                      type: string
                      anyOf:
                        - format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                      description: Restore the cluster's newest good backup up to this time.
                    expectedDigest:
                      type: string
                      maxLength: 71
                      description: The object must have this digest, sha256:HEX.
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:sha256:[a-f0-9]{64})$')
                          message: expected "sha256:" and 64 lower-case hex digits
                    expectedClusterID:
                      type: string
                      maxLength: 128
                      description: The backup must come from the cluster with this ID.
                    expectedVersion:
                      type: string
                      maxLength: 64
                      description: The backup must come from a server with this version.
                    expectedSize:
                      type: integer
                      format: int64
                      minimum: 1
                      maximum: 5497558138880
                      description: The object must have this size in bytes.
                    maxSnapshotSizeBytes:
                      x-kubernetes-preserve-unknown-fields: true
                      description: 'Field of a later version: accepted and ignored.'
                initialize:
                  type: boolean
                  description: Initialise empty servers and restore into them, without a login or a safety
                    backup. Fails if any server is already initialised.
                jwtAuthRole:
                  type: string
                  maxLength: 512
                  description: Shorthand for auth with method jwt and this role.
                tokenSecretRef:
                  description: Shorthand for auth with method token and this Secret (key token). jwtAuthRole
                    takes precedence.
                  type: object
                  x-kubernetes-map-type: atomic
                  properties:
                    name:
                      type: string
                      description: Name of the Secret. Empty means no Secret.
                      maxLength: 253
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                          message: 'expected a Kubernetes name: lower-case letters, digits, - and .'
                      default: ''
                auth:
                  description: 'How to log in. Default: the login in the cluster''s spec.restore.'
                  type: object
                  required:
                    - method
                  x-kubernetes-validations:
                    - rule: '!(has(self.role) && self.role != '''') || self.method in [''jwt'', ''JWT'',
                        ''Jwt'', ''kubernetes'', ''KUBERNETES'', ''Kubernetes'', ''cert'', ''CERT'', ''Cert'',
                        ''aws'', ''AWS'', ''Aws'', ''azure'', ''AZURE'', ''Azure'', ''gcp'', ''GCP'',
                        ''Gcp'']'
                      message: expected only with method jwt, kubernetes, cert, aws, azure or gcp
                      fieldPath: .role
                    - rule: '!(has(self.audience) && self.audience != '''') || self.method in [''jwt'',
                        ''JWT'', ''Jwt'', ''kubernetes'', ''KUBERNETES'', ''Kubernetes'', ''aws'', ''AWS'',
                        ''Aws'', ''azure'', ''AZURE'', ''Azure'']'
                      message: expected only with method jwt, kubernetes, aws or azure
                      fieldPath: .audience
                    - rule: '!(has(self.region) && self.region != '''') || self.method in [''aws'', ''AWS'',
                        ''Aws'']'
                      message: expected only with method aws
                      fieldPath: .region
                    - rule: (has(self.role) && self.role != '') || !(self.method in ['jwt', 'JWT', 'Jwt',
                        'kubernetes', 'KUBERNETES', 'Kubernetes', 'aws', 'AWS', 'Aws', 'azure', 'AZURE',
                        'Azure', 'gcp', 'GCP', 'Gcp'])
                      message: expected a role, which this method requires
                      fieldPath: .role
                    - rule: (has(self.audience) && self.audience != '') || !(self.method in ['azure',
                        'AZURE', 'Azure'])
                      message: expected the resource that is configured in the auth method
                      fieldPath: .audience
                    - rule: '!(has(self.secretRef) && has(self.secretRef.name) && self.secretRef.name
                        != '''') || self.method in [''token'', ''TOKEN'', ''Token'', ''approle'', ''APPROLE'',
                        ''Approle'', ''AppRole'', ''userpass'', ''USERPASS'', ''Userpass'', ''UserPass'',
                        ''ldap'', ''LDAP'', ''Ldap'', ''cert'', ''CERT'', ''Cert'']'
                      message: expected only with method token, approle, userpass, ldap or cert
                      fieldPath: .secretRef
                    - rule: '!(has(self.file) && self.file != '''') || !(self.method in [''aws'', ''AWS'',
                        ''Aws'', ''azure'', ''AZURE'', ''Azure'', ''gcp'', ''GCP'', ''Gcp''])'
                      message: expected no value with this method, which uses the cloud identity of the
                        run
                      fieldPath: .file
                    - rule: '!(self.method in [''token'', ''TOKEN'', ''Token'', ''approle'', ''APPROLE'',
                        ''Approle'', ''AppRole'', ''userpass'', ''USERPASS'', ''Userpass'', ''UserPass'',
                        ''ldap'', ''LDAP'', ''Ldap'', ''cert'', ''CERT'', ''Cert'']) || (has(self.secretRef)
                        && has(self.secretRef.name) && self.secretRef.name != '''') != (has(self.file)
                        && self.file != '''')'
                      message: expected either secretRef or file, for method token, approle, userpass,
                        ldap or cert
                  properties:
                    method:
                      type: string
                      enum:
                        - token
                        - jwt
                        - kubernetes
                        - approle
                        - userpass
                        - ldap
                        - cert
                        - aws
                        - azure
                        - gcp
                        - TOKEN
                        - Token
                        - JWT
                        - Jwt
                        - KUBERNETES
                        - Kubernetes
                        - APPROLE
                        - Approle
                        - AppRole
                        - USERPASS
                        - Userpass
                        - UserPass
                        - LDAP
                        - Ldap
                        - CERT
                        - Cert
                        - AWS
                        - Aws
                        - AZURE
                        - Azure
                        - GCP
                        - Gcp
                      description: Auth method to log in with.
                    mountPath:
                      type: string
                      maxLength: 512
                      description: 'Mount of the auth method, without auth/. Default: jwt-operator for
                        jwt, else the method''s name.'
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:[^/ ]+(?:/[^/ ]+)*/?)$') && !self.matches(r'^auth/'))
                          message: expected a mount such as "jwt" or "team/jwt", without the "auth/" prefix
                    role:
                      type: string
                      maxLength: 512
                      description: Role to log in as, for the methods jwt, kubernetes, cert, aws, azure
                        and gcp. Optional for cert.
                    audience:
                      type: string
                      maxLength: 512
                      description: 'Audience of the token, for the methods jwt, kubernetes, aws and azure.
                        For aws, the value of the X-Vault-AWS-IAM-Server-ID header, if the server requires
                        it. Default: for jwt and kubernetes, selfInit.oidc.audience.'
                    region:
                      type: string
                      maxLength: 64
                      description: 'Region of the STS endpoint that the server calls, for the method aws.
                        Default: the global endpoint.'
                    secretRef:
                      description: Secret with role_id and secret_id (approle), username and password
                        (userpass, ldap), tls.crt and tls.key (cert), or token (token).
                      type: object
                      x-kubernetes-map-type: atomic
                      properties:
                        name:
                          type: string
                          description: Name of the Secret. Empty means no Secret.
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                          default: ''
                    file:
                      type: string
                      maxLength: 4096
                      description: 'Outside Kubernetes: the file with the JWT or token, or a folder with
                        one file for each key of the Secret.'
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                          message: expected an absolute path, without ".."
                identitySecretRef:
                  description: Secret with the identities (private keys) that decrypt backups.
                  type: object
                  x-kubernetes-map-type: atomic
                  properties:
                    name:
                      type: string
                      description: Name of the Secret. Empty means no Secret.
                      maxLength: 253
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                          message: 'expected a Kubernetes name: lower-case letters, digits, - and .'
                      default: ''
                image:
                  type: string
                  maxLength: 1024
                  description: 'Container image for the run. Default: the manager''s image.'
                force:
                  type: boolean
                  description: Allow backups with different seal keys, and backups from a newer version.
                  default: false
                acceptOtherKeys:
                  type: boolean
                  description: Restore even if the cluster will need different unseal keys. Requires force.
                overrideOperationLock:
                  type: boolean
                  description: Take over the cluster's lock if another operation holds it. Requires force.
                  default: false
                safetyBackup:
                  type: boolean
                  description: 'Back up the current data first, if the cluster is healthy. Default: true.'
                activeDeadlineSeconds:
                  type: integer
                  format: int32
                  minimum: 10
                  maximum: 604800
                  description: 'Timeout for the restore. Default: 14400.'
                jobTemplate:
                  description: 'Settings for the restore''s Job, in place of the cluster''s. Default:
                    spec.backup.jobTemplate, without its serviceAccountName.'
                  type: object
                  properties:
                    resources:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      description: 'Resources of the container. Default: limits of 1 CPU and at least
                        512 MiB.'
                    nodeSelector:
                      type: object
                      maxProperties: 64
                      additionalProperties:
                        type: string
                      description: Node selector.
                    tolerations:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      description: Tolerations.
                    affinity:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      description: Affinity.
                    labels:
                      type: object
                      maxProperties: 64
                      additionalProperties:
                        type: string
                      description: Additional labels.
                    annotations:
                      type: object
                      maxProperties: 64
                      additionalProperties:
                        type: string
                      description: Additional annotations.
                    serviceAccountName:
                      type: string
                      description: 'ServiceAccount to use. Default: the manager creates one.'
                      maxLength: 253
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                          message: 'expected a Kubernetes name: lower-case letters, digits, - and .'
                    priorityClassName:
                      type: string
                      description: Priority class.
                      maxLength: 253
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                          message: 'expected a Kubernetes name: lower-case letters, digits, - and .'
                    env:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        required:
                          - name
                        properties:
                          name:
                            description: Name of the variable.
                            type: string
                            minLength: 1
                        x-kubernetes-preserve-unknown-fields: true
                      description: Additional environment variables, written as in a container's env.
                    volumes:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      description: Additional volumes of the pod, e.g. the backup volume for provider
                        file.
                    volumeMounts:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      description: Where the container mounts the volumes.
                clusterTemplate:
                  x-kubernetes-preserve-unknown-fields: true
                  description: Field of a later version. Restoring into a separate cluster is not supported.
                targetLifecycle:
                  x-kubernetes-preserve-unknown-fields: true
                  description: 'Field of a later version: accepted and ignored.'
                cleanupAfterSeconds:
                  x-kubernetes-preserve-unknown-fields: true
                  description: 'Field of a later version: accepted and ignored.'
                serviceAccountName:
                  x-kubernetes-preserve-unknown-fields: true
                  description: 'Field of a later version: accepted and ignored.'
            status:
              description: '`status` of a restore.'
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                phase:
                  type: string
                  enum:
                    - Pending
                    - Validating
                    - Running
                    - Completed
                    - Failed
                    - Unknown
                  description: Phase of the restore.
                  default: Pending
                startTime:
                  type: string
                  format: date-time
                  description: When the restore started.
                completionTime:
                  type: string
                  format: date-time
                  description: When the restore succeeded or failed.
                snapshotKey:
                  type: string
                  description: Key of the object that is restored.
                snapshotSize:
                  type: integer
                  format: int64
                  description: Size of the object in bytes.
                snapshotTarget:
                  type: string
                  description: Name of the target that supplied the backup, if the restore searched several.
                safetyBackupKey:
                  type: string
                  description: 'Key of the safety backup: restore it to undo this restore.'
                safetyBackupTarget:
                  type: string
                  description: Name of the cluster's target that has the safety backup.
                runUID:
                  type: string
                  description: UID of the only Job that may perform the restore.
                reason:
                  type: string
                  description: Machine-readable reason for the wait or the result.
                message:
                  type: string
                  description: What happened, and what to do next.
                conditions:
                  type: array
                  items:
                    description: A condition in the form of Kubernetes.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    required:
                      - type
                      - status
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                        enum:
                          - 'True'
                          - 'False'
                          - Unknown
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                        format: date-time
                        pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      observedGeneration:
                        type: integer
                        format: int64
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys:
                    - type
          required:
            - spec
