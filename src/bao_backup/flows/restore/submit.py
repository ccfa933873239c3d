"""Sends a proven snapshot to the server: at most once, and completely only if it is still the same.

Finds the address to which a snapshot may be sent: one that leads to the leader and to no other node.
"""

from __future__ import annotations

from contextlib import closing

from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreCutOffError, RestoreError, RestoreUnknownError
from bao_backup.core.errors.server import LeaderLostError, ServerThrottledError
from bao_backup.core.restore.compatibility import compare_versions
from bao_backup.core.restore.preconditions import reaches_leader, uncertain_node_error
from bao_backup.core.restore.proposal import Proposal, seal_afterwards
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.settling import HealthSample, Submitted
from bao_backup.core.server.connection import pause_after_refusal
from bao_backup.core.server.nodes import Leader
from bao_backup.flows.leader import pause_for_rate_limit
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.handoff import ahead
from bao_backup.ports import Bao, Detail

#: The marker lives this number of seconds longer than the watch: for sending, and for differing clocks.
MARKER_RESERVE = 7200.0
#: The marker is ignored in its last seconds, because a new leader's clock may be ahead.
CLOCKS_DIFFER = 600.0


class Submission:
    """The single submission of a snapshot.

    Attributes:
        begun: whether sending has begun. Only a refusal by a rate limit lets it begin again.
    """

    def __init__(
        self, settings: RestoreSettings, server: RestoreServer, source: BackupSource, context: RunContext
    ) -> None:
        self._settings = settings
        self._server = server
        self._source = source
        self._context = context
        self._doing = f"restore {settings.namespace}/{settings.name}"
        self.begun = False

    def submit(self, proposal: Proposal, *, watch_seconds: float) -> Submitted:
        """Send the snapshot once. Returns what was sent, and whether the server accepted it.

        Args:
            proposal: the confirmed proposal.
            watch_seconds: how long the server will be watched.
        """
        leader, before, marker_until = self._server.retry(lambda: self._prepare(proposal, watch_seconds))
        report = self._context.reporter.report
        self._context.cancellation.raise_if_cancelled()
        report(f"sending the backup to {leader.address}")
        accepted = self._send_past_rate_limit(leader, proposal)
        if accepted:
            report(Detail("the server accepted the snapshot"))
        else:
            report("the server's response was lost: finding out whether it applied the snapshot")
        inventory = proposal.contents.inventory
        return Submitted(
            before=before,
            leader=leader,
            accepted=accepted,
            seals=proposal.seals,
            automatic_seal=inventory.seal_in_words if inventory.seal and inventory.seal.automatic else "",
            other_seal=seal_afterwards(proposal).type != proposal.seal.type,
            marker_until=marker_until,
        )

    def _prepare(self, proposal: Proposal, watch_seconds: float) -> tuple[Leader, HealthSample, float]:
        """Check that the server is still the proposed one. Returns leader, nodes, and the marker's end."""
        leader = self._server.find_leader()
        shown = proposal.leader
        if leader.cluster_id != shown.cluster_id:
            why = f"{leader.address} belongs to another cluster than {shown.address} did at the confirmation"
            raise RestoreError(self._doing, why)
        if leader.version != shown.version:
            compare_versions(proposal.location, proposal.version, leader.version, force=self._settings.force)
        self._server.login.ensure(leader)
        leader = find_receiver(self._server.bao, leader, follow=self._settings.follow_leader)
        written = self._context.clock.monotonic()
        lives = self._server.bao.write_marker(leader, watch_seconds + MARKER_RESERVE)
        sample = self._server.sample()
        if not sample.led_by(leader):
            raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
        return leader, sample, written + lives - CLOCKS_DIFFER if lives > CLOCKS_DIFFER else 0.0

    def _send_past_rate_limit(self, leader: Leader, proposal: Proposal) -> bool:
        """As `_send`. A rate limit refuses a request before the server reads it, so it is sent again."""
        waited = 0.0
        while True:
            try:
                return self._send(leader, proposal)
            except ServerThrottledError as error:
                pause = pause_after_refusal(waited, error.retry_after)
                if pause is None:
                    raise
            pause_for_rate_limit(self._context, pause, "the server rate-limited the snapshot")
            waited += pause

    def _send(self, leader: Leader, proposal: Proposal) -> bool:
        """Whether the server accepted it. False: its answer was lost. Raises if nothing was applied."""
        cancellation = self._context.cancellation
        chunks = ahead(self._source.again(proposal.stored, proposal.contents), cancellation)
        self.begun = True
        try:
            with closing(chunks), cancellation.closing(self._server.bao.interrupt):
                self._server.bao.restore(leader, chunks, proposal.contents.size, force=proposal.force)
        except RestoreUnknownError:
            return False
        except (RestoreCutOffError, LeaderLostError):
            cancellation.raise_if_cancelled()  # cut off because the run must end
            raise
        except BaoBackupError:
            raise
        except Exception as error:
            if not self._source.whole:
                raise
            why = InternalError.unforeseen("send", error).why
            raise RestoreUnknownError(f"restore {proposal.location} to {leader.address}", why) from error
        return True


def find_receiver(bao: Bao, leader: Leader, *, follow: bool) -> Leader:
    """The leader at such an address, which later calls prefer. Needs the login, and changes nothing.

    Args:
        bao: the cluster.
        leader: at the address at which it was found.
        follow: whether the address that the leader advertises may be used, although it is not configured.

    Raises UncertainNodeError if there is none, LeaderLostError or LeaderError.
    """
    route = bao.route(leader)
    if route.direct:
        return leader
    members = bao.members(leader)
    if found := _among_addresses(bao, leader, members):
        return found
    if not follow or not route.leader_address:
        raise uncertain_node_error(leader, route)
    try:
        bao.prefer(route.leader_address)
    except ConfigurationError as error:
        raise uncertain_node_error(leader, route, followed=error.summary) from error
    if found := _among_addresses(bao, leader, members):
        return found
    own = bao.nodes()[0]
    said = "it may reach other nodes than this cluster's leader" if own.leader else own.description
    raise uncertain_node_error(leader, route, followed=f"{own.address}: {said}")


def _among_addresses(bao: Bao, leader: Leader, members: tuple[str, ...] | None) -> Leader | None:
    nodes = bao.nodes()
    active = [node.leader for node in nodes if node.leader and node.leader.cluster_id == leader.cluster_id]
    if not active:
        raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
    for candidate in active:
        if reaches_leader(bao.route(candidate), nodes, members):
            bao.prefer(candidate.address)
            return candidate
    return None
