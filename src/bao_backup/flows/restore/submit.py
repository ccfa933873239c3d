"""Sends a verified snapshot to the leader, at most once.

The upload completes only if the snapshot is unchanged since its verification. It goes only to an address that
reaches the leader and no other node, which `find_direct_leader` selects.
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

#: How much longer the marker lives than the watch, to cover the upload and clock skew.
MARKER_RESERVE = 7200.0
#: The marker is ignored in its last seconds, because a new leader's clock may be ahead.
CLOCKS_DIFFER = 600.0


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
        self.begun = False

    def submit(self, proposal: Proposal, *, watch_seconds: float) -> Submitted:
        """Send the snapshot once. Returns what was sent, and whether the server accepted it.

        Args:
            proposal: the confirmed proposal.
            watch_seconds: how long the server will be watched.
        """
        leader, before, marker_expiry = self._server.retry(lambda: self._prepare(proposal, watch_seconds))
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
            marker_until=marker_expiry,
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
        leader = find_receiver(self._server.bao, leader, follow=self._settings.follow_leader)
        written_at = self._context.clock.monotonic()
        ttl = self._server.bao.write_marker(leader, watch_seconds + MARKER_RESERVE)
        sample = self._server.sample()
        if not sample.led_by(leader):
            raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
        marker_expiry = written_at + ttl - CLOCKS_DIFFER if ttl > CLOCKS_DIFFER else 0.0
        return leader, sample, marker_expiry

    def _send_past_rate_limit(self, leader: Leader, proposal: Proposal) -> bool:
        """Call `_send`, and retry while the server rate-limits the request.

        That is safe, because a rate limit rejects a request before the server reads it.
        """
        waited = 0.0
        while True:
            try:
                return self._send(leader, proposal)
            except ServerThrottledError as error:
                delay = pause_after_refusal(waited, error.retry_after)
                if delay is None:
                    raise
            pause_for_rate_limit(self._context, delay, "the server rate-limited the snapshot")
            waited += delay

    def _send(self, leader: Leader, proposal: Proposal) -> bool:
        """Upload the snapshot. Returns True if the server accepted it, and False if the response was lost.

        Raises if nothing was applied, and RestoreUnknownError for an unexpected error after the last chunk.
        """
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
    if direct := _among_addresses(bao, leader, members):
        return direct
    if not follow or not route.leader_address:
        raise uncertain_node_error(leader, route)
    try:
        bao.prefer(route.leader_address)
    except ConfigurationError as error:
        raise uncertain_node_error(leader, route, followed=error.summary) from error
    if direct := _among_addresses(bao, leader, members):
        return direct
    node = bao.nodes()[0]
    reason = "it may reach other nodes than this cluster's leader" if node.leader else node.description
    raise uncertain_node_error(leader, route, followed=f"{node.address}: {reason}")


def _among_addresses(bao: Bao, leader: Leader, members: tuple[str, ...] | None) -> Leader | None:
    """Prefer the first address that reaches only the leader, and return the leader there, or None."""
    nodes = bao.nodes()
    active = [node.leader for node in nodes if node.leader and node.leader.cluster_id == leader.cluster_id]
    if not active:
        raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
    for candidate in active:
        if reaches_leader(bao.route(candidate), nodes, members):
            bao.prefer(candidate.address)
            return candidate
    return None
