"""Errors from OpenBao and Vault while logging in, finding the leader or taking a snapshot."""

from bao_backup.core.errors.base import BaoBackupError

#: How to apply a setting that the leader needs. Restarting only the leader would elect a node without it.
ROLLING_RESTART_HINT = "restart and unseal the servers one at a time, the leader last, which moves the lead"
#: As long as a restore's default deadline.
READ_TIMEOUT_SETTING = 'http_read_timeout = "4h"'
#: A first trial often uses such a server, whose storage is in memory.
DEV_SERVER_HINT = 'if you started the server with -dev, start one with a storage "raft" stanza instead'


class LoginError(BaoBackupError):
    """OpenBao did not accept the login."""

    exit_code = 2
    reason = "LoginFailed"
    default_hint = "check spec.backup.auth: method, mount, role and audience"
    #: The JWT role exists, but is bound to another subject or other claims.
    is_for_another_identity = False


class UnknownTokenError(LoginError):
    """The server does not recognise the token. Missing permissions raise a different error."""

    reason = "TokenUnknown"
    default_hint = (
        "replace the token, which may be expired, revoked, used up, mistyped or bound to another address; "
        "it is in the Secret that the document names; without a document, run bao login or set BAO_TOKEN"
    )


class ServerClockError(LoginError):
    """The clocks of this machine and of the server differ too much."""

    reason = "ServerClockSkewed"
    default_hint = "synchronize both clocks (NTP): the server validates tokens against its own clock"


class LeaderError(BaoBackupError):
    """No active leader was found among the configured addresses."""

    exit_code = 3
    reason = "NoLeader"
    default_hint = (
        "check that the cluster is running and unsealed, that the addresses are correct, and that no "
        "firewall or network policy blocks them"
    )
    transient = True
    #: Whether every address refused the connection: no server runs there yet, or the port is wrong.
    refused = False
    #: Whether servers responded, but none of them is initialised.
    uninitialized = False
    #: The highest Raft index that an unsealed node has applied. 0 if none is unsealed.
    raft_index = 0


class ServerAddressError(LeaderError):
    """An address is wrong: unknown name, wrong protocol, or only standbys."""

    reason = "WrongAddress"
    default_hint = (
        "correct addresses or service in spec.connection; without a document, correct BAO_ADDR, --address or "
        "--to"
    )


class ServerUntrustedError(LeaderError):
    """The server's certificate does not verify against the configured CA and name."""

    reason = "ServerUntrusted"
    default_hint = (
        "check caFile or caSecretRef, and serverName, in spec.connection; without a document, check "
        "BAO_CACERT or --ca-file, and --server-name"
    )
    transient = False


class SnapshotError(BaoBackupError):
    """The snapshot (or restore) call failed."""

    exit_code = 4
    reason = "SnapshotFailed"
    default_hint = "check the server's log"
    transient = True


class SnapshotDeniedError(SnapshotError):
    """The token may not read the snapshot."""

    reason = "SnapshotDenied"
    default_hint = 'the policy needs: path "sys/storage/raft/snapshot" { capabilities = ["read"] }'
    transient = False


class SnapshotCutOffError(SnapshotError):
    """The connection ended before the snapshot was complete."""

    reason = "SnapshotCutOff"
    default_hint = (
        "check whether the server restarted, or whether its listener's http_write_timeout or a proxy's time "
        "or size limit cut off the download"
    )


class SnapshotStalledError(SnapshotError):
    """The server sent no data within the timeout."""

    reason = "SnapshotStalled"
    default_hint = "check the server's load and the network"


class SealUnavailableError(SnapshotError):
    """The server cannot finish a snapshot, because the key service of its seal does not encrypt."""

    reason = "SealUnavailable"
    default_hint = (
        "check that the seal's key service is running, and that the server can reach it and log in: without "
        "it, the server cannot unseal itself after a restart"
    )


class NoSnapshotsError(SnapshotError):
    """The server's storage backend has no snapshots."""

    reason = "StorageNotRaft"
    default_hint = (
        "back up that storage with its own tools (PostgreSQL: pg_dump), or move the server to Raft storage; "
        f"{DEV_SERVER_HINT}"
    )
    transient = False


#: Behind a load balancer, the nodes often have only its name in their certificate.
SHARED_CERTIFICATE_HINT = (
    "if the nodes share a certificate, give its name in spec.connection.serverName; without a document or in"
    " a restore, with --server-name"
)


class WrongNodeError(SnapshotError):
    """A load balancer routes every snapshot request to a node without the leader's data."""

    reason = "BalancerMissesLeader"
    default_hint = (
        "configure the load balancer to route to the active node (where sys/health returns 200), take "
        "removed nodes out of its pool, or list each node's own address in spec.connection.addresses or with "
        f"--address; {SHARED_CERTIFICATE_HINT}"
    )


class LeaderLostError(SnapshotError):
    """The server cannot serve this call now: it stepped down, was sealed, stopped, or is not ready."""

    reason = "LeaderLost"
    default_hint = "check the server's log for a leader election"


class ServerFailedError(LeaderLostError):
    """The leader responded with an internal error (500)."""

    reason = "ServerFailed"
    default_hint = (
        "check the server's log; the server refuses all requests if no audit device can write, for example "
        "on a full disk"
    )


class ServerThrottledError(LeaderLostError):
    """A quota of the server, or the rate limit of a proxy, refuses the call.

    Args:
        retry_after: seconds to wait before a retry, as requested by the server; 0 if unspecified.
    """

    reason = "ServerThrottled"
    default_hint = (
        "raise the rate limit of the server (sys/quotas/rate-limit), or of a proxy in front of it, for "
        "logins, sys/leader and sys/storage/raft/snapshot"
    )

    def __init__(
        self, doing: str, why: str, *, hint: str | None = None, details: str = "", retry_after: float = 0.0
    ) -> None:
        super().__init__(doing, why, hint=hint, details=details)
        self.retry_after = retry_after
