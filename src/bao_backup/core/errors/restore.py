"""Errors that only a restore raises.

After each of them but RestoreSealedError, NodesNotJoinedError, SealKeyRetiredError and RestoreUnknownError,
the server does not have the backup's data.
"""

from bao_backup.core.errors.base import BaoBackupError, PartialSuccessError
from bao_backup.core.errors.server import SHARED_CERTIFICATE_HINT, SnapshotError
from bao_backup.core.errors.verification import VerificationError


class RestoreError(SnapshotError):
    """The restore call failed, or was refused before it was sent."""

    reason = "RestoreFailed"
    transient = False


def restore_denied_hint(*, force: bool) -> str:
    """Return the hint for a login that may not restore. It may be the backups', so its policy must stay."""
    policy = "bao-backup policy server --for restore" + (" --force" if force else "")
    return (
        "never let the backups' login restore; an administrator who confirms at a terminal can set BAO_ADDR"
        f" to this server and run bao login; otherwise {policy} prints how to create a separate login, for"
        " --token-file or the tokenSecretRef of an OpenBaoRestore"
    )


class RestoreDeniedError(RestoreError):
    """The token has no permission to restore."""

    reason = "RestoreDenied"
    default_hint = restore_denied_hint(force=False)


class RestoreRefusedError(RestoreError):
    """The server read the snapshot and refused it."""

    reason = "RestoreRefused"
    default_hint = "if the backup is from a cluster with other keys, only force: true (--force) restores it"


class RestoreCutOffError(RestoreError):
    """The connection ended before the server had received the whole snapshot. Nothing was applied."""

    reason = "RestoreCutOff"
    default_hint = (
        "nothing was applied; check for a restart of the server or a proxy, and every server's "
        "http_read_timeout and max_request_size; then restore again"
    )


class UncertainNodeError(RestoreError):
    """The address is a load balancer, which could route the snapshot to a standby. Nothing was sent."""

    reason = "RestoreThroughBalancer"
    default_hint = (
        "nothing was changed; name each node's own address, or a port forward to the leader,"
        f" with --to or in spec.connection.addresses; {SHARED_CERTIFICATE_HINT}"
    )


class SnapshotNewerError(RestoreError):
    """The snapshot is from a newer version than the server's."""

    reason = "SnapshotNewer"
    default_hint = "restore into a server of that version, or use force: true (--force)"


class SafetyBackupError(RestoreError):
    """The current data could not be backed up before the restore."""

    reason = "SafetyBackupFailed"
    default_hint = "remove the cause, or skip the safety backup: safetyBackup: false (--no-safety-backup)"


class RestoreRepeatedError(RestoreError):
    """An OpenBaoRestore was recreated days later, or after a restore had run, and would undo newer writes."""

    reason = "RestoreRepeated"
    default_hint = (
        "nothing was changed; if the document is kept in Git, remove it there; to restore again on purpose,"
        " rename the document"
    )


class RestoreNotAppliedError(RestoreError):
    """The server received the snapshot, but its new leader still has the old data."""

    reason = "RestoreNotApplied"
    default_hint = "check the log of the node that was the leader, then restore again"


class OtherKeysError(RestoreError):
    """The restore would change the unseal keys of the server, and this was not accepted."""

    reason = "OtherKeys"
    default_hint = (
        "nothing was changed; if you have the unseal keys from the time of the backup, accept them with "
        "acceptOtherKeys: true (--accept-other-keys)"
    )


class OtherSealError(OtherKeysError):
    """The server's configured seal does not open the backup, so the restored server would not start."""

    reason = "OtherSeal"
    remedies = (
        "use a server with the backup's seal in its configuration; or accept, with "
        "acceptOtherKeys: true (--accept-other-keys), to reconfigure every server before the next start"
    )
    default_hint = f"nothing was changed; {remedies}"


class RestoreSealedError(RestoreError):
    """A forced restore of a snapshot with other keys succeeded, and the server is sealed now."""

    reason = "RestoreSealed"
    # A server uses the old share count until it restarts
    # (docs/decisions/0035-restore-into-new-servers.md).
    default_hint = (
        "restart every server, and unseal it with the unseal keys from the time of the backup (if the backup "
        "has another seal, configure that first); do not restore again; if only the keys from before the"
        " restore unseal the restarted server, it did not apply the snapshot: its log says why"
    )

    def __init__(
        self, doing: str, why: str, *, hint: str | None = None, details: str = "", outcome: str = ""
    ) -> None:
        """Create the error. `outcome` replaces the "cannot …" headline if the restore itself succeeded."""
        self._outcome = outcome
        super().__init__(doing, why, hint=hint, details=details)

    @property
    def headline(self) -> str:
        """The outcome if there is one, otherwise what failed."""
        return self._outcome or super().headline


class AlreadyInitializedError(RestoreError):
    """A server of the cluster is already initialised, so initialising another could split the cluster."""

    reason = "AlreadyInitialized"
    default_hint = (
        "nothing was changed; that cluster may be in use, so check the addresses, also in the document; new"
        " servers need new data folders, and no initialize block in their configuration; a restore without"
        " --init would replace that cluster's data, after a safety backup"
    )


class InitIncompleteError(RestoreError):
    """A new server was initialised with throwaway keys, but the backup was not restored into it."""

    reason = "InitIncomplete"
    # Even one address may stand for several servers: a load balancer, or nodes that join by `retry_join`.
    default_hint = (
        "stop all the new servers (with kill -9 if one of them does not stop), empty their data folders,"
        " start them, and restore again"
    )


class NodesNotJoinedError(RestoreError):
    """A new server serves the backup, and other nodes have not joined it."""

    reason = "NodesNotJoined"
    default_hint = "do not restore again; let the other nodes join, and unseal them"


class SealKeyRetiredError(PartialSuccessError):
    """The server serves the backup, but its seal cannot open the restored root key at the next start."""

    reason = "SealKeyRetired"
    default_hint = "before any restart, enable the backup's version of the seal's key, or undo the restore"
    #: The `CompletedRestore`, for a caller of the Python API.
    restored: object = None


class BackupUnexpectedError(VerificationError):
    """The backup is complete, but its digest, size, cluster or version is not the expected one."""

    reason = "BackupUnexpected"
    default_hint = "nothing was restored; choose another backup, or correct the expected value"


class RestoreUnknownError(BaoBackupError):
    """It is unknown whether the server applied the snapshot."""

    exit_code = 9
    reason = "RestoreUnknown"
    default_hint = (
        "do not restore again yet; as soon as you can log in, check which data the server has with"
        " bao-backup restore --find-out"
    )


class SecretWriteUnknownError(RestoreUnknownError):
    """It is unknown whether the server stored the one secret that was sent to it."""

    reason = "SecretWriteUnknown"
    default_hint = (
        "the server may have stored the secret; read it with bao kv get before you restore it again"
    )
