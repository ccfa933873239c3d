"""The error hierarchy. Each type carries its exit code, a machine-readable reason and a hint.

    BaoBackupError
    ├── ConfigurationError 1        InvalidConfiguration
    │   ├── DocumentError             InvalidDocument: every invalid field, with its path
    │   ├── AnotherManagerError       AnotherManager: the state directory is in use
    │   ├── NotificationError         NotificationFailed: a receiver did not accept a message
    │   ├── NotASnapshotError         NotASnapshot: of another program, or of an unknown format
    │   │   └── SnapshotPackedError     SnapshotPacked: compressed, encrypted or encoded again
    │   ├── ExtraMissingError         ExtraMissing: a library that only some commands need
    │   ├── DrillServerMissingError   DrillServerMissing: no program here can load the backup
    │   ├── NotIsolatedError          NotIsolated: a drill's server might reach something
    │   ├── DrillInconclusiveError    DrillInconclusive: a drill could not evaluate the backup
    │   ├── MountsNotServedError      MountsNotServed: a drill's server lacks some mounts
    │   ├── CanaryError               CanaryDiffers: a secret is not as the drill expects it
    │   ├── IdentityError             IdentityMissing: no identity decrypts the backup
    │   ├── KeysUnusableError         KeysUnusable: no keys, too few, or for another seal
    │   ├── SealUnsupportedError      SealUnsupported: only a server can open this seal
    │   ├── KeyServiceError           KeyServiceFailed: transit or a KMS does not decrypt
    │   ├── SecretNotInBackupError    SecretNotInBackup
    │   ├── SecretNotWrittenError     SecretNotWritten: the running server did not accept it
    │   └── KubernetesError           KubernetesFailed: the API server is unavailable
    │       ├── KubernetesUnreachableError  KubernetesUnreachable: no connection, or a timeout
    │       ├── KubernetesDeniedError       KubernetesDenied: no account, or no permission
    │       │   └── KubernetesTerminatingError  NamespaceTerminating: the namespace is being deleted
    │       ├── KubernetesRefusedError      KubernetesRefused: it does not accept the object
    │       ├── KubernetesConflictError     KubernetesConflict: exists already, or was changed
    │       └── KubernetesMissingError      KubernetesMissing: there is no such object
    ├── LoginError 2                LoginFailed
    │   ├── UnknownTokenError         TokenUnknown: expired, revoked, used up, mistyped
    │   └── ServerClockError          ServerClockSkewed: this machine's clock, or the server's
    ├── LeaderError 3               NoLeader
    │   ├── ServerAddressError        WrongAddress: waiting does not help, another address does
    │   └── ServerUntrustedError      ServerUntrusted: its certificate does not verify
    ├── SnapshotError 4             SnapshotFailed
    │   ├── SnapshotDeniedError       SnapshotDenied
    │   ├── SnapshotCutOffError       SnapshotCutOff: the connection ended before the stream did
    │   ├── SnapshotStalledError      SnapshotStalled: no data within the timeout
    │   ├── SealUnavailableError      SealUnavailable: the seal's key service does not respond
    │   ├── NoSnapshotsError          StorageNotRaft: the server's storage has no snapshots
    │   ├── WrongNodeError            BalancerMissesLeader: only other nodes send snapshots
    │   ├── LeaderLostError           LeaderLost: it stepped down, was sealed or went away
    │   │   ├── ServerFailedError       ServerFailed: the leader returns an error
    │   │   └── ServerThrottledError    ServerThrottled: a quota of the server
    │   └── RestoreError              RestoreFailed
    │       ├── RestoreDeniedError      RestoreDenied
    │       ├── RestoreRefusedError     RestoreRefused: the server does not accept the snapshot
    │       ├── RestoreCutOffError      RestoreCutOff: the server did not receive all of it
    │       ├── UncertainNodeError      RestoreThroughBalancer: it could reach a standby
    │       ├── SnapshotNewerError      SnapshotNewer: from a newer version than the server
    │       ├── OtherKeysError          OtherKeys: the server would need other unseal keys
    │       │   └── OtherSealError          OtherSeal: the server could not start with it
    │       ├── AlreadyInitializedError  AlreadyInitialized: a server for --init has data
    │       ├── InitIncompleteError     InitIncomplete: initialised, but without the backup
    │       ├── NodesNotJoinedError     NodesNotJoined: restored, but other nodes have not joined
    │       ├── SafetyBackupError       SafetyBackupFailed: the current data was not backed up
    │       ├── RestoreRepeatedError    RestoreRepeated: this OpenBaoRestore has run before
    │       ├── RestoreNotAppliedError  RestoreNotApplied: the server still has its old data
    │       └── RestoreSealedError      RestoreSealed: forced, and the server is sealed now
    ├── StorageError 5              StorageFailed
    │   ├── StorageDeniedError        StorageDenied: authenticated, not allowed
    │   │   └── ObjectLockedError       ObjectLocked: a lock, a hold or a retention keeps it
    │   ├── StorageLoginError         StorageLoginFailed: keys or tokens not accepted
    │   │   ├── StorageExpiredError     StorageLoginExpired: they have expired
    │   │   └── StorageClockError       StorageClockSkewed: this machine's clock, or the store's
    │   ├── StorageRegionError        StorageWrongRegion: the bucket is in another region
    │   ├── BucketNotFoundError       BucketNotFound
    │   ├── CopiesMissingError        CopiesMissing: the second target lacks good backups
    │   ├── BackupsMissingError       BackupsMissing: the folder had some; is its disk mounted?
    │   ├── ObjectNotFoundError       ObjectNotFound
    │   ├── ObjectExistsError         ObjectExists
    │   ├── ObjectChangedError        ObjectChanged: not the object that was read before
    │   ├── ReadingsDifferError       ReadingsDiffer: two reads returned different bytes
    │   ├── StorageUnreachableError   StorageUnreachable: name, route, port
    │   ├── StorageUntrustedError     StorageUntrusted: its certificate does not verify
    │   ├── StorageUnavailableError   StorageUnavailable: 5xx, timeouts
    │   │   └── StorageThrottledError   StorageThrottled: a rate limit of the store
    │   ├── StorageFullError          StorageFull
    │   │   └── StorageQuotaError       StorageQuotaReached
    │   ├── StorageKeyError           StorageKeyUnusable: the key that encrypts objects
    │   └── ObjectArchivedError       ObjectArchived: it must be restored from there first
    ├── VerificationError 6         VerificationFailed
    │   ├── ArchiveError              ArchiveCorrupt: the data is not a complete snapshot
    │   │   └── ArchiveTruncatedError   ArchiveTruncated: the archive is incomplete
    │   ├── StoredDiffersError        StoredDiffers: the object is not the one that was sent
    │   │   └── DecryptedDiffersError  DecryptedDiffers: it decrypts to another snapshot
    │   ├── UntrustedBackupError      BackupNotTrusted: no trusted key signed it
    │   ├── ReceiptVersionError       ReceiptTooNew: a newer bao-backup wrote it
    │   ├── BackupUnexpectedError     BackupUnexpected: complete, but not the expected one
    │   ├── DrillFailedError          DrillFailed: a server fails with the backup alone
    │   ├── KeysRefusedError          KeysRefused: well formed, but for another backup
    │   ├── ArchiveForgedError        ArchiveForged: its cluster did not seal it
    │   └── RecordsUnreadableError    RecordsUnreadable: some records cannot be decrypted
    ├── InterruptedRunError 7       Interrupted
    │   └── DeadlineError             DeadlineExceeded
    ├── InternalError 8             InternalError: a bug in this program
    ├── RestoreUnknownError 9       RestoreUnknown
    │   └── SecretWriteUnknownError   SecretWriteUnknown: the server may have stored the secret
    └── PartialSuccessError 10      PartialSuccess: the main work is done, but a guarantee failed
        ├── PinNotExemptError         PinNotExempt: a lifecycle rule deletes the pinned backup
        └── SealKeyRetiredError       SealKeyRetired: restored, but a restart would leave the server sealed

New code decides by type, not by text. `doing` names the action and its object, `why` the cause, and the
hint the next step. None of them may hold a token, a key or a secret.

`base` has the root class and the errors that may end any run. The other errors are grouped by subject.
"""
