# Generated from the structs that parse the document, by `make manifests`: do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: openbaoclusters.openbao.org
spec:
  group: openbao.org
  scope: Namespaced
  names:
    kind: OpenBaoCluster
    listKind: OpenBaoClusterList
    plural: openbaoclusters
    singular: openbaocluster
    shortNames:
      - bao
      - baoc
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: Schedule
          type: string
          jsonPath: .spec.backup.schedule
        - name: Last Backup
          type: date
          jsonPath: .status.backup.lastBackupTime
        - name: Failures
          type: integer
          jsonPath: .status.backup.consecutiveFailures
        - name: Next
          type: string
          jsonPath: .status.backup.nextScheduledBackup
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Reason
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: Backup Ready
          type: string
          jsonPath: .status.backup.conditions[?(@.type=="BackupReady")].reason
          priority: 1
        - name: Last Key
          type: string
          jsonPath: .status.backup.lastBackupName
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: The document of a cluster.
          type: object
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              description: The specification of a cluster, as far as it concerns backups.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                backup:
                  description: Backup settings. Without them, nothing is backed up.
                  type: object
                  required:
                    - schedule
                    - target
                  x-kubernetes-validations:
                    - rule: '!has(self.retentionPolicy) || !has(self.retention)'
                      message: expected either retention or its alias retentionPolicy, not both
                      fieldPath: .retentionPolicy
                    - rule: '!(has(self.trustedKeys) && self.trustedKeys.size() > 0) || has(self.signing)'
                      message: 'expected signing to be set too: this cluster''s own backups are not trusted
                        unless they are signed'
                      fieldPath: .trustedKeys
                    - rule: '!has(self.prune) || has(self.retention) || has(self.retentionPolicy)'
                      message: 'expected retention to be set too: without rules, nothing is deleted'
                      fieldPath: .prune
                    - rule: '!(has(self.copy) && has(self.copy.target) && has(self.copy.target.pathPrefix)
                        && self.copy.target.pathPrefix != '''') || (has(self.copy) && has(self.copy.target.pathPrefix)
                        ? self.copy.target.pathPrefix : '''') == (has(self.target.pathPrefix) ? self.target.pathPrefix
                        : '''')'
                      message: 'expected target.pathPrefix to be empty or to match the primary target''s:
                        copies keep their keys'
                      fieldPath: .copy
                    - rule: '!has(self.copy) || !(((((has(self.copy) ? self.copy.target.provider.lowerAscii()
                        : '''') == self.target.provider.lowerAscii() && (has(self.copy) && has(self.copy.target.endpoint)
                        ? self.copy.target.endpoint : '''') == (has(self.target.endpoint) ? self.target.endpoint
                        : '''')) && (has(self.copy) && has(self.copy.target.bucket) ? self.copy.target.bucket
                        : '''') == (has(self.target.bucket) ? self.target.bucket : '''')) && (has(self.copy)
                        && has(self.copy.target.azure) ? self.copy.target.azure.storageAccount : '''')
                        == (has(self.target.azure) ? self.target.azure.storageAccount : '''')) && (has(self.copy)
                        && has(self.copy.target.path) ? self.copy.target.path : '''') == (has(self.target.path)
                        ? self.target.path : ''''))'
                      message: expected a different bucket or folder from the primary target's
                      fieldPath: .copy
                    - rule: '!(has(self.jwtAuthRole) && self.jwtAuthRole != '''') || !has(self.auth)'
                      message: expected only one login, but auth is also set
                      fieldPath: .jwtAuthRole
                    - rule: '!(has(self.tokenSecretRef) && has(self.tokenSecretRef.name) && self.tokenSecretRef.name
                        != '''') || !has(self.auth)'
                      message: expected only one login, but auth is also set
                      fieldPath: .tokenSecretRef
                    - rule: '!self.schedule.matches(r''^ *(CRON_)?TZ='') || !has(self.timeZone) || self.timeZone
                        == ''UTC'' || (has(self.timeZone) && self.schedule.contains(''TZ='' + self.timeZone
                        + '' ''))'
                      message: expected one time zone, but the schedule specifies a different one
                      fieldPath: .timeZone
                    - rule: has(self.target.encryption) || !(has(self.encryption) && has(self.encryption.recipients)
                        && self.encryption.recipients.size() > 0)
                      message: 'expected encryption inside the target, as target.encryption: beside it,
                        it encrypts nothing'
                      fieldPath: .encryption
                    - rule: has(self.target.encryption) || !(has(self.copy) && has(self.copy.encryption)
                        && has(self.copy.encryption.recipients) && self.copy.encryption.recipients.size()
                        > 0)
                      message: 'expected encryption inside the target, as target.encryption: beside it,
                        it encrypts nothing'
                      fieldPath: .copy
                    - rule: has(self.target.encryption) || !(has(self.secondaryTargets) && self.secondaryTargets.exists(each,
                        has(each.encryption) && has(each.encryption.recipients) && each.encryption.recipients.size()
                        > 0))
                      message: 'expected encryption inside the target, as target.encryption: beside it,
                        it encrypts nothing'
                      fieldPath: .secondaryTargets
                  properties:
                    schedule:
                      type: string
                      minLength: 1
                      description: A cron expression with five fields, a name such as @daily, or "@every
                        5m".
                      maxLength: 256
                      x-kubernetes-validations:
                        - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                            .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                          message: expected five fields (minute hour day-of-month month day-of-week),
                            @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                        - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                            ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                            +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                            +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                            +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                            +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                            +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                            *$'')'
                          message: expected five fields (minute 0-59, hour 0-23, day of month 1-31, month
                            1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly, @monthly,
                            @yearly, "@every 5m"
                    target:
                      description: Where backups are stored.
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
                    suspend:
                      type: boolean
                      description: While this is true, no backups are scheduled.
                    timeZone:
                      type: string
                      minLength: 1
                      description: 'IANA time zone of the schedule. Default: UTC.'
                      maxLength: 100
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:[A-Za-z0-9_+-]+(?:/[A-Za-z0-9_+-]+)*)$')
                          message: expected an IANA time zone, such as "UTC" or "Europe/Berlin"
                        - rule: self.matches(r'^(?:posix|right)/') || self in ['Africa/Abidjan', 'Africa/Accra',
                            'Africa/Addis_Ababa', 'Africa/Algiers', 'Africa/Asmara', 'Africa/Asmera',
                            'Africa/Bamako', 'Africa/Bangui', 'Africa/Banjul', 'Africa/Bissau', 'Africa/Blantyre',
                            'Africa/Brazzaville', 'Africa/Bujumbura', 'Africa/Cairo', 'Africa/Casablanca',
                            'Africa/Ceuta', 'Africa/Conakry', 'Africa/Dakar', 'Africa/Dar_es_Salaam',
                            'Africa/Djibouti', 'Africa/Douala', 'Africa/El_Aaiun', 'Africa/Freetown',
                            'Africa/Gaborone', 'Africa/Harare', 'Africa/Johannesburg', 'Africa/Juba',
                            'Africa/Kampala', 'Africa/Khartoum', 'Africa/Kigali', 'Africa/Kinshasa', 'Africa/Lagos',
                            'Africa/Libreville', 'Africa/Lome', 'Africa/Luanda', 'Africa/Lubumbashi',
                            'Africa/Lusaka', 'Africa/Malabo', 'Africa/Maputo', 'Africa/Maseru', 'Africa/Mbabane',
                            'Africa/Mogadishu', 'Africa/Monrovia', 'Africa/Nairobi', 'Africa/Ndjamena',
                            'Africa/Niamey', 'Africa/Nouakchott', 'Africa/Ouagadougou', 'Africa/Porto-Novo',
                            'Africa/Sao_Tome', 'Africa/Timbuktu', 'Africa/Tripoli', 'Africa/Tunis', 'Africa/Windhoek',
                            'America/Adak', 'America/Anchorage', 'America/Anguilla', 'America/Antigua',
                            'America/Araguaina', 'America/Argentina/Buenos_Aires', 'America/Argentina/Catamarca',
                            'America/Argentina/ComodRivadavia', 'America/Argentina/Cordoba', 'America/Argentina/Jujuy',
                            'America/Argentina/La_Rioja', 'America/Argentina/Mendoza', 'America/Argentina/Rio_Gallegos',
                            'America/Argentina/Salta', 'America/Argentina/San_Juan', 'America/Argentina/San_Luis',
                            'America/Argentina/Tucuman', 'America/Argentina/Ushuaia', 'America/Aruba',
                            'America/Asuncion', 'America/Atikokan', 'America/Atka', 'America/Bahia', 'America/Bahia_Banderas',
                            'America/Barbados', 'America/Belem', 'America/Belize', 'America/Blanc-Sablon',
                            'America/Boa_Vista', 'America/Bogota', 'America/Boise', 'America/Buenos_Aires',
                            'America/Cambridge_Bay', 'America/Campo_Grande', 'America/Cancun', 'America/Caracas',
                            'America/Catamarca', 'America/Cayenne', 'America/Cayman', 'America/Chicago',
                            'America/Chihuahua', 'America/Ciudad_Juarez', 'America/Coral_Harbour', 'America/Cordoba',
                            'America/Costa_Rica', 'America/Coyhaique', 'America/Creston', 'America/Cuiaba',
                            'America/Curacao', 'America/Danmarkshavn', 'America/Dawson', 'America/Dawson_Creek',
                            'America/Denver', 'America/Detroit', 'America/Dominica', 'America/Edmonton',
                            'America/Eirunepe', 'America/El_Salvador', 'America/Ensenada', 'America/Fort_Nelson',
                            'America/Fort_Wayne', 'America/Fortaleza', 'America/Glace_Bay', 'America/Godthab',
                            'America/Goose_Bay', 'America/Grand_Turk', 'America/Grenada', 'America/Guadeloupe',
                            'America/Guatemala', 'America/Guayaquil', 'America/Guyana', 'America/Halifax',
                            'America/Havana', 'America/Hermosillo', 'America/Indiana/Indianapolis', 'America/Indiana/Knox',
                            'America/Indiana/Marengo', 'America/Indiana/Petersburg', 'America/Indiana/Tell_City',
                            'America/Indiana/Vevay', 'America/Indiana/Vincennes', 'America/Indiana/Winamac',
                            'America/Indianapolis', 'America/Inuvik', 'America/Iqaluit', 'America/Jamaica',
                            'America/Jujuy', 'America/Juneau', 'America/Kentucky/Louisville', 'America/Kentucky/Monticello',
                            'America/Knox_IN', 'America/Kralendijk', 'America/La_Paz', 'America/Lima',
                            'America/Los_Angeles', 'America/Louisville', 'America/Lower_Princes', 'America/Maceio',
                            'America/Managua', 'America/Manaus', 'America/Marigot', 'America/Martinique',
                            'America/Matamoros', 'America/Mazatlan', 'America/Mendoza', 'America/Menominee',
                            'America/Merida', 'America/Metlakatla', 'America/Mexico_City', 'America/Miquelon',
                            'America/Moncton', 'America/Monterrey', 'America/Montevideo', 'America/Montreal',
                            'America/Montserrat', 'America/Nassau', 'America/New_York', 'America/Nipigon',
                            'America/Nome', 'America/Noronha', 'America/North_Dakota/Beulah', 'America/North_Dakota/Center',
                            'America/North_Dakota/New_Salem', 'America/Nuuk', 'America/Ojinaga', 'America/Panama',
                            'America/Pangnirtung', 'America/Paramaribo', 'America/Phoenix', 'America/Port-au-Prince',
                            'America/Port_of_Spain', 'America/Porto_Acre', 'America/Porto_Velho', 'America/Puerto_Rico',
                            'America/Punta_Arenas', 'America/Rainy_River', 'America/Rankin_Inlet', 'America/Recife',
                            'America/Regina', 'America/Resolute', 'America/Rio_Branco', 'America/Rosario',
                            'America/Santa_Isabel', 'America/Santarem', 'America/Santiago', 'America/Santo_Domingo',
                            'America/Sao_Paulo', 'America/Scoresbysund', 'America/Shiprock', 'America/Sitka',
                            'America/St_Barthelemy', 'America/St_Johns', 'America/St_Kitts', 'America/St_Lucia',
                            'America/St_Thomas', 'America/St_Vincent', 'America/Swift_Current', 'America/Tegucigalpa',
                            'America/Thule', 'America/Thunder_Bay', 'America/Tijuana', 'America/Toronto',
                            'America/Tortola', 'America/Vancouver', 'America/Virgin', 'America/Whitehorse',
                            'America/Winnipeg', 'America/Yakutat', 'America/Yellowknife', 'Antarctica/Casey',
                            'Antarctica/Davis', 'Antarctica/DumontDUrville', 'Antarctica/Macquarie', 'Antarctica/Mawson',
                            'Antarctica/McMurdo', 'Antarctica/Palmer', 'Antarctica/Rothera', 'Antarctica/South_Pole',
                            'Antarctica/Syowa', 'Antarctica/Troll', 'Antarctica/Vostok', 'Arctic/Longyearbyen',
                            'Asia/Aden', 'Asia/Almaty', 'Asia/Amman', 'Asia/Anadyr', 'Asia/Aqtau', 'Asia/Aqtobe',
                            'Asia/Ashgabat', 'Asia/Ashkhabad', 'Asia/Atyrau', 'Asia/Baghdad', 'Asia/Bahrain',
                            'Asia/Baku', 'Asia/Bangkok', 'Asia/Barnaul', 'Asia/Beirut', 'Asia/Bishkek',
                            'Asia/Brunei', 'Asia/Calcutta', 'Asia/Chita', 'Asia/Choibalsan', 'Asia/Chongqing',
                            'Asia/Chungking', 'Asia/Colombo', 'Asia/Dacca', 'Asia/Damascus', 'Asia/Dhaka',
                            'Asia/Dili', 'Asia/Dubai', 'Asia/Dushanbe', 'Asia/Famagusta', 'Asia/Gaza',
                            'Asia/Harbin', 'Asia/Hebron', 'Asia/Ho_Chi_Minh', 'Asia/Hong_Kong', 'Asia/Hovd',
                            'Asia/Irkutsk', 'Asia/Istanbul', 'Asia/Jakarta', 'Asia/Jayapura', 'Asia/Jerusalem',
                            'Asia/Kabul', 'Asia/Kamchatka', 'Asia/Karachi', 'Asia/Kashgar', 'Asia/Kathmandu',
                            'Asia/Katmandu', 'Asia/Khandyga', 'Asia/Kolkata', 'Asia/Krasnoyarsk', 'Asia/Kuala_Lumpur',
                            'Asia/Kuching', 'Asia/Kuwait', 'Asia/Macao', 'Asia/Macau', 'Asia/Magadan',
                            'Asia/Makassar', 'Asia/Manila', 'Asia/Muscat', 'Asia/Nicosia', 'Asia/Novokuznetsk',
                            'Asia/Novosibirsk', 'Asia/Omsk', 'Asia/Oral', 'Asia/Phnom_Penh', 'Asia/Pontianak',
                            'Asia/Pyongyang', 'Asia/Qatar', 'Asia/Qostanay', 'Asia/Qyzylorda', 'Asia/Rangoon',
                            'Asia/Riyadh', 'Asia/Saigon', 'Asia/Sakhalin', 'Asia/Samarkand', 'Asia/Seoul',
                            'Asia/Shanghai', 'Asia/Singapore', 'Asia/Srednekolymsk', 'Asia/Taipei', 'Asia/Tashkent',
                            'Asia/Tbilisi', 'Asia/Tehran', 'Asia/Tel_Aviv', 'Asia/Thimbu', 'Asia/Thimphu',
                            'Asia/Tokyo', 'Asia/Tomsk', 'Asia/Ujung_Pandang', 'Asia/Ulaanbaatar', 'Asia/Ulan_Bator',
                            'Asia/Urumqi', 'Asia/Ust-Nera', 'Asia/Vientiane', 'Asia/Vladivostok', 'Asia/Yakutsk',
                            'Asia/Yangon', 'Asia/Yekaterinburg', 'Asia/Yerevan', 'Atlantic/Azores', 'Atlantic/Bermuda',
                            'Atlantic/Canary', 'Atlantic/Cape_Verde', 'Atlantic/Faeroe', 'Atlantic/Faroe',
                            'Atlantic/Jan_Mayen', 'Atlantic/Madeira', 'Atlantic/Reykjavik', 'Atlantic/South_Georgia',
                            'Atlantic/St_Helena', 'Atlantic/Stanley', 'Australia/ACT', 'Australia/Adelaide',
                            'Australia/Brisbane', 'Australia/Broken_Hill', 'Australia/Canberra', 'Australia/Currie',
                            'Australia/Darwin', 'Australia/Eucla', 'Australia/Hobart', 'Australia/LHI',
                            'Australia/Lindeman', 'Australia/Lord_Howe', 'Australia/Melbourne', 'Australia/NSW',
                            'Australia/North', 'Australia/Perth', 'Australia/Queensland', 'Australia/South',
                            'Australia/Sydney', 'Australia/Tasmania', 'Australia/Victoria', 'Australia/West',
                            'Australia/Yancowinna', 'Brazil/Acre', 'Brazil/DeNoronha', 'Brazil/East',
                            'Brazil/West', 'CET', 'CST6CDT', 'Canada/Atlantic', 'Canada/Central', 'Canada/Eastern',
                            'Canada/Mountain', 'Canada/Newfoundland', 'Canada/Pacific', 'Canada/Saskatchewan',
                            'Canada/Yukon', 'Chile/Continental', 'Chile/EasterIsland', 'Cuba', 'EET',
                            'EST', 'EST5EDT', 'Egypt', 'Eire', 'Etc/GMT', 'Etc/GMT+0', 'Etc/GMT+1', 'Etc/GMT+10',
                            'Etc/GMT+11', 'Etc/GMT+12', 'Etc/GMT+2', 'Etc/GMT+3', 'Etc/GMT+4', 'Etc/GMT+5',
                            'Etc/GMT+6', 'Etc/GMT+7', 'Etc/GMT+8', 'Etc/GMT+9', 'Etc/GMT-0', 'Etc/GMT-1',
                            'Etc/GMT-10', 'Etc/GMT-11', 'Etc/GMT-12', 'Etc/GMT-13', 'Etc/GMT-14', 'Etc/GMT-2',
                            'Etc/GMT-3', 'Etc/GMT-4', 'Etc/GMT-5', 'Etc/GMT-6', 'Etc/GMT-7', 'Etc/GMT-8',
                            'Etc/GMT-9', 'Etc/GMT0', 'Etc/Greenwich', 'Etc/UCT', 'Etc/UTC', 'Etc/Universal',
                            'Etc/Zulu', 'Europe/Amsterdam', 'Europe/Andorra', 'Europe/Astrakhan', 'Europe/Athens',
                            'Europe/Belfast', 'Europe/Belgrade', 'Europe/Berlin', 'Europe/Bratislava',
                            'Europe/Brussels', 'Europe/Bucharest', 'Europe/Budapest', 'Europe/Busingen',
                            'Europe/Chisinau', 'Europe/Copenhagen', 'Europe/Dublin', 'Europe/Gibraltar',
                            'Europe/Guernsey', 'Europe/Helsinki', 'Europe/Isle_of_Man', 'Europe/Istanbul',
                            'Europe/Jersey', 'Europe/Kaliningrad', 'Europe/Kiev', 'Europe/Kirov', 'Europe/Kyiv',
                            'Europe/Lisbon', 'Europe/Ljubljana', 'Europe/London', 'Europe/Luxembourg',
                            'Europe/Madrid', 'Europe/Malta', 'Europe/Mariehamn', 'Europe/Minsk', 'Europe/Monaco',
                            'Europe/Moscow', 'Europe/Nicosia', 'Europe/Oslo', 'Europe/Paris', 'Europe/Podgorica',
                            'Europe/Prague', 'Europe/Riga', 'Europe/Rome', 'Europe/Samara', 'Europe/San_Marino',
                            'Europe/Sarajevo', 'Europe/Saratov', 'Europe/Simferopol', 'Europe/Skopje',
                            'Europe/Sofia', 'Europe/Stockholm', 'Europe/Tallinn', 'Europe/Tirane', 'Europe/Tiraspol',
                            'Europe/Ulyanovsk', 'Europe/Uzhgorod', 'Europe/Vaduz', 'Europe/Vatican', 'Europe/Vienna',
                            'Europe/Vilnius', 'Europe/Volgograd', 'Europe/Warsaw', 'Europe/Zagreb', 'Europe/Zaporozhye',
                            'Europe/Zurich', 'Factory', 'GB', 'GB-Eire', 'GMT', 'GMT+0', 'GMT-0', 'GMT0',
                            'Greenwich', 'HST', 'Hongkong', 'Iceland', 'Indian/Antananarivo', 'Indian/Chagos',
                            'Indian/Christmas', 'Indian/Cocos', 'Indian/Comoro', 'Indian/Kerguelen', 'Indian/Mahe',
                            'Indian/Maldives', 'Indian/Mauritius', 'Indian/Mayotte', 'Indian/Reunion',
                            'Iran', 'Israel', 'Jamaica', 'Japan', 'Kwajalein', 'Libya', 'MET', 'MST',
                            'MST7MDT', 'Mexico/BajaNorte', 'Mexico/BajaSur', 'Mexico/General', 'NZ', 'NZ-CHAT',
                            'Navajo', 'PRC', 'PST8PDT', 'Pacific/Apia', 'Pacific/Auckland', 'Pacific/Bougainville',
                            'Pacific/Chatham', 'Pacific/Chuuk', 'Pacific/Easter', 'Pacific/Efate', 'Pacific/Enderbury',
                            'Pacific/Fakaofo', 'Pacific/Fiji', 'Pacific/Funafuti', 'Pacific/Galapagos',
                            'Pacific/Gambier', 'Pacific/Guadalcanal', 'Pacific/Guam', 'Pacific/Honolulu',
                            'Pacific/Johnston', 'Pacific/Kanton', 'Pacific/Kiritimati', 'Pacific/Kosrae',
                            'Pacific/Kwajalein', 'Pacific/Majuro', 'Pacific/Marquesas', 'Pacific/Midway',
                            'Pacific/Nauru', 'Pacific/Niue', 'Pacific/Norfolk', 'Pacific/Noumea', 'Pacific/Pago_Pago',
                            'Pacific/Palau', 'Pacific/Pitcairn', 'Pacific/Pohnpei', 'Pacific/Ponape',
                            'Pacific/Port_Moresby', 'Pacific/Rarotonga', 'Pacific/Saipan', 'Pacific/Samoa',
                            'Pacific/Tahiti', 'Pacific/Tarawa', 'Pacific/Tongatapu', 'Pacific/Truk', 'Pacific/Wake',
                            'Pacific/Wallis', 'Pacific/Yap', 'Poland', 'Portugal', 'ROC', 'ROK', 'Singapore',
                            'Turkey', 'UCT', 'US/Alaska', 'US/Aleutian', 'US/Arizona', 'US/Central', 'US/East-Indiana',
                            'US/Eastern', 'US/Hawaii', 'US/Indiana-Starke', 'US/Michigan', 'US/Mountain',
                            'US/Pacific', 'US/Samoa', 'UTC', 'Universal', 'W-SU', 'WET', 'Zulu']
                          message: expected an IANA time zone, such as "UTC" or "Europe/Berlin"
                    jitterSeconds:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 86400
                      description: Maximum delay of a backup's start. The delay differs between clusters.
                    startingDeadlineSeconds:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 31622400
                      description: 'How late a missed backup may still start. Default: until the next
                        one is due.'
                    activeDeadlineSeconds:
                      type: integer
                      format: int32
                      minimum: 10
                      maximum: 604800
                      description: 'Timeout for one attempt. Default: 14400.'
                    verify:
                      type: string
                      enum:
                        - Head
                        - Full
                        - head
                        - HEAD
                        - full
                        - FULL
                      description: 'After the upload, Head compares the stored size, and Full reads the
                        backup back. Default: Head.'
                    retention:
                      description: 'How long backups are kept: once a rule is set, those that no rule
                        keeps are deleted. Default: forever.'
                      type: object
                      properties:
                        maxCount:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest N backups, if they are also within maxAge; 0 sets
                            no count. Above 200, 2% more may stay.
                        maxAge:
                          type: string
                          description: 'Delete backups older than this, e.g. 30d, unless minKeep or a
                            rule such as keepDaily keeps them. Default: no limit.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                        keepHourly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N hours that have one.
                        keepDaily:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N days that have one.
                        keepWeekly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N ISO weeks that have
                            one.
                        keepMonthly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N months that have one.
                        keepYearly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N years that have one.
                        minKeep:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: 'Minimum number of good backups to keep. The newest is never deleted.
                            Default: 1.'
                        preUpgrade:
                          description: 'How long pre-upgrade backups are kept. Default: forever.'
                          type: object
                          properties:
                            maxCount:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest N backups, if they are also within maxAge;
                                0 sets no count. Above 200, 2% more may stay.
                            maxAge:
                              type: string
                              description: 'Delete backups older than this, e.g. 30d, unless minKeep or
                                a rule such as keepDaily keeps them. Default: no limit.'
                              maxLength: 100
                              x-kubernetes-validations:
                                - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                    && !self.matches(r'^[^1-9]*$'))
                                  message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m,
                                    s, ms)
                            keepHourly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N hours that have
                                one.
                            keepDaily:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N days that have
                                one.
                            keepWeekly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N ISO weeks that
                                have one.
                            keepMonthly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N months that have
                                one.
                            keepYearly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N years that have
                                one.
                            minKeep:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: 'Minimum number of good backups to keep. The newest is never
                                deleted. Default: 1.'
                        countAdopted:
                          type: boolean
                          description: Also count backups that verify adopted. Otherwise, they are only
                            deleted by age.
                        evidenceDays:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 36600
                          description: 'Days to keep the evidence of a deleted backup, for the report
                            command. Default: 400.'
                        keepBefore:
                          type: string
                          anyOf:
                            - format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                          description: Keep every backup from before this time, whatever the rules say.
                    retentionPolicy:
                      description: Alias of retention.
                      type: object
                      properties:
                        maxCount:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest N backups, if they are also within maxAge; 0 sets
                            no count. Above 200, 2% more may stay.
                        maxAge:
                          type: string
                          description: 'Delete backups older than this, e.g. 30d, unless minKeep or a
                            rule such as keepDaily keeps them. Default: no limit.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                        keepHourly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N hours that have one.
                        keepDaily:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N days that have one.
                        keepWeekly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N ISO weeks that have
                            one.
                        keepMonthly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N months that have one.
                        keepYearly:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: Keep the newest backup of each of the last N years that have one.
                        minKeep:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 2147483647
                          description: 'Minimum number of good backups to keep. The newest is never deleted.
                            Default: 1.'
                        preUpgrade:
                          description: 'How long pre-upgrade backups are kept. Default: forever.'
                          type: object
                          properties:
                            maxCount:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest N backups, if they are also within maxAge;
                                0 sets no count. Above 200, 2% more may stay.
                            maxAge:
                              type: string
                              description: 'Delete backups older than this, e.g. 30d, unless minKeep or
                                a rule such as keepDaily keeps them. Default: no limit.'
                              maxLength: 100
                              x-kubernetes-validations:
                                - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                    && !self.matches(r'^[^1-9]*$'))
                                  message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m,
                                    s, ms)
                            keepHourly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N hours that have
                                one.
                            keepDaily:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N days that have
                                one.
                            keepWeekly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N ISO weeks that
                                have one.
                            keepMonthly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N months that have
                                one.
                            keepYearly:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: Keep the newest backup of each of the last N years that have
                                one.
                            minKeep:
                              type: integer
                              format: int32
                              minimum: 0
                              maximum: 2147483647
                              description: 'Minimum number of good backups to keep. The newest is never
                                deleted. Default: 1.'
                        countAdopted:
                          type: boolean
                          description: Also count backups that verify adopted. Otherwise, they are only
                            deleted by age.
                        evidenceDays:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 36600
                          description: 'Days to keep the evidence of a deleted backup, for the report
                            command. Default: 400.'
                        keepBefore:
                          type: string
                          anyOf:
                            - format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                          description: Keep every backup from before this time, whatever the rules say.
                    prune:
                      description: Apply retention in separate runs, with separate storage credentials.
                      type: object
                      required:
                        - schedule
                        - credentialsSecretRef
                      properties:
                        schedule:
                          type: string
                          minLength: 1
                          description: When to apply retention, in the same format as the backup schedule.
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                                .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                              message: expected five fields (minute hour day-of-month month day-of-week),
                                @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                            - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                *$'')'
                              message: expected five fields (minute 0-59, hour 0-23, day of month 1-31,
                                month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly,
                                @monthly, @yearly, "@every 5m"
                        credentialsSecretRef:
                          description: Secret with storage credentials that are allowed to delete.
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
                    copy:
                      description: Copy good backups to a secondary target.
                      type: object
                      required:
                        - schedule
                        - target
                      properties:
                        schedule:
                          type: string
                          minLength: 1
                          description: When to copy missing backups, in the same format as the backup
                            schedule.
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                                .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                              message: expected five fields (minute hour day-of-month month day-of-week),
                                @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                            - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                *$'')'
                              message: expected five fields (minute 0-59, hour 0-23, day of month 1-31,
                                month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly,
                                @monthly, @yearly, "@every 5m"
                        target:
                          description: The secondary target. Copies keep their keys, including the path
                            prefix.
                          type: object
                          x-kubernetes-validations:
                            - rule: (has(self.path) && self.path != '') || self.provider in ['s3', 'S3',
                                'gcs', 'GCS', 'Gcs', 'azure', 'AZURE', 'Azure']
                              message: expected a folder, which provider file requires
                              fieldPath: .path
                            - rule: (has(self.bucket) && self.bucket != '') || !(self.provider in ['s3',
                                'S3', 'gcs', 'GCS', 'Gcs', 'azure', 'AZURE', 'Azure'])
                              message: expected a bucket name, but the field is missing
                              fieldPath: .bucket
                            - rule: '!(has(self.roleArn) && self.roleArn != '''') || self.provider in
                                [''s3'', ''S3'']'
                              message: expected only with provider s3
                              fieldPath: .roleArn
                            - rule: '!has(self.s3) || self.provider in [''s3'', ''S3'']'
                              message: expected only with provider s3
                              fieldPath: .s3
                            - rule: '!(self.provider in [''s3'', ''S3'']) || !(has(self.storageClass)
                                && self.storageClass in [''DEEP_ARCHIVE'', ''GLACIER''])'
                              message: 'expected a class with immediate access: receipts, verify and restore
                                need to read the objects'
                              fieldPath: .storageClass
                            - rule: '!has(self.gcs) || self.provider in [''gcs'', ''GCS'', ''Gcs'']'
                              message: expected only with provider gcs
                              fieldPath: .gcs
                            - rule: '!(has(self.tags) && self.tags.size() > 0) || !(self.provider in [''gcs'',
                                ''GCS'', ''Gcs''])'
                              message: 'expected no value with provider gcs: Google Cloud Storage has
                                no object tags; use metadata'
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
                            - rule: '!(has(self.requireMount) && self.requireMount) || self.provider in
                                [''file'', ''FILE'', ''File'']'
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
                            - rule: '!has(self.objectLock) || !(self.provider in [''file'', ''FILE'',
                                ''File''])'
                              message: 'expected no value with provider file: files cannot be locked;
                                use snapshots of the volume'
                              fieldPath: .objectLock
                            - rule: '!(has(self.proxy) && self.proxy != '''') || !(self.provider in [''file'',
                                ''FILE'', ''File''])'
                              message: 'expected no value with provider file: folders are not accessed
                                over the network'
                              fieldPath: .proxy
                            - rule: '!(has(self.storageClass) && self.storageClass != '''') || !(has(self.s3)
                                && has(self.s3.storageClass) && self.s3.storageClass != '''')'
                              message: expected either storageClass or its alias s3.storageClass, not
                                both
                              fieldPath: .storageClass
                            - rule: '!(has(self.tags) && self.tags.size() > 0) || !(has(self.s3) && has(self.s3.tags)
                                && self.s3.tags.size() > 0)'
                              message: expected either tags or its alias s3.tags, not both
                              fieldPath: .tags
                            - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9
                                +\-.:=_/]{1,128})$'') && !key.matches(r''(?i)^aws:''))'
                              message: 'expected keys of 1 to 128 letters, digits, spaces and + - . :
                                = _ /, without the prefix aws:'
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
                                  message: expected a URL like "https://s3.example.com", without user
                                    name, query or fragment
                            bucket:
                              type: string
                              maxLength: 255
                              description: Name of the bucket, or of the container with azure. Required
                                unless the provider is file.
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
                              description: 'Provider file only: back up only while a disk is mounted at
                                the path.'
                            pathPrefix:
                              type: string
                              maxLength: 1024
                              description: Prefix of each key, before the namespace.
                              x-kubernetes-validations:
                                - rule: self == '' || (self.matches(r'^(?:/*(?:[^/]+(?:/[^/]+)*)?/*)$')
                                    && !self.matches(r'(?:^|/)\.\.?(?:/|$)'))
                                  message: expected a path with no empty, "." or ".." segment
                            credentialsSecretRef:
                              description: Secret with the storage credentials, such as accessKeyId and
                                secretAccessKey.
                              type: object
                              x-kubernetes-map-type: atomic
                              properties:
                                name:
                                  type: string
                                  description: Name of the Secret. Empty means no Secret.
                                  maxLength: 253
                                  x-kubernetes-validations:
                                    - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                                      message: 'expected a Kubernetes name: lower-case letters, digits,
                                        - and .'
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
                              description: 'Storage class or access tier of the objects. Default: the
                                bucket''s.'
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
                                  description: Lock mode. With COMPLIANCE, nobody can remove the lock
                                    early.
                                days:
                                  type: integer
                                  format: int32
                                  minimum: 1
                                  maximum: 36500
                                  description: Days to lock each object, from the start of its upload.
                            encryption:
                              description: 'Encrypt backups before the upload, in the age format. If the
                                primary target does, the others must use its recipients. Default: none,
                                and in a secondary target the primary''s.'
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
                                        message: expected a complete public key (age1..., ssh-ed25519
                                          ... or ssh-rsa ...), never the private key
                                  description: Public keys to encrypt to. Any one of their private keys
                                    decrypts the backups. List at least two.
                            proxy:
                              type: string
                              maxLength: 2048
                              description: 'URL of the HTTP proxy. Default: the run''s HTTPS_PROXY and
                                NO_PROXY.'
                              x-kubernetes-validations:
                                - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP]://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?/?\??#?)$')
                                  message: expected a URL like "http://proxy.example.com:3128", without
                                    user name or path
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
                                    because every command that lists, verifies or restores would need
                                    the key, and losing the key would lose the backups'
                                  fieldPath: .sse
                                - rule: '!(has(self.kmsKeyId) && self.kmsKeyId != '''') || has(self.sse)
                                    && self.sse in [''aws:kms'', ''AWS:KMS'', ''Aws:kms'', ''aws:kms:dsse'',
                                    ''AWS:KMS:DSSE'', ''Aws:kms:dsse'']'
                                  message: expected aws:kms or aws:kms:dsse, because kmsKeyId is set
                                  fieldPath: .sse
                                - rule: '!(has(self.storageClass) && self.storageClass in [''DEEP_ARCHIVE'',
                                    ''GLACIER''])'
                                  message: 'expected a class with immediate access: receipts, verify and
                                    restore need to read the objects'
                                  fieldPath: .storageClass
                                - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9
                                    +\-.:=_/]{1,128})$'') && !key.matches(r''(?i)^aws:''))'
                                  message: 'expected keys of 1 to 128 letters, digits, spaces and + -
                                    . : = _ /, without the prefix aws:'
                                  fieldPath: .tags
                                - rule: '!has(self.tags) || self.tags.all(key, self.tags[key].matches(r''^(?:[A-Za-z0-9
                                    +\-.:=_/]*)$''))'
                                  message: 'expected values of letters, digits, spaces and + - . : = _
                                    /'
                                  fieldPath: .tags
                                - rule: '!(has(self.stsEndpoint) && self.stsEndpoint != '''') || self.stsEndpoint.matches(r''^https://'')'
                                  message: expected an https URL
                                  fieldPath: .stsEndpoint
                              properties:
                                region:
                                  type: string
                                  maxLength: 64
                                  description: 'Overrides the target''s region; empty means us-east-1.
                                    Default: the target''s.'
                                usePathStyle:
                                  type: boolean
                                  description: 'Overrides the target''s usePathStyle. Default: the target''s.'
                                roleArn:
                                  type: string
                                  maxLength: 2048
                                  description: 'Overrides the target''s roleArn; empty means no role.
                                    Default: the target''s.'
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
                                  description: Checksum that the store verifies and keeps for each part,
                                    in addition to the request signature.
                                stsEndpoint:
                                  type: string
                                  maxLength: 2048
                                  description: 'HTTPS URL of STS. Default: the store''s own endpoint,
                                    or Amazon''s.'
                                  x-kubernetes-validations:
                                    - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP][sS]?://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?(?:/[^?#
                                        ]*)?\??#?)$')
                                      message: expected a URL like "https://s3.example.com", without user
                                        name, query or fragment
                                objectLock:
                                  type: boolean
                                  description: Set if the bucket's default retention locks objects, so
                                    that refused deletes are expected.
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
                                  message: 'expected no value: uploads cannot specify a scope; set the
                                    container''s default encryption scope instead'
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
                                  description: 'Not supported: set the container''s default encryption
                                    scope instead.'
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
                        maxAge:
                          type: string
                          description: 'Do not copy backups older than this, e.g. 2d. Default: copy all.
                            Set it if the secondary target deletes backups by its own policy, or they
                            are copied again.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                        encryption:
                          description: 'Has no effect here: use target.encryption.'
                          type: object
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            recipients:
                              description: Refused, unless the primary target encrypts.
                              type: array
                              nullable: true
                              items:
                                type: string
                    secondaryTargets:
                      type: array
                      maxItems: 4
                      items:
                        description: A target that gets a verified copy of each backup.
                        type: object
                        required:
                          - name
                          - target
                        x-kubernetes-validations:
                          - rule: '!has(self.prune) || has(self.retention)'
                            message: 'expected retention to be set too: without rules, nothing is deleted'
                            fieldPath: .prune
                        properties:
                          name:
                            type: string
                            minLength: 1
                            description: Name of the target, as used with --target-name.
                            maxLength: 20
                            x-kubernetes-validations:
                              - rule: self == '' || self.matches(r'^(?:[a-z](?:[-a-z0-9]*[a-z0-9])?)$')
                                message: expected a short name of lower-case letters, digits and -, such
                                  as "offsite"
                          target:
                            description: Where copies are stored. They keep their keys, including the
                              path prefix.
                            type: object
                            x-kubernetes-validations:
                              - rule: (has(self.path) && self.path != '') || self.provider in ['s3', 'S3',
                                  'gcs', 'GCS', 'Gcs', 'azure', 'AZURE', 'Azure']
                                message: expected a folder, which provider file requires
                                fieldPath: .path
                              - rule: (has(self.bucket) && self.bucket != '') || !(self.provider in ['s3',
                                  'S3', 'gcs', 'GCS', 'Gcs', 'azure', 'AZURE', 'Azure'])
                                message: expected a bucket name, but the field is missing
                                fieldPath: .bucket
                              - rule: '!(has(self.roleArn) && self.roleArn != '''') || self.provider in
                                  [''s3'', ''S3'']'
                                message: expected only with provider s3
                                fieldPath: .roleArn
                              - rule: '!has(self.s3) || self.provider in [''s3'', ''S3'']'
                                message: expected only with provider s3
                                fieldPath: .s3
                              - rule: '!(self.provider in [''s3'', ''S3'']) || !(has(self.storageClass)
                                  && self.storageClass in [''DEEP_ARCHIVE'', ''GLACIER''])'
                                message: 'expected a class with immediate access: receipts, verify and
                                  restore need to read the objects'
                                fieldPath: .storageClass
                              - rule: '!has(self.gcs) || self.provider in [''gcs'', ''GCS'', ''Gcs'']'
                                message: expected only with provider gcs
                                fieldPath: .gcs
                              - rule: '!(has(self.tags) && self.tags.size() > 0) || !(self.provider in
                                  [''gcs'', ''GCS'', ''Gcs''])'
                                message: 'expected no value with provider gcs: Google Cloud Storage has
                                  no object tags; use metadata'
                                fieldPath: .tags
                              - rule: '!has(self.azure) || self.provider in [''azure'', ''AZURE'', ''Azure'']'
                                message: expected only with provider azure
                                fieldPath: .azure
                              - rule: '!(self.provider in [''azure'', ''AZURE'', ''Azure'']) || !(has(self.storageClass)
                                  && self.storageClass in [''Archive'', ''archive''])'
                                message: 'expected a class with immediate access: receipts, verify and
                                  restore need to read the objects'
                                fieldPath: .storageClass
                              - rule: '!(has(self.path) && self.path != '''') || self.provider in [''file'',
                                  ''FILE'', ''File'']'
                                message: expected only with provider file
                                fieldPath: .path
                              - rule: '!(has(self.requireMount) && self.requireMount) || self.provider
                                  in [''file'', ''FILE'', ''File'']'
                                message: expected only with provider file
                                fieldPath: .requireMount
                              - rule: '!(has(self.storageClass) && self.storageClass != '''') || !(self.provider
                                  in [''file'', ''FILE'', ''File''])'
                                message: 'expected no value with provider file: folders do not support
                                  this option'
                                fieldPath: .storageClass
                              - rule: '!(has(self.tags) && self.tags.size() > 0) || !(self.provider in
                                  [''file'', ''FILE'', ''File''])'
                                message: 'expected no value with provider file: folders do not support
                                  this option'
                                fieldPath: .tags
                              - rule: '!(has(self.metadata) && self.metadata.size() > 0) || !(self.provider
                                  in [''file'', ''FILE'', ''File''])'
                                message: 'expected no value with provider file: folders do not support
                                  this option'
                                fieldPath: .metadata
                              - rule: '!has(self.objectLock) || !(self.provider in [''file'', ''FILE'',
                                  ''File''])'
                                message: 'expected no value with provider file: files cannot be locked;
                                  use snapshots of the volume'
                                fieldPath: .objectLock
                              - rule: '!(has(self.proxy) && self.proxy != '''') || !(self.provider in
                                  [''file'', ''FILE'', ''File''])'
                                message: 'expected no value with provider file: folders are not accessed
                                  over the network'
                                fieldPath: .proxy
                              - rule: '!(has(self.storageClass) && self.storageClass != '''') || !(has(self.s3)
                                  && has(self.s3.storageClass) && self.s3.storageClass != '''')'
                                message: expected either storageClass or its alias s3.storageClass, not
                                  both
                                fieldPath: .storageClass
                              - rule: '!(has(self.tags) && self.tags.size() > 0) || !(has(self.s3) &&
                                  has(self.s3.tags) && self.s3.tags.size() > 0)'
                                message: expected either tags or its alias s3.tags, not both
                                fieldPath: .tags
                              - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9
                                  +\-.:=_/]{1,128})$'') && !key.matches(r''(?i)^aws:''))'
                                message: 'expected keys of 1 to 128 letters, digits, spaces and + - .
                                  : = _ /, without the prefix aws:'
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
                                    message: expected a URL like "https://s3.example.com", without user
                                      name, query or fragment
                              bucket:
                                type: string
                                maxLength: 255
                                description: Name of the bucket, or of the container with azure. Required
                                  unless the provider is file.
                                x-kubernetes-validations:
                                  - rule: self == '' || self.matches(r'^(?:[A-Za-z0-9][A-Za-z0-9._-]*)$')
                                    message: 'expected a bucket name: letters, digits, ., _ and -'
                              path:
                                type: string
                                maxLength: 4096
                                description: 'Provider file only, which requires it: the folder of the
                                  backups.'
                                x-kubernetes-validations:
                                  - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                                    message: expected an absolute path, without ".."
                              requireMount:
                                type: boolean
                                description: 'Provider file only: back up only while a disk is mounted
                                  at the path.'
                              pathPrefix:
                                type: string
                                maxLength: 1024
                                description: Prefix of each key, before the namespace.
                                x-kubernetes-validations:
                                  - rule: self == '' || (self.matches(r'^(?:/*(?:[^/]+(?:/[^/]+)*)?/*)$')
                                      && !self.matches(r'(?:^|/)\.\.?(?:/|$)'))
                                    message: expected a path with no empty, "." or ".." segment
                              credentialsSecretRef:
                                description: Secret with the storage credentials, such as accessKeyId
                                  and secretAccessKey.
                                type: object
                                x-kubernetes-map-type: atomic
                                properties:
                                  name:
                                    type: string
                                    description: Name of the Secret. Empty means no Secret.
                                    maxLength: 253
                                    x-kubernetes-validations:
                                      - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                                        message: 'expected a Kubernetes name: lower-case letters, digits,
                                          - and .'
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
                                description: 'Storage class or access tier of the objects. Default: the
                                  bucket''s.'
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
                                    description: Lock mode. With COMPLIANCE, nobody can remove the lock
                                      early.
                                  days:
                                    type: integer
                                    format: int32
                                    minimum: 1
                                    maximum: 36500
                                    description: Days to lock each object, from the start of its upload.
                              encryption:
                                description: 'Encrypt backups before the upload, in the age format. If
                                  the primary target does, the others must use its recipients. Default:
                                  none, and in a secondary target the primary''s.'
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
                                          message: expected a complete public key (age1..., ssh-ed25519
                                            ... or ssh-rsa ...), never the private key
                                    description: Public keys to encrypt to. Any one of their private keys
                                      decrypts the backups. List at least two.
                              proxy:
                                type: string
                                maxLength: 2048
                                description: 'URL of the HTTP proxy. Default: the run''s HTTPS_PROXY and
                                  NO_PROXY.'
                                x-kubernetes-validations:
                                  - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP]://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?/?\??#?)$')
                                    message: expected a URL like "http://proxy.example.com:3128", without
                                      user name or path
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
                                description: 'Timeout for one request, including the upload of a part.
                                  Default: 60.'
                              maxRetries:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 20
                                description: 'Maximum number of retries of a failed request. Default:
                                  5.'
                              retryTimeoutSeconds:
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 3600
                                description: 'Maximum time to keep retrying a failed request. Default:
                                  60.'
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
                                      because every command that lists, verifies or restores would need
                                      the key, and losing the key would lose the backups'
                                    fieldPath: .sse
                                  - rule: '!(has(self.kmsKeyId) && self.kmsKeyId != '''') || has(self.sse)
                                      && self.sse in [''aws:kms'', ''AWS:KMS'', ''Aws:kms'', ''aws:kms:dsse'',
                                      ''AWS:KMS:DSSE'', ''Aws:kms:dsse'']'
                                    message: expected aws:kms or aws:kms:dsse, because kmsKeyId is set
                                    fieldPath: .sse
                                  - rule: '!(has(self.storageClass) && self.storageClass in [''DEEP_ARCHIVE'',
                                      ''GLACIER''])'
                                    message: 'expected a class with immediate access: receipts, verify
                                      and restore need to read the objects'
                                    fieldPath: .storageClass
                                  - rule: '!has(self.tags) || self.tags.all(key, key.matches(r''^(?:[A-Za-z0-9
                                      +\-.:=_/]{1,128})$'') && !key.matches(r''(?i)^aws:''))'
                                    message: 'expected keys of 1 to 128 letters, digits, spaces and +
                                      - . : = _ /, without the prefix aws:'
                                    fieldPath: .tags
                                  - rule: '!has(self.tags) || self.tags.all(key, self.tags[key].matches(r''^(?:[A-Za-z0-9
                                      +\-.:=_/]*)$''))'
                                    message: 'expected values of letters, digits, spaces and + - . : =
                                      _ /'
                                    fieldPath: .tags
                                  - rule: '!(has(self.stsEndpoint) && self.stsEndpoint != '''') || self.stsEndpoint.matches(r''^https://'')'
                                    message: expected an https URL
                                    fieldPath: .stsEndpoint
                                properties:
                                  region:
                                    type: string
                                    maxLength: 64
                                    description: 'Overrides the target''s region; empty means us-east-1.
                                      Default: the target''s.'
                                  usePathStyle:
                                    type: boolean
                                    description: 'Overrides the target''s usePathStyle. Default: the target''s.'
                                  roleArn:
                                    type: string
                                    maxLength: 2048
                                    description: 'Overrides the target''s roleArn; empty means no role.
                                      Default: the target''s.'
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
                                    description: Checksum that the store verifies and keeps for each part,
                                      in addition to the request signature.
                                  stsEndpoint:
                                    type: string
                                    maxLength: 2048
                                    description: 'HTTPS URL of STS. Default: the store''s own endpoint,
                                      or Amazon''s.'
                                    x-kubernetes-validations:
                                      - rule: self == '' || self.matches(r'^(?:[hH][tT][tT][pP][sS]?://(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])(?::0*[1-9][0-9]{0,4})?(?:/[^?#
                                          ]*)?\??#?)$')
                                        message: expected a URL like "https://s3.example.com", without
                                          user name, query or fragment
                                  objectLock:
                                    type: boolean
                                    description: Set if the bucket's default retention locks objects,
                                      so that refused deletes are expected.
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
                                    message: 'expected no value: uploads cannot specify a scope; set the
                                      container''s default encryption scope instead'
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
                                    description: 'Not supported: set the container''s default encryption
                                      scope instead.'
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
                          schedule:
                            type: string
                            description: 'When to copy missing backups. Default: after every backup.'
                            maxLength: 256
                            x-kubernetes-validations:
                              - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                                  .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                                message: expected five fields (minute hour day-of-month month day-of-week),
                                  @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                              - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                  ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                  +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                  +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                  +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                  +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                  +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                  *$'')'
                                message: expected five fields (minute 0-59, hour 0-23, day of month 1-31,
                                  month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily,
                                  @weekly, @monthly, @yearly, "@every 5m"
                          fallback:
                            type: boolean
                            description: Store the backup here when the primary target fails. This target
                              is then trusted like the primary.
                          retention:
                            description: 'How long this target keeps backups. Default: forever.'
                            type: object
                            properties:
                              maxCount:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest N backups, if they are also within maxAge;
                                  0 sets no count. Above 200, 2% more may stay.
                              maxAge:
                                type: string
                                description: 'Delete backups older than this, e.g. 30d, unless minKeep
                                  or a rule such as keepDaily keeps them. Default: no limit.'
                                maxLength: 100
                                x-kubernetes-validations:
                                  - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                      && !self.matches(r'^[^1-9]*$'))
                                    message: expected a duration like "90s", "1h30m" or "3d" (w, d, h,
                                      m, s, ms)
                              keepHourly:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest backup of each of the last N hours that have
                                  one.
                              keepDaily:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest backup of each of the last N days that have
                                  one.
                              keepWeekly:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest backup of each of the last N ISO weeks that
                                  have one.
                              keepMonthly:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest backup of each of the last N months that
                                  have one.
                              keepYearly:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: Keep the newest backup of each of the last N years that have
                                  one.
                              minKeep:
                                type: integer
                                format: int32
                                minimum: 0
                                maximum: 2147483647
                                description: 'Minimum number of good backups to keep. The newest is never
                                  deleted. Default: 1.'
                              preUpgrade:
                                description: 'How long pre-upgrade backups are kept. Default: forever.'
                                type: object
                                properties:
                                  maxCount:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest N backups, if they are also within maxAge;
                                      0 sets no count. Above 200, 2% more may stay.
                                  maxAge:
                                    type: string
                                    description: 'Delete backups older than this, e.g. 30d, unless minKeep
                                      or a rule such as keepDaily keeps them. Default: no limit.'
                                    maxLength: 100
                                    x-kubernetes-validations:
                                      - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                          && !self.matches(r'^[^1-9]*$'))
                                        message: expected a duration like "90s", "1h30m" or "3d" (w, d,
                                          h, m, s, ms)
                                  keepHourly:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest backup of each of the last N hours that
                                      have one.
                                  keepDaily:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest backup of each of the last N days that
                                      have one.
                                  keepWeekly:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest backup of each of the last N ISO weeks
                                      that have one.
                                  keepMonthly:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest backup of each of the last N months that
                                      have one.
                                  keepYearly:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: Keep the newest backup of each of the last N years that
                                      have one.
                                  minKeep:
                                    type: integer
                                    format: int32
                                    minimum: 0
                                    maximum: 2147483647
                                    description: 'Minimum number of good backups to keep. The newest is
                                      never deleted. Default: 1.'
                              countAdopted:
                                type: boolean
                                description: Also count backups that verify adopted. Otherwise, they are
                                  only deleted by age.
                              evidenceDays:
                                type: integer
                                format: int32
                                minimum: 1
                                maximum: 36600
                                description: 'Days to keep the evidence of a deleted backup, for the report
                                  command. Default: 400.'
                              keepBefore:
                                type: string
                                anyOf:
                                  - format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                                  - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                                description: Keep every backup from before this time, whatever the rules
                                  say.
                          prune:
                            description: Apply this target's retention in separate runs, with separate
                              storage credentials.
                            type: object
                            required:
                              - schedule
                              - credentialsSecretRef
                            properties:
                              schedule:
                                type: string
                                minLength: 1
                                description: When to apply retention, in the same format as the backup
                                  schedule.
                                maxLength: 256
                                x-kubernetes-validations:
                                  - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+
                                      +)?(?:@[A-Za-z]+(?: .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                                    message: expected five fields (minute hour day-of-month month day-of-week),
                                      @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                                  - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                      ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                      +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                      +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                      +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                      +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                      +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                      *$'')'
                                    message: expected five fields (minute 0-59, hour 0-23, day of month
                                      1-31, month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly,
                                      @daily, @weekly, @monthly, @yearly, "@every 5m"
                              credentialsSecretRef:
                                description: Secret with storage credentials that are allowed to delete.
                                type: object
                                x-kubernetes-map-type: atomic
                                properties:
                                  name:
                                    type: string
                                    description: Name of the Secret. Empty means no Secret.
                                    maxLength: 253
                                    x-kubernetes-validations:
                                      - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                                        message: 'expected a Kubernetes name: lower-case letters, digits,
                                          - and .'
                                    default: ''
                          encryption:
                            description: 'Has no effect here: use target.encryption.'
                            type: object
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              recipients:
                                description: Refused, unless the primary target encrypts.
                                type: array
                                nullable: true
                                items:
                                  type: string
                      description: Additional targets. Each gets a verified copy of every backup.
                    scrub:
                      description: Read stored backups back on a schedule, and verify them.
                      type: object
                      required:
                        - schedule
                      properties:
                        schedule:
                          type: string
                          minLength: 1
                          description: When to verify stored backups, in the same format as the backup
                            schedule.
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                                .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                              message: expected five fields (minute hour day-of-month month day-of-week),
                                @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                            - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                *$'')'
                              message: expected five fields (minute 0-59, hour 0-23, day of month 1-31,
                                month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly,
                                @monthly, @yearly, "@every 5m"
                        everyDays:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 3650
                          description: 'Verify each backup at least once in this many days. Default: 30.'
                        maxBytesPerRun:
                          x-kubernetes-int-or-string: true
                          anyOf:
                            - type: integer
                            - type: string
                          pattern: ^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$
                          minimum: 0
                          maximum: 1125899906842624
                          description: Read at most this many bytes in one run; 0 means no limit.
                    restoreTest:
                      description: Restore backups into an isolated server, as a drill.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                        - rule: '!has(self.server) || (has(self.schedule) && self.schedule != '''') ||
                            has(self.everySuccessfulBackups)'
                          message: expected a schedule, or everySuccessfulBackups
                          fieldPath: .schedule
                        - rule: '!(has(self.schedule) && self.schedule != '''') || !has(self.everySuccessfulBackups)'
                          message: expected either schedule or everySuccessfulBackups
                          fieldPath: .everySuccessfulBackups
                        - rule: has(self.unseal) || !(has(self.canaries) && self.canaries.size() > 0)
                          message: 'expected unseal to be set too: without keys, the server stays sealed'
                          fieldPath: .canaries
                      properties:
                        schedule:
                          type: string
                          description: When to run a drill, in the same format as the backup schedule.
                          maxLength: 256
                          x-kubernetes-validations:
                            - rule: 'self == '''' || self.matches(r''^(?: *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?:
                                .*)?|[^ @]+(?: +[^ ]+){4}) *)$'')'
                              message: expected five fields (minute hour day-of-month month day-of-week),
                                @hourly, @daily, @weekly, @monthly, @yearly, or "@every 5m"
                            - rule: '!self.matches(r''^[ -~]+$'') || self.matches(r''(?i)^ *(?:(?:CRON_)?TZ=[^
                                ]+ +)?(?:@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)|@every
                                +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+|(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*[1-5]?[0-9](?:-0*[1-5]?[0-9])?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:1?[0-9]|2[0-3])(?:-0*(?:1?[0-9]|2[0-3]))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|0*(?:[1-9]|[12][0-9]|3[01])(?:-0*(?:[1-9]|[12][0-9]|3[01]))?)(?:/0*[1-9][0-9]*)?|\?|LW?(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?)(?:,(?:(?:\*|(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)(?:-(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC))?)(?:/0*[1-9][0-9]*)?))*
                                +(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5])(?:,(?:(?:\*|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)(?:-(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT))?)(?:/0*[1-9][0-9]*)?|\?|0*[0-7]L|(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)#0*[1-5]))*)
                                *$'')'
                              message: expected five fields (minute 0-59, hour 0-23, day of month 1-31,
                                month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly,
                                @monthly, @yearly, "@every 5m"
                        everySuccessfulBackups:
                          type: integer
                          format: int32
                          minimum: 0
                          maximum: 10000
                          description: Run a drill after this many successful backups, instead of on a
                            schedule.
                        select:
                          type: string
                          enum:
                            - Latest
                            - Oldest
                            - Random
                            - latest
                            - LATEST
                            - oldest
                            - OLDEST
                            - random
                            - RANDOM
                          description: 'Which backup a manager''s drill restores. Default: Latest.'
                        server:
                          description: The server that loads backups. Without it, no drills run.
                          type: object
                          properties:
                            binary:
                              type: string
                              maxLength: 4096
                              description: 'Outside Kubernetes: path of the server binary. Default: bao
                                or vault on the PATH.'
                            image:
                              type: string
                              maxLength: 1024
                              description: 'On Kubernetes: an image with bao or vault on its PATH.'
                            seccompProfile:
                              type: string
                              minLength: 1
                              maxLength: 1024
                              description: 'On Kubernetes: a seccomp profile on the nodes that allows
                                creating namespaces. Default: bao-backup-drill.json.'
                            resources:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              description: 'On Kubernetes: resources of the server''s container. Default:
                                limits of 2 CPUs and 2 GiB.'
                        unseal:
                          description: The seal's keys. Without them, a drill checks less.
                          type: object
                          required:
                            - secretRef
                          properties:
                            secretRef:
                              description: Secret with unseal-keys (Shamir), static-key, transit-url and
                                transit-token, or kms-key.
                              type: object
                              x-kubernetes-map-type: atomic
                              properties:
                                name:
                                  type: string
                                  description: Name of the Secret. Empty means no Secret.
                                  maxLength: 253
                                  x-kubernetes-validations:
                                    - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                                      message: 'expected a Kubernetes name: lower-case letters, digits,
                                        - and .'
                                  default: ''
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
                                  message: 'expected a Kubernetes name: lower-case letters, digits, -
                                    and .'
                              default: ''
                        canaries:
                          type: array
                          maxItems: 64
                          items:
                            description: A secret that a restored server must return.
                            type: object
                            required:
                              - path
                            properties:
                              path:
                                type: string
                                minLength: 1
                                maxLength: 1024
                                description: Path of the secret, including its namespace and engine.
                              sha256:
                                type: string
                                description: SHA-256 of the secret's fields as JSON, as jq -cjS prints
                                  them.
                          description: Secrets that the server must return; requires unseal.
                        deadlineSeconds:
                          type: integer
                          format: int32
                          minimum: 60
                          maximum: 86400
                          description: 'Timeout for a manager''s drill. Default: 3600.'
                        validDays:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 3650
                          description: 'Days for which a successful drill remains valid. Default: 30.'
                    objectives:
                      description: When backups, scrubs and drills are overdue.
                      type: object
                      properties:
                        maxAge:
                          type: string
                          description: 'Maximum age of the last good backup, e.g. 26h. Default: by the
                            schedule.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                        maxVerifyAge:
                          type: string
                          description: 'Maximum time since a stored backup was last verified, e.g. 8d.
                            Default: by the schedule.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                        maxDrillAge:
                          type: string
                          description: 'Maximum time since the last successful drill, e.g. 35d. Default:
                            by the schedule.'
                          maxLength: 100
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:(?:\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h))*)$')
                                && !self.matches(r'^[^1-9]*$'))
                              message: expected a duration like "90s", "1h30m" or "3d" (w, d, h, m, s,
                                ms)
                    notify:
                      type: array
                      maxItems: 16
                      items:
                        type: string
                        minLength: 1
                        maxLength: 63
                      description: 'Names of the manager''s receivers to notify. Default: its default
                        receivers.'
                    inventoryDropPercent:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 100
                      description: 'Warn, and keep older backups, if a mount loses more than this percentage
                        of its entries. 100 disables the check. Default: 50.'
                    signing:
                      description: Sign each backup.
                      type: object
                      required:
                        - secretRef
                      properties:
                        secretRef:
                          description: Secret with an Ed25519 private key in PEM, as signing.key.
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
                    trustedKeys:
                      type: array
                      maxItems: 16
                      items:
                        description: A public key, and the period in which it may sign.
                        type: object
                        required:
                          - publicKey
                        x-kubernetes-validations:
                          - rule: self.publicKey.matches(r'^MCowBQYDK2VwAyEA[A-Za-z0-9+/]{43}=$')
                            message: expected the line MCowBQYDK2VwAyEA... that bao-backup key generate
                              prints
                            fieldPath: .publicKey
                        properties:
                          publicKey:
                            type: string
                            maxLength: 60
                            description: 'Ed25519 public key in base64: the text between the BEGIN and
                              END lines of its PEM file.'
                          notBefore:
                            type: string
                            anyOf:
                              - format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                            description: Trust the key only for backups from this time on.
                          notAfter:
                            type: string
                            anyOf:
                              - format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              - pattern: ^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2})-([0-9]{2})-([0-9]{2})Z$
                            description: Trust the key only for backups up to this time.
                      description: Trust only backups signed by one of these keys; requires signing.
                    auth:
                      description: How to log in.
                      type: object
                      required:
                        - method
                      x-kubernetes-validations:
                        - rule: '!(has(self.role) && self.role != '''') || self.method in [''jwt'', ''JWT'',
                            ''Jwt'', ''kubernetes'', ''KUBERNETES'', ''Kubernetes'', ''cert'', ''CERT'',
                            ''Cert'', ''aws'', ''AWS'', ''Aws'', ''azure'', ''AZURE'', ''Azure'', ''gcp'',
                            ''GCP'', ''Gcp'']'
                          message: expected only with method jwt, kubernetes, cert, aws, azure or gcp
                          fieldPath: .role
                        - rule: '!(has(self.audience) && self.audience != '''') || self.method in [''jwt'',
                            ''JWT'', ''Jwt'', ''kubernetes'', ''KUBERNETES'', ''Kubernetes'', ''aws'',
                            ''AWS'', ''Aws'', ''azure'', ''AZURE'', ''Azure'']'
                          message: expected only with method jwt, kubernetes, aws or azure
                          fieldPath: .audience
                        - rule: '!(has(self.region) && self.region != '''') || self.method in [''aws'',
                            ''AWS'', ''Aws'']'
                          message: expected only with method aws
                          fieldPath: .region
                        - rule: (has(self.role) && self.role != '') || !(self.method in ['jwt', 'JWT',
                            'Jwt', 'kubernetes', 'KUBERNETES', 'Kubernetes', 'aws', 'AWS', 'Aws', 'azure',
                            'AZURE', 'Azure', 'gcp', 'GCP', 'Gcp'])
                          message: expected a role, which this method requires
                          fieldPath: .role
                        - rule: (has(self.audience) && self.audience != '') || !(self.method in ['azure',
                            'AZURE', 'Azure'])
                          message: expected the resource that is configured in the auth method
                          fieldPath: .audience
                        - rule: '!(has(self.secretRef) && has(self.secretRef.name) && self.secretRef.name
                            != '''') || self.method in [''token'', ''TOKEN'', ''Token'', ''approle'',
                            ''APPROLE'', ''Approle'', ''AppRole'', ''userpass'', ''USERPASS'', ''Userpass'',
                            ''UserPass'', ''ldap'', ''LDAP'', ''Ldap'', ''cert'', ''CERT'', ''Cert'']'
                          message: expected only with method token, approle, userpass, ldap or cert
                          fieldPath: .secretRef
                        - rule: '!(has(self.file) && self.file != '''') || !(self.method in [''aws'',
                            ''AWS'', ''Aws'', ''azure'', ''AZURE'', ''Azure'', ''gcp'', ''GCP'', ''Gcp''])'
                          message: expected no value with this method, which uses the cloud identity of
                            the run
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
                          description: 'Mount of the auth method, without auth/. Default: jwt-operator
                            for jwt, else the method''s name.'
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:[^/ ]+(?:/[^/ ]+)*/?)$') && !self.matches(r'^auth/'))
                              message: expected a mount such as "jwt" or "team/jwt", without the "auth/"
                                prefix
                        role:
                          type: string
                          maxLength: 512
                          description: Role to log in as, for the methods jwt, kubernetes, cert, aws,
                            azure and gcp. Optional for cert.
                        audience:
                          type: string
                          maxLength: 512
                          description: 'Audience of the token, for the methods jwt, kubernetes, aws and
                            azure. For aws, the value of the X-Vault-AWS-IAM-Server-ID header, if the
                            server requires it. Default: for jwt and kubernetes, selfInit.oidc.audience.'
                        region:
                          type: string
                          maxLength: 64
                          description: 'Region of the STS endpoint that the server calls, for the method
                            aws. Default: the global endpoint.'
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
                                  message: 'expected a Kubernetes name: lower-case letters, digits, -
                                    and .'
                              default: ''
                        file:
                          type: string
                          maxLength: 4096
                          description: 'Outside Kubernetes: the file with the JWT or token, or a folder
                            with one file for each key of the Secret.'
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                              message: expected an absolute path, without ".."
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
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                          default: ''
                    jobTemplate:
                      description: Additional settings for the cluster's Jobs.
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
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                        priorityClassName:
                          type: string
                          description: Priority class.
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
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
                    checkOnCreate:
                      type: boolean
                      description: Check new and changed configurations. See the condition ConfigurationProven.
                    historyLimit:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 100
                      description: 'Number of finished runs to keep. Default: 3.'
                    image:
                      type: string
                      maxLength: 1024
                      description: 'Container image for runs. Default: the manager''s image.'
                    encryption:
                      description: 'Has no effect here: use target.encryption.'
                      type: object
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        recipients:
                          description: Refused, unless the primary target encrypts.
                          type: array
                          nullable: true
                          items:
                            type: string
                connection:
                  description: How to reach servers that no operator manages.
                  type: object
                  x-kubernetes-validations:
                    - rule: (has(self.addresses) && self.addresses.size() > 0) != has(self.service)
                      message: expected either addresses or service
                    - rule: '!(has(self.caFile) && self.caFile != '''') || !has(self.caSecretRef)'
                      message: expected either caSecretRef or caFile
                      fieldPath: .caFile
                    - rule: '!(has(self.clientCertFile) && self.clientCertFile != '''') || !has(self.clientCertSecretRef)
                        && (has(self.clientKeyFile) && self.clientKeyFile != '''')'
                      message: expected clientKeyFile to be set too, and clientCertSecretRef to be unset
                      fieldPath: .clientCertFile
                    - rule: '!(has(self.clientKeyFile) && self.clientKeyFile != '''') || (has(self.clientCertFile)
                        && self.clientCertFile != '''')'
                      message: expected clientCertFile to be set too
                      fieldPath: .clientKeyFile
                  properties:
                    addresses:
                      type: array
                      maxItems: 100
                      items:
                        type: string
                        minLength: 1
                        maxLength: 512
                        description: https://host:port
                        x-kubernetes-validations:
                          - rule: 'self == '''' || self.matches(r''^(?: *[hH][tT][tT][pP][sS]?://[^/?#@]+(/[-A-Za-z0-9._~%+:=/]*)?\??#?|unix:///.*[^/])$'')'
                            message: expected a URL like "https://host:8200" (without user name or query)
                              or "unix:///run/openbao.sock"
                      description: URLs of the servers or of a load balancer, with a path if a proxy needs
                        one. A host name stands for all addresses that it resolves to. Outside Kubernetes,
                        unix:///PATH selects a Unix socket.
                    service:
                      description: Service in front of the servers.
                      type: object
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          minLength: 1
                          description: Name of the Service.
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                        namespace:
                          type: string
                          description: 'Namespace of the Service. Default: the document''s namespace.'
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                        port:
                          type: integer
                          format: int32
                          minimum: 1
                          maximum: 65535
                          description: 'Port of the API. Default: 8200.'
                    serverName:
                      type: string
                      maxLength: 253
                      description: 'Name to verify the server certificates against. Default: the host
                        of the address.'
                      x-kubernetes-validations:
                        - rule: self == '' || self.matches(r'^(?:(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\]))$')
                          message: expected a host name, such as "bao.example.com"
                    caSecretRef:
                      description: 'Secret with the CA to trust. Default: the system''s CAs.'
                      type: object
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          minLength: 1
                          description: Name of the Secret.
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                        key:
                          type: string
                          minLength: 1
                          maxLength: 253
                          description: 'Key that holds the CA certificate, in PEM format. Default: ca.crt.'
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:[A-Za-z0-9._-]+)$') && !self.matches(r'^\.\.?$'))
                              message: 'expected a Secret key: letters, digits, ., _ and -'
                    caFile:
                      type: string
                      maxLength: 4096
                      description: 'Outside Kubernetes: the CA certificate file, instead of caSecretRef.'
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                          message: expected an absolute path, without ".."
                    clientCertSecretRef:
                      description: Secret with tls.crt and tls.key, for servers that require a client
                        certificate.
                      type: object
                      required:
                        - name
                      properties:
                        name:
                          type: string
                          minLength: 1
                          description: Name of the Secret.
                          maxLength: 253
                          x-kubernetes-validations:
                            - rule: self == '' || self.matches(r'^(?:[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*)$')
                              message: 'expected a Kubernetes name: lower-case letters, digits, - and
                                .'
                    clientCertFile:
                      type: string
                      maxLength: 4096
                      description: 'Outside Kubernetes: the client certificate file, in PEM format.'
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                          message: expected an absolute path, without ".."
                    clientKeyFile:
                      type: string
                      maxLength: 4096
                      description: 'Outside Kubernetes: the key of clientCertFile, in PEM format.'
                      x-kubernetes-validations:
                        - rule: self == '' || (self.matches(r'^(?:/.*)$') && !self.matches(r'(?:^|/)\.\.(?:/|$)'))
                          message: expected an absolute path, without ".."
                    allowInsecure:
                      type: boolean
                      description: Allow http addresses that are not on this machine.
                replicas:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 99
                  description: 'Number of servers in the cluster. Default: 3.'
                paused:
                  type: boolean
                  description: Pause all work for this cluster.
                profile:
                  type: string
                  description: 'Field of the OpenBao operator: accepted and ignored.'
                network:
                  description: Network settings of runs on Kubernetes.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    egressRules:
                      type: array
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      description: Egress rules for the NetworkPolicy of runs, if the installation allows
                        them.
                selfInit:
                  description: What the OpenBao operator sets up in a new cluster.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    oidc:
                      description: The JWT logins that the OpenBao operator has set up.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        enabled:
                          type: boolean
                          description: Log in with the OpenBao operator's JWT roles, unless another login
                            is set.
                        audience:
                          type: string
                          description: 'Audience of the JWT, unless auth names one. Default: the manager''s.'
                        issuer:
                          type: string
                          description: Issuer of the JWT, for the script that the policy command prints.
                restore:
                  description: Defaults for the restores of this cluster.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                    - rule: '!(has(self.jwtAuthRole) && self.jwtAuthRole != '''') || !has(self.kubernetesAuth)'
                      message: expected only one login, but kubernetesAuth is also set
                      fieldPath: .jwtAuthRole
                  properties:
                    jwtAuthRole:
                      type: string
                      description: JWT role for restores that name no login of their own.
                    kubernetesAuth:
                      description: Login with the method kubernetes, for restore Jobs that name none of
                        their own.
                      type: object
                      required:
                        - role
                      properties:
                        role:
                          type: string
                          minLength: 1
                          maxLength: 512
                          description: Role to log in as.
                        mountPath:
                          type: string
                          maxLength: 512
                          description: 'Mount of the auth method, without auth/. Default: kubernetes.'
                          x-kubernetes-validations:
                            - rule: self == '' || (self.matches(r'^(?:[^/ ]+(?:/[^/ ]+)*/?)$') && !self.matches(r'^auth/'))
                              message: expected a mount such as "jwt" or "team/jwt", without the "auth/"
                                prefix
                upgrade:
                  description: The OpenBao operator's settings for upgrades.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    preUpgradeSnapshot:
                      type: boolean
                      description: 'Field of the OpenBao operator: accepted and ignored.'
                    blueGreen:
                      description: The OpenBao operator's settings for blue-green upgrades.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        preUpgradeSnapshot:
                          type: boolean
                          description: 'Field of the OpenBao operator: accepted and ignored.'
                deletionPolicy:
                  type: string
                  description: 'Field of the OpenBao operator: accepted and ignored.'
                breakGlassAck:
                  type: string
                  description: The nonce of status.breakGlass, once an administrator has followed its
                    steps.
            status:
              description: The status that others write. Unknown content is ignored, so that it cannot
                stop backups.
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                phase:
                  type: string
                upgrade:
                  x-kubernetes-preserve-unknown-fields: true
                restore:
                  x-kubernetes-preserve-unknown-fields: true
                blueGreen:
                  x-kubernetes-preserve-unknown-fields: true
                breakGlass:
                  x-kubernetes-preserve-unknown-fields: true
                operationLock:
                  description: The lock of a cluster. It allows one Backup, Restore or Upgrade at a time.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    operation:
                      type: string
                      enum:
                        - Backup
                        - Restore
                        - Upgrade
                    holder:
                      type: string
                    message:
                      type: string
                    acquiredAt:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    renewedAt:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                backup:
                  description: '`status.backup`. Times, sizes and names come from results, never from
                    the time of observation.'
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  properties:
                    lastBackupTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When the last good backup finished.
                    lastAttemptTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When the last attempt started, whatever its outcome.
                    lastAttemptScheduledTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: The last scheduled time that was attempted or missed. It is not due
                        again.
                    lastBackupSize:
                      type: integer
                      format: int64
                      description: The size of the last good backup, in bytes.
                    lastBackupDuration:
                      type: string
                      description: How long the last successful backup took, e.g. "1m12s".
                    lastBackupName:
                      type: string
                      description: The object key of the last good backup.
                    lastBackupPlace:
                      type: string
                      description: A checksum of the store and prefix of the last good backup.
                    listing:
                      description: What a run last saw in the primary target, if the last good backup
                        was not there.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        place:
                          type: string
                        newest:
                          description: The backup that a restore of `latest` would choose.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            time:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            key:
                              type: string
                            size:
                              type: integer
                              format: int64
                            clusterId:
                              type: string
                        isEmpty:
                          type: boolean
                    nextScheduledBackup:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When the next backup is due. Absent while the schedule is inactive.
                    consecutiveFailures:
                      type: integer
                      format: int64
                      description: Backups that failed or were missed since the last success, not counting
                        retries.
                    successfulBackups:
                      type: integer
                      format: int64
                      description: How many backups have succeeded, including those since deleted.
                    lastFailureReason:
                      type: string
                      description: The reason of the last failure, e.g. StorageDenied. It remains after
                        a success.
                    lastFailureMessage:
                      type: string
                      description: The error message of the last failure.
                    lastFailureTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When a backup last failed or was recorded as missed.
                    lastSuccessfulBackup:
                      description: The last stored backup, from the result of its run.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        time:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        key:
                          type: string
                        size:
                          type: integer
                          format: int64
                        sha256:
                          type: string
                        duration:
                          type: string
                        raftIndex:
                          type: integer
                          format: int64
                        trigger:
                          type: string
                          enum:
                            - Scheduled
                            - Manual
                            - PreUpgrade
                            - PreRestore
                        folder:
                          type: string
                        place:
                          type: string
                        target:
                          type: string
                    latestSnapshot:
                      description: The last backup, as the OpenBao operator needs it for its restore tests.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        digest:
                          type: string
                        clusterID:
                          type: string
                        version:
                          type: string
                        size:
                          type: integer
                          format: int64
                    lastHandledManualTrigger:
                      type: string
                      description: The value of the last accepted request for a manual backup.
                    lastAppliedTrigger:
                      type: string
                      description: The last accepted request from a deployment tool. It does not run again.
                    acceptedTrigger:
                      type: string
                      description: Accepted requests for a manual backup that are not cleared yet, one
                        per line.
                    attempt:
                      description: 'The run for a slot: the current one, one that waits for a retry, or
                        the last one.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        name:
                          type: string
                        key:
                          type: string
                        slot:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        trigger:
                          type: string
                          enum:
                            - Scheduled
                            - Manual
                            - PreUpgrade
                            - PreRestore
                        number:
                          type: integer
                          format: int64
                        earlier:
                          type: string
                        target:
                          type: string
                        accepted:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        folder:
                          type: string
                        place:
                          type: string
                        counted:
                          type: boolean
                        retryAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        after:
                          type: string
                        primary:
                          description: Why an earlier attempt at the same slot failed.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            reason:
                              type: string
                            message:
                              type: string
                        settled:
                          type: boolean
                    deferred:
                      description: A failed attempt whose retry waits for the current manual backup to
                        finish.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        name:
                          type: string
                        key:
                          type: string
                        slot:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        trigger:
                          type: string
                          enum:
                            - Scheduled
                            - Manual
                            - PreUpgrade
                            - PreRestore
                        number:
                          type: integer
                          format: int64
                        earlier:
                          type: string
                        target:
                          type: string
                        accepted:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        folder:
                          type: string
                        place:
                          type: string
                        counted:
                          type: boolean
                        retryAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        after:
                          type: string
                        primary:
                          description: Why an earlier attempt at the same slot failed.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            reason:
                              type: string
                            message:
                              type: string
                        settled:
                          type: boolean
                    waiting:
                      description: A slot (or a manual request) that is due but cannot start yet, and
                        the reason.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        slot:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        trigger:
                          type: string
                          enum:
                            - Scheduled
                            - Manual
                            - PreUpgrade
                            - PreRestore
                        reason:
                          type: string
                        message:
                          type: string
                    schedule:
                      description: The schedule that determines slots, and its start. A changed schedule
                        creates no slots in the past.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        expression:
                          type: string
                        timeZone:
                          type: string
                        since:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    repeatedSlots:
                      description: 'Slots that were attempted while the clock was ahead, and come again:
                        their runs'' names are taken.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        until:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        number:
                          type: integer
                          format: int64
                    check:
                      description: 'The check of the configuration: the current one, or the last one.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        name:
                          type: string
                        digits:
                          type: string
                        accepted:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        settled:
                          type: boolean
                        target:
                          type: string
                        lastBackupCount:
                          type: integer
                          format: int64
                    scrub:
                      description: The scheduled verification of stored backups.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        active:
                          description: The run of scheduled work that is under way.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            startedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        last:
                          description: The last run of scheduled work that ended.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            finishedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            outcome:
                              type: string
                            reason:
                              type: string
                            message:
                              type: string
                            key:
                              type: string
                            digest:
                              type: string
                        lastSuccessTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastVerifiedTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastScheduledAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastBackupCount:
                          type: integer
                          format: int64
                        repeatDue:
                          type: boolean
                        schedule:
                          description: The schedule that determines slots, and its start. A changed schedule
                            creates no slots in the past.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            expression:
                              type: string
                            timeZone:
                              type: string
                            since:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    restoreTest:
                      description: The scheduled restore drills.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        active:
                          description: The run of scheduled work that is under way.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            startedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        last:
                          description: The last run of scheduled work that ended.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            finishedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            outcome:
                              type: string
                            reason:
                              type: string
                            message:
                              type: string
                            key:
                              type: string
                            digest:
                              type: string
                        lastSuccessTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastVerifiedTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastScheduledAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastBackupCount:
                          type: integer
                          format: int64
                        repeatDue:
                          type: boolean
                        schedule:
                          description: The schedule that determines slots, and its start. A changed schedule
                            creates no slots in the past.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            expression:
                              type: string
                            timeZone:
                              type: string
                            since:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    prune:
                      description: The separate runs that apply retention.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        active:
                          description: The run of scheduled work that is under way.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            startedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        last:
                          description: The last run of scheduled work that ended.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            finishedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            outcome:
                              type: string
                            reason:
                              type: string
                            message:
                              type: string
                            key:
                              type: string
                            digest:
                              type: string
                        lastSuccessTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastVerifiedTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastScheduledAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastBackupCount:
                          type: integer
                          format: int64
                        repeatDue:
                          type: boolean
                        schedule:
                          description: The schedule that determines slots, and its start. A changed schedule
                            creates no slots in the past.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            expression:
                              type: string
                            timeZone:
                              type: string
                            since:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    copy:
                      description: The runs of `spec.backup.copy`.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        active:
                          description: The run of scheduled work that is under way.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            startedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        last:
                          description: The last run of scheduled work that ended.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                            finishedAt:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                            outcome:
                              type: string
                            reason:
                              type: string
                            message:
                              type: string
                            key:
                              type: string
                            digest:
                              type: string
                        lastSuccessTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastVerifiedTime:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastScheduledAt:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        lastBackupCount:
                          type: integer
                          format: int64
                        repeatDue:
                          type: boolean
                        schedule:
                          description: The schedule that determines slots, and its start. A changed schedule
                            creates no slots in the past.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            expression:
                              type: string
                            timeZone:
                              type: string
                            since:
                              type: string
                              format: date-time
                              pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                    secondaryTargets:
                      type: array
                      items:
                        description: The scheduled work on one of `secondaryTargets`.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          name:
                            type: string
                          copy:
                            description: The status of one kind of scheduled work, in the form of the
                              OpenBao operator's `restoreTest`.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              active:
                                description: The run of scheduled work that is under way.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  startedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              last:
                                description: The last run of scheduled work that ended.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  finishedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                                  outcome:
                                    type: string
                                  reason:
                                    type: string
                                  message:
                                    type: string
                                  key:
                                    type: string
                                  digest:
                                    type: string
                              lastSuccessTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastVerifiedTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastScheduledAt:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastBackupCount:
                                type: integer
                                format: int64
                              repeatDue:
                                type: boolean
                              schedule:
                                description: The schedule that determines slots, and its start. A changed
                                  schedule creates no slots in the past.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  expression:
                                    type: string
                                  timeZone:
                                    type: string
                                  since:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          scrub:
                            description: The status of one kind of scheduled work, in the form of the
                              OpenBao operator's `restoreTest`.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              active:
                                description: The run of scheduled work that is under way.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  startedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              last:
                                description: The last run of scheduled work that ended.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  finishedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                                  outcome:
                                    type: string
                                  reason:
                                    type: string
                                  message:
                                    type: string
                                  key:
                                    type: string
                                  digest:
                                    type: string
                              lastSuccessTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastVerifiedTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastScheduledAt:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastBackupCount:
                                type: integer
                                format: int64
                              repeatDue:
                                type: boolean
                              schedule:
                                description: The schedule that determines slots, and its start. A changed
                                  schedule creates no slots in the past.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  expression:
                                    type: string
                                  timeZone:
                                    type: string
                                  since:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          prune:
                            description: The status of one kind of scheduled work, in the form of the
                              OpenBao operator's `restoreTest`.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            properties:
                              active:
                                description: The run of scheduled work that is under way.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  startedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              last:
                                description: The last run of scheduled work that ended.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                  finishedAt:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                                  outcome:
                                    type: string
                                  reason:
                                    type: string
                                  message:
                                    type: string
                                  key:
                                    type: string
                                  digest:
                                    type: string
                              lastSuccessTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastVerifiedTime:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastScheduledAt:
                                type: string
                                format: date-time
                                pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                              lastBackupCount:
                                type: integer
                                format: int64
                              repeatDue:
                                type: boolean
                              schedule:
                                description: The schedule that determines slots, and its start. A changed
                                  schedule creates no slots in the past.
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  expression:
                                    type: string
                                  timeZone:
                                    type: string
                                  since:
                                    type: string
                                    format: date-time
                                    pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: The copies, scrubs and prunes of each secondary target.
                    lastPrimaryBackup:
                      description: The last backup in the primary target, while newer ones are in a fallback
                        target.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        time:
                          type: string
                          format: date-time
                          pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                        key:
                          type: string
                        size:
                          type: integer
                          format: int64
                        sha256:
                          type: string
                        duration:
                          type: string
                        raftIndex:
                          type: integer
                          format: int64
                        trigger:
                          type: string
                          enum:
                            - Scheduled
                            - Manual
                            - PreUpgrade
                            - PreRestore
                        folder:
                          type: string
                        place:
                          type: string
                        target:
                          type: string
                    lastVerifiedTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When a stored backup was last verified in full.
                    lastDrillTime:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When a restore drill last passed.
                    lastBackupLocation:
                      type: string
                      description: The store that received the last backup to the primary target.
                    storedBackups:
                      type: integer
                      format: int64
                      description: How many backups of this cluster the primary target held at its last
                        backup.
                    holdings:
                      type: array
                      items:
                        description: What is remembered of one target.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          target:
                            type: string
                          folder:
                            type: string
                          newest:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          lostAt:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: The targets that are known to hold backups, for detecting their loss.
                    firstSeen:
                      type: string
                      format: date-time
                      pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                      description: When a manager first saw `spec.backup`. Deadlines for a first success
                        start here.
                    expiries:
                      type: array
                      items:
                        description: The end of one credential.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          subject:
                            type: string
                          time:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          issued:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          renewed:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          rotated:
                            type: boolean
                          seen:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          created:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          agent:
                            type: boolean
                          replaced:
                            type: boolean
                      description: When the credentials that successful runs used expire.
                    history:
                      type: string
                      description: 'The outcomes of recent backups, oldest first: UNIX_TIME:STATE:COUNT:BYTES:MILLIS.'
                    lastRecoveryDuration:
                      type: string
                      description: The recovery time of the last scheduled drill that passed, e.g. "15.2s".
                    runWarnings:
                      type: array
                      items:
                        description: What the last run of one kind of work warned of.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          work:
                            type: string
                          time:
                            type: string
                            format: date-time
                            pattern: ([Zz]|[+-][0-9]{2}:[0-9]{2})$
                          warnings:
                            type: array
                            items:
                              type: string
                      description: The warnings of the last run of each kind.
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
                      description: The conditions of the cluster's backups, such as BackupReady.
                    observedGeneration:
                      type: integer
                      format: int64
                      description: The `metadata.generation` that the manager last processed.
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
                  description: The conditions of the cluster's backups, such as BackupReady.
