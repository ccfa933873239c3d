"""A restore's session with the cluster: its retry policy, current leader and login.

The leader is found again when it changes. The login is shared by all steps, repeated if necessary, and
revoked at the end.
"""

from collections.abc import Callable, Sequence
from math import inf

from msgspec.structs import replace

from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    SnapshotDeniedError,
    UnknownTokenError,
)
from bao_backup.core.restore.preconditions import Capabilities, explain_no_leader, has_capability
from bao_backup.core.restore.settling import HealthSample
from bao_backup.core.server.nodes import Leader
from bao_backup.flows.leader import LeaderRetryPolicy, wait_for_leader
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Reporter

GIB = 1024**3

#: The most token uses that one step needs: write a marker, send the snapshot, look the token up.
MIN_TOKEN_USES = 3


class RestoreRetryPolicy(LeaderRetryPolicy, frozen=True, kw_only=True):
    """How often and how long a restore retries, in seconds. The run's deadline limits everything."""

    #: The maximum number of attempts for each step before the submission.
    attempts: int = 3
    #: The time to wait for a settled leader after the submission: a minimum, and more for each GiB of the
    #: state. A slow disk needs much more than the idle machine of docs/explanation/benchmarks.md.
    settle_wait: float = 600.0
    settle_wait_per_gib: float = 300.0
    #: The time for new nodes to join a restored leader, with `settle_wait_per_gib` on top. It is shorter
    #: for nodes with an automatic seal that have joined, since they may not work until a restart.
    join_wait: float = 90.0
    automatic_join_wait: float = 15.0
    #: A node repeats its own `retry_join` every two seconds.
    retry_join_wait: float = 3.0
    #: How often a new node must find no other cluster at an address before it may join there.
    probes: int = 10
    #: A sealed server refuses a join at once. A refusal that takes this long is a timeout.
    probe_timeout: float = 20.0

    def join_timeout(self, size: int, *, awaits_restart: bool) -> float:
        """Return the seconds to wait for new nodes to join, for a snapshot state of `size` bytes."""
        base = self.automatic_join_wait if awaits_restart else self.join_wait
        return base + self.settle_wait_per_gib * size / GIB

    def settle_timeout(self, size: int) -> float:
        """Return the seconds to wait for a settled leader, for a snapshot state of `size` bytes."""
        return self.settle_wait + self.settle_wait_per_gib * (size // GIB)


class RestoreServer:
    """The cluster of a restore, with its leader and the login.

    Attributes:
        bao: the cluster.
        login: the login to it.
        retry_policy: how often and how long to try.
    """

    def __init__(
        self, bao: Bao, logins: Sequence[ServerAccess], context: RunContext, retry_policy: RestoreRetryPolicy
    ) -> None:
        self.bao = bao
        self.login = RestoreLogin(bao, logins, context.reporter)
        self.retry_policy = retry_policy
        self._context = context
        self._leader: Leader | None = None

    def find_leader(self) -> Leader:
        """Wait for a leader. If the user must act, the LeaderError's hint says how."""
        policy = self.retry_policy
        if self._leader is not None:  # a leader was seen, so the addresses are right and the cluster exists
            policy = replace(policy, refused_wait=inf)
        try:
            leader = wait_for_leader(
                self.bao, self._context, policy, hint_for=self._leader_error_hint, previous=self._leader
            )
        except LeaderError as error:
            raise explain_no_leader(self.bao.nodes(), error) from error
        self._leader = leader
        return leader

    def _leader_error_hint(self, error: LeaderError) -> str:
        """Return the error's hint, or for uninitialised servers a hint to restore with --init."""
        if self._leader is None and error.uninitialized:
            return explain_no_leader(self.bao.nodes(), error).hint
        return error.hint

    def sample_health(self) -> HealthSample:
        """Fetch the current state of every node."""
        return HealthSample(nodes=self.bao.nodes())

    def retry[T](self, operation: Callable[[], T]) -> T:
        """Call `operation`, and retry if the leader was lost. It must be safe to repeat."""
        attempts = 1
        while True:
            try:
                return operation()
            except LeaderLostError as error:
                if attempts >= self.retry_policy.attempts:
                    raise
                self._context.reporter.report(f"the leader was lost ({error.why}); looking for it again")
                attempts += 1
                self._context.cancellation.wait(self.retry_policy.pause)


class RestoreLogin:
    """The login that all steps of a restore share, including the safety backup.

    It logs in to `bao` again only if necessary, because some credentials work only once. `logins` are all
    known logins, beginning with the one that `bao` is configured with.

    Attributes:
        lost: whether the login that sent the snapshot has stopped working.
        exhausted: whether no known login works.
        denied: the logins that work, but were passed over because they may not read snapshots.
    """

    def __init__(self, bao: Bao, logins: Sequence[ServerAccess], reporter: Reporter) -> None:
        self._bao = bao
        self._current, *self._others = logins
        self._reporter = reporter
        self._logged_in = False
        self.lost = False
        self.exhausted = False
        self.denied: list[ServerAccess] = []

    def ensure(self, leader: Leader) -> None:
        """Log in, unless the token from an earlier login is still usable.

        A token counts as usable unless it is known to be invalid, or has fewer than MIN_TOKEN_USES uses left.
        If the login fails, the earlier token is kept. Raises LoginError, LeaderLostError.
        """
        if self._logged_in:
            facts = self._bao.look_up_token(leader)
            nearly_used_up = facts.uses_left is not None and facts.uses_left < MIN_TOKEN_USES
            if facts.valid is not False and not nearly_used_up:
                return
        self._bao.login(leader)
        self._logged_in = True

    def is_usable(self, leader: Leader) -> bool:
        """Whether there is a token that is not known to be invalid. Raises LeaderLostError."""
        return self._logged_in and self._bao.look_up_token(leader).valid is not False

    def capabilities(self, leader: Leader, paths: Sequence[str]) -> Capabilities:
        """Log in, and fetch the capabilities on `paths`. Raises LoginError, LeaderLostError."""
        self.ensure(leader)
        return self._naming_source(lambda: self._bao.capabilities(leader, paths))

    def use_shell_login_if_needed(self, shell: ServerAccess, leader: Leader, path: str) -> None:
        """Switch to `shell`, unless the document's login is known to have permission to update `path`."""
        document = self._current
        document_may = self._may_update(leader, path)
        if document_may:
            return
        self._reporter.report(
            f"the document's login may not restore; using your login from {shell.login_source}"
        )
        self._switch_to(shell)
        # A login that cannot look up its capabilities may still have them.
        if document_may is None and not self._may_update(leader, path):
            self._reporter.report("your login may not restore either; trying the document's")
            self._switch_to(document)

    def read_with_any[T](self, read: Callable[[], T]) -> T:
        """Call `read`, which logs in and reads a snapshot. While that is refused, try the next known login.

        Raises the last login's LoginError or SnapshotDeniedError, and any other error of `read`.
        """
        self.exhausted = False
        while True:
            try:
                return self._naming_source(read)
            except (LoginError, SnapshotDeniedError) as error:
                self.lost = True
                if not self._others:
                    self.exhausted = True
                    raise
                refused = self._current
                why = "does not work now"
                if isinstance(error, SnapshotDeniedError):
                    why = "may not read snapshots"
                    self.denied.append(refused)
            self._reporter.report(
                f"the login from {refused.login_source} {why};"
                f" comparing with the one from {self._others[0].login_source}"
            )
            self._switch_to(self._others[0])
            self._others.remove(refused)

    def use_denied_login(self, leader: Leader) -> None:
        """Return to the first of the `denied` logins, and log in. Raises LoginError, LeaderLostError."""
        login = self.denied[0]
        self.denied.clear()
        self._others.append(login)
        self._switch_to(login)
        self.ensure(leader)

    def _may_update(self, leader: Leader, path: str) -> bool | None:
        """Whether the login works and may update `path`. None if it cannot look up its capabilities."""
        try:
            return has_capability(self.capabilities(leader, (path,)), path, "update")
        except LoginError as error:
            self._reporter.report(error.summary)
            return False

    def _switch_to(self, login: ServerAccess) -> None:
        """Revoke the token, and use `login` from now on. The former login becomes the first of the others."""
        if failure := self.release(may_be_gone=True):
            self._reporter.report(f"warning: the login token was not revoked: {failure}")
        self._others.insert(0, self._current)
        self._others.remove(login)
        self._current = login
        self._bao.use_login(login)

    def _naming_source[T](self, call: Callable[[], T]) -> T:
        """Return `call()`. If the token is unknown, the hint says which of the logins it belongs to."""
        try:
            return call()
        except UnknownTokenError as error:
            error.hint = (
                f"replace the token from {self._current.login_source}, which may be expired, revoked,"
                " used up, mistyped, bound to another address or erased by a restore"
            )
            raise

    def forget(self) -> None:
        """Drop the login without revoking it, because the server is sealed, and has other data now."""
        self._logged_in = False
        self.lost = True
        self.exhausted = self._current.from_shell  # with a document, the backup has its login

    def release(self, *, may_be_gone: bool) -> str:
        """Revoke the token. Returns the reason if that fails, or else "".

        Args:
            may_be_gone: whether a snapshot was sent. If so, an unknown token is not a failure.
        """
        if not self._logged_in:
            return ""
        self._logged_in = False
        try:
            leader = self._bao.find_leader()
            if not may_be_gone or self._bao.look_up_token(leader).valid is not False:
                self._bao.revoke(leader)
        except BaoBackupError as error:
            return error.why
        return ""
