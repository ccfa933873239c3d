"""Takes the first new node from its initialisation until it serves the backup's data."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.restore import (
    InitIncompleteError,
    RestoreCutOffError,
    RestoreRefusedError,
    RestoreSealedError,
    RestoreUnknownError,
)
from bao_backup.core.errors.server import LeaderLostError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.restore.init_outcome import InitStage
from bao_backup.core.restore.initialization import InitProposal
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState, Standby
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.chunk_queue import read_ahead
from bao_backup.ports.new_servers import NewNode

#: The longest time between two checks of a node, in seconds.
MAX_POLL_INTERVAL = 0.25
#: After waiting this long, the user is pointed to the server's log.
LONG_WAIT_SECONDS = 30.0


class FirstNode:
    """The new node that receives the backup. Call `initialize`, `restore` and `unseal`, in that order.

    Attributes:
        stage: how far the node is known to have progressed. Another thread may read it at any time.
    """

    def __init__(
        self,
        node: NewNode,
        proposal: InitProposal,
        source: BackupSource,
        context: RunContext,
        retry: RestoreRetryPolicy,
    ) -> None:
        self.stage = InitStage.UNTOUCHED
        self._node = node
        self._proposal = proposal
        self._source = source
        self._context = context
        self._retry = retry
        self._name = proposal.new_nodes[0].name
        self._throwaway_keys: tuple[bytes, ...] = ()

    def initialize(self) -> Standby:
        """Initialise the node as the leader of an empty cluster, and return its Raft membership.

        It gets the backup's number of shares and threshold: a server keeps both until it is restarted.
        """
        self._context.reporter.report(f"initialising {self._name} with throwaway keys")
        with self._cancellable():
            self.stage = InitStage.INITIALIZING
            try:
                self._throwaway_keys = self._node.initialize(self._proposal.seal)
            except RestoreRefusedError:
                if self._node.status().initialized is False:
                    self.stage = InitStage.UNTOUCHED
                raise
            self.stage = InitStage.INITIALIZED
            if not self._node.is_only_node_at_address():
                why = "it is a load balancer: other nodes respond there, too"
                raise InitIncompleteError(
                    f"restore into {self._name}", why, hint="give each node's own address"
                )
            if self._throwaway_keys:
                self._submit_keys(self._throwaway_keys)
            self._wait_for("become active", _is_active, self._retry.leader_wait)
            return self._node.membership()

    def restore(self) -> NodeStatus:
        """Send the backup, and wait until it is applied. A node with a Shamir seal is then sealed."""
        self._context.reporter.report(f"sending the backup to {self._name}")
        self._send_with_retries()
        with self._cancellable():
            if self._proposal.seal.automatic:
                return self._confirm_by_token()
            return self._confirm_by_keys()

    def unseal(self, keys: Sequence[bytes]) -> NodeStatus:
        """Unseal the node with the backup's keys, and wait until it is active."""
        self._context.reporter.report(f"unsealing {self._name} with the backup's keys")
        with self._cancellable():
            self._submit_keys(keys)
            status = self._wait_for("become active with the backup's data", _is_active, self._settle_seconds)
        self.stage = InitStage.SERVING
        return status

    def _submit_keys(self, keys: Sequence[bytes]) -> None:
        if not self._node.unseal(keys):
            why = (
                "it is still sealed after it received all keys, perhaps because somebody else is entering"
                " keys"
            )
            raise RestoreRefusedError(f"unseal {self._name}", why)

    @property
    def _settle_seconds(self) -> float:
        return self._retry.settle_timeout(self._proposal.contents.meta.size)

    def _send_with_retries(self) -> None:
        """Send the backup, retrying transient failures as long as nothing was applied.

        Aborting here would leave a server that nobody can unseal.
        """
        for attempt in range(1, self._retry.attempts + 1):
            try:
                return self._send_once()
            except StoredDiffersError as error:
                raise self._source.explain_mismatch(error) from error
            except BaoBackupError as error:
                is_retryable = error.transient or isinstance(error, RestoreCutOffError)
                if not is_retryable or self.stage is InitStage.SENT or attempt == self._retry.attempts:
                    raise
                self._context.reporter.report(f"{error.summary}; sending it again")
            self._context.cancellation.wait(self._retry.pause)
        return None

    def _send_once(self) -> None:
        proposal = self._proposal
        cancellation = self._context.cancellation
        chunks = read_ahead(self._source.stream_verified(proposal.stored, proposal.contents), cancellation)

        def tracked_chunks() -> Iterator[bytes]:
            yield from chunks
            self.stage = InitStage.SENT  # the snapshot's end is held back until here

        with closing(chunks), self._cancellable():
            try:
                self._node.force_restore(tracked_chunks(), proposal.contents.size)
            except RestoreUnknownError:
                self._context.reporter.report("the server's response was lost: watching what it does")
            except BaoBackupError:
                self.stage = InitStage.INITIALIZED
                raise

    def _confirm_by_keys(self) -> NodeStatus:
        """Confirm a restore with a Shamir seal: the node must seal itself, and reject the throwaway keys.

        Sealing alone proves nothing, since a server also seals itself when it fails to write the data.
        """
        status = self._wait_for("apply the backup", _is_sealed, self._settle_seconds)
        try:
            self._submit_keys(self._throwaway_keys)
        except KeysRefusedError:
            self.stage = InitStage.RESTORED
            return status
        self.stage = InitStage.INITIALIZED
        why = "it has not applied the backup: the throwaway keys still open it"
        raise InitIncompleteError(f"restore into {self._name}", why, hint="its log says why")

    def _confirm_by_token(self) -> NodeStatus:
        """Confirm a restore with an automatic seal: the node must stay unsealed, and reject the root token.

        That throwaway token was created by `initialize`, so it is invalid once the backup has replaced the
        data. Raises RestoreSealedError if the node seals itself instead, with or without the backup.
        """

        def has_applied(status: NodeStatus) -> bool:
            try:
                return _is_sealed(status) or (_is_active(status) and not self._node.is_token_valid())
            except LeaderLostError:
                return False  # it does not respond while it applies the snapshot

        status = self._wait_for("apply the backup", has_applied, self._settle_seconds)
        if _is_sealed(status):
            why = "it has sealed itself while it loaded the backup"
            raise RestoreSealedError(f"restore into {self._name}", why)
        self.stage = InitStage.SERVING
        # The status above may predate the restored data.
        return self._wait_for("become active with the backup's data", _is_active, self._settle_seconds)

    def _wait_for(self, doing: str, condition: Callable[[NodeStatus], bool], timeout: float) -> NodeStatus:
        """Poll the node until `condition` holds. Raises LeaderLostError after `timeout` seconds."""
        clock, cancellation, reporter, _ = self._context
        reporter.waiting(f"{self._name} to {doing}")
        started = clock.monotonic()
        reported = False
        while not condition(status := self._node.status()):
            waited = clock.monotonic() - started
            if not reported and waited >= min(LONG_WAIT_SECONDS, timeout):
                reporter.report(
                    f"still waiting for {self._name} to {doing} (up to {timeout:g} s): {status.description}; "
                    "its log says why, such as a full disk, or a missing folder of an audit log"
                )
                reported = True
            if waited >= timeout:
                why = f"after {timeout:g} s: {status.description}"
                raise LeaderLostError(f"wait for {self._name} to {doing}", why, hint="its log says why")
            cancellation.wait(min(self._retry.pause, MAX_POLL_INTERVAL))
        return status

    @contextmanager
    def _cancellable(self) -> Iterator[None]:
        """On cancellation, interrupt the current request, and raise the cancellation instead of its error."""
        cancellation = self._context.cancellation
        try:
            with cancellation.close_on_cancel(self._node.interrupt):
                cancellation.raise_if_cancelled()
                yield
        except BaoBackupError as error:
            if not isinstance(error, InterruptedRunError):
                cancellation.raise_if_cancelled()
            raise


def _is_active(status: NodeStatus) -> bool:
    return status.state is NodeState.ACTIVE


def _is_sealed(status: NodeStatus) -> bool:
    return status.state is NodeState.SEALED
