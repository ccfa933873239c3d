"""Sends a verified snapshot to the leader, at most once.

The upload completes only if the snapshot is unchanged since its verification. It goes only to an address that
reaches the leader and no other node, which `find_direct_leader` selects.
"""

from collections.abc import Sequence
from contextlib import closing

from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreCutOffError, RestoreError, RestoreUnknownError
from bao_backup.core.errors.server import SHARED_CERTIFICATE_HINT, LeaderLostError, ServerThrottledError
from bao_backup.core.restore.compatibility import compare_versions, has_automatic_seal
from bao_backup.core.restore.preconditions import always_reaches_leader, uncertain_node_error
from bao_backup.core.restore.proposal import Proposal, seal_after_restore
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.settling import HealthSample, SubmittedSnapshot
from bao_backup.core.server.connection import rate_limit_delay
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.flows.leader import wait_for_rate_limit
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.chunk_queue import read_ahead
from bao_backup.ports import Bao, Detail

#: How much longer the marker lives than the watch, to cover the upload and clock skew.
MARKER_EXTRA_TTL_SECONDS = 7200.0
#: The marker is ignored in its last seconds, because a new leader's clock may be ahead.
MARKER_CLOCK_SKEW_SECONDS = 600.0


class Submission:
    """The single submission of a snapshot.

    Attributes:
        started: whether sending has started. It is repeated only after a rate limit rejected it.
    """

    def __init__(
        self, settings: RestoreSettings, server: RestoreServer, source: BackupSource, context: RunContext
    ) -> None:
        self._settings = settings
        self._server = server
        self._source = source
        self._context = context
        self._doing = f"restore {settings.namespace}/{settings.name}"
        self.started = False

    def submit(self, proposal: Proposal, *, watch_seconds: float) -> SubmittedSnapshot:
        """Send the snapshot once. Returns what was sent, and whether the server accepted it.

        Args:
            proposal: the confirmed proposal.
            watch_seconds: how long the server will be watched.
        """
        leader, before, marker_expiry = self._server.retry(lambda: self._prepare(proposal, watch_seconds))
        report = self._context.reporter.report
        self._context.cancellation.raise_if_cancelled()
        report(f"sending the backup to {leader.address}")
        accepted = self._send_with_backoff(leader, proposal)
        if accepted:
            report(Detail("the server accepted the snapshot"))
        else:
            report("the server's response was lost: finding out whether it applied the snapshot")
        inventory = proposal.contents.inventory
        return SubmittedSnapshot(
            before=before,
            leader=leader,
            accepted=accepted,
            may_seal=proposal.seals,
            automatic_seal=inventory.seal_in_words if has_automatic_seal(inventory) else "",
            other_seal=seal_after_restore(proposal).type != proposal.seal.type,
            marker_expiry=marker_expiry,
        )

    def _prepare(self, proposal: Proposal, watch_seconds: float) -> tuple[Leader, HealthSample, float]:
        """Check that the server is still the proposed one, log in, and write the marker.

        Returns the leader, a health sample, and the marker's expiry (0 without a usable marker).
        """
        leader = self._server.find_leader()
        proposed = proposal.leader
        if leader.cluster_id != proposed.cluster_id:
            why = (
                f"{leader.address} belongs to another cluster than {proposed.address} did at the confirmation"
            )
            raise RestoreError(self._doing, why)
        if leader.version != proposed.version:
            compare_versions(proposal.location, proposal.version, leader.version, force=self._settings.force)
        self._server.login.ensure(leader)
        leader = find_direct_leader(self._server.bao, leader, follow=self._settings.follow_leader)
        written_at = self._context.clock.monotonic()
        ttl = self._server.bao.write_marker(leader, watch_seconds + MARKER_EXTRA_TTL_SECONDS)
        sample = self._server.sample_health()
        if not sample.is_led_by(leader):
            raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
        marker_expiry = (
            written_at + ttl - MARKER_CLOCK_SKEW_SECONDS if ttl > MARKER_CLOCK_SKEW_SECONDS else 0.0
        )
        return leader, sample, marker_expiry

    def _send_with_backoff(self, leader: Leader, proposal: Proposal) -> bool:
        """Call `_send`, and retry while the server rate-limits the request.

        That is safe, because a rate limit rejects a request before the server reads it.
        """
        waited = 0.0
        while True:
            try:
                return self._send(leader, proposal)
            except ServerThrottledError as error:
                delay = rate_limit_delay(waited, error.retry_after)
                if delay is None:
                    raise
            wait_for_rate_limit(self._context, delay, "the server rate-limited the snapshot")
            waited += delay

    def _send(self, leader: Leader, proposal: Proposal) -> bool:
        """Upload the snapshot. Returns True if the server accepted it, and False if the response was lost.

        Raises if nothing was applied, and RestoreUnknownError for an unexpected error after the last chunk.
        """
        cancellation = self._context.cancellation
        chunks = read_ahead(self._source.stream_verified(proposal.stored, proposal.contents), cancellation)
        self.started = True
        try:
            with closing(chunks), cancellation.close_on_cancel(self._server.bao.interrupt):
                self._server.bao.restore(leader, chunks, proposal.contents.size, force=proposal.force)
        except RestoreUnknownError:
            return False
        except RestoreCutOffError, LeaderLostError:
            cancellation.raise_if_cancelled()  # cut off because the run must end
            raise
        except BaoBackupError:
            raise
        except Exception as error:
            if not self._source.fully_streamed:
                raise
            why = InternalError.from_exception("send", error).why
            raise RestoreUnknownError(f"restore {proposal.location} to {leader.address}", why) from error
        return True


def find_direct_leader(bao: Bao, leader: Leader, *, follow: bool) -> Leader:
    """Return the leader at an address that reaches no other node, and prefer that address from now on.

    Needs the login, and changes nothing on the server.

    Args:
        bao: the cluster's client.
        leader: the leader, at the address where it was found.
        follow: whether the address that the leader advertises may be used, although it is not configured.

    Raises UncertainNodeError if there is none, LeaderLostError or LeaderError.
    """
    route = bao.route(leader)
    if route.direct:
        return leader
    members = bao.members(leader)
    if direct := _prefer_direct_address(bao, leader, members):
        return direct
    if not follow or not route.leader_address:
        raise uncertain_node_error(leader, route)
    try:
        bao.prefer_address(route.leader_address)
    except ConfigurationError as error:
        raise uncertain_node_error(leader, route, follow_failure=error.summary) from error
    if direct := _prefer_direct_address(bao, leader, members):
        return direct
    node = bao.nodes()[0]
    reason = "it may reach other nodes than this cluster's leader" if node.leader else node.description
    raise uncertain_node_error(leader, route, follow_failure=f"{node.address}: {reason}")


def _prefer_direct_address(bao: Bao, leader: Leader, members: tuple[str, ...] | None) -> Leader | None:
    """Find an address that reaches only the leader, and make the client use it from now on.

    Returns the leader at that address, or None if no address qualifies. `members` are the Raft members, if
    known. Raises LeaderLostError if the cluster has no active node.
    """
    nodes = bao.nodes()
    active = [node.leader for node in nodes if node.leader and node.leader.cluster_id == leader.cluster_id]
    if not active:
        raise _no_active_node_error(leader, nodes)
    for candidate in active:
        if always_reaches_leader(bao.route(candidate), nodes, members):
            bao.prefer_address(candidate.address)
            return candidate
    return None


def _no_active_node_error(leader: Leader, nodes: Sequence[Node]) -> LeaderLostError:
    """Build the error for nodes of which none is active.

    If a standby still follows a leader whose address does not work here, that is the cause, not an election.
    """
    doing = f"check {leader.address}"
    followed = {node.leader_address for node in nodes}
    for node in nodes:
        if node.address in followed and node.state in {NodeState.UNREACHABLE, NodeState.OTHER}:
            why = f"a standby responded, and the leader's own address does not work ({node.description})"
            hint = (
                f"check that {node.address} answers here, or name a port forward to the leader with --to; "
                f"{SHARED_CERTIFICATE_HINT}"
            )
            return LeaderLostError(doing, why, hint=hint)
    return LeaderLostError(doing, "it is no longer the leader")
