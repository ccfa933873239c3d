"""Restores one backup into uninitialised servers, in two steps like `run.RestoreFlow`.

`InitFlow.prepare` checks the backup, the servers and the unseal keys. `InitFlow.execute` initialises the
first node with throwaway keys, restores into it, and unseals it with the backup's keys. It then joins the
other nodes to it, and unseals them too.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.restore import RestoreError
from bao_backup.core.restore.compatibility import (
    backup_product,
    compare_versions,
    slow_read_warnings,
    snapshot_version,
)
from bao_backup.core.restore.init_outcome import (
    InitStage,
    JoinState,
    compare_cluster_ids,
    describe_unchecked,
    explain_init_failure,
    not_joined_error,
    remaining_init_steps,
)
from bao_backup.core.restore.initialization import (
    CompletedInit,
    InitProposal,
    check_new_node,
    check_no_tls_mismatch,
    check_none_initialized,
    describe_risks,
    no_server_error,
    require_backup_seal,
    split_new_and_absent,
    without_aliases,
)
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.snapshot.contents import Seal
from bao_backup.flows.restore.first_node import FirstNode
from bao_backup.flows.restore.other_nodes import OtherNodes
from bao_backup.flows.restore.printed_tls import tls_for_commands
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.restore.source import BackupSource, VerifiedSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.new_servers import NewServers


class CheckedKeys(NamedTuple):
    """The unseal keys needed to open a backup, and warnings about the further keys that the user gave."""

    shares: tuple[bytes, ...] = ()
    warnings: tuple[str, ...] = ()

    def __repr__(self) -> str:
        return "CheckedKeys(...)"


#: Reads the given unseal keys, and raises unless they open this backup. It may prompt the user.
CheckKeys = Callable[[SnapshotSource], CheckedKeys]


class _ServerStatuses(NamedTuple):
    configured: tuple[NodeStatus, ...]
    former: tuple[NodeStatus, ...]


class InitFlow:
    """One restore into new servers: `flow.execute(flow.prepare())`.

    Args:
        settings: the restore's settings.
        servers: the new servers.
        former: the servers at the cluster's former addresses. They are only checked to be uninitialised.
        source: finds and reads the backup.
        check_keys: validates the unseal keys. None if no keys are given.
        context: the run's context.
        retry: how often and how long to retry.
        lookup_warnings: warnings from the lookup across targets. The sequence grows while copies are read.
    """

    def __init__(
        self,
        settings: RestoreSettings,
        *,
        servers: NewServers,
        former: NewServers | None,
        source: BackupSource,
        check_keys: CheckKeys | None,
        context: RunContext,
        retry: RestoreRetryPolicy,
        lookup_warnings: Sequence[str] = (),
    ) -> None:
        self._lookup_warnings = lookup_warnings
        self._settings = settings
        self._servers = servers
        self._former = former
        self._source = source
        self._check_keys = check_keys
        self._context = context
        self._retry = retry
        self.started = context.clock.now()
        self._keys = CheckedKeys()
        self._proposal: InitProposal | None = None
        self._first_node: FirstNode | None = None
        self._other_nodes: OtherNodes | None = None
        #: The proposal's warnings.
        self.warnings: tuple[str, ...] = ()
        #: The key or the file of the backup, when it is known.
        self.key = settings.choice.key or settings.choice.file
        #: The Raft address of the first node, once it is initialised.
        self.servers: tuple[str, ...] | None = None

    @property
    def stage(self) -> InitStage:
        """How far the restore of the first node is known to have progressed."""
        return self._first_node.stage if self._first_node else InitStage.UNTOUCHED

    @property
    def joins(self) -> JoinState:
        """Where the other nodes may join, and which of them must restart before they get a key."""
        return self._other_nodes.state if self._other_nodes else JoinState()

    def explain_failure(self, error: BaoBackupError) -> BaoBackupError:
        """Return the error to report, with the server's state and the next steps in its hint."""
        return explain_init_failure(error, self.stage, self._proposal, self.joins)

    def prepare(self) -> InitProposal:
        """Verify the backup, then check the servers and the keys. Changes nothing."""
        started = self._context.clock.monotonic()
        backup = self._source.verify()
        reading_seconds = self._context.clock.monotonic() - started
        self.key = backup.stored.key
        contents = backup.contents
        # Set now, in case a check fails: the keys of an earlier cluster do not open this backup.
        self.warnings = (
            *self._lookup_warnings,
            *backup.warnings,
            *self._source.check_earlier_clusters(backup),
        )
        seal = require_backup_seal(contents.inventory, keys_given=self._check_keys is not None)
        configured, former = self._wait_for_new_server(seal, backup.receipt)
        nodes, absent = split_new_and_absent(configured)
        warnings = list(self.warnings)
        for node in nodes:
            check_new_node(node, contents.inventory, seal)
            warnings += self._compare_versions(backup, node)
        if self._check_keys is not None:
            snapshot = SnapshotSource(self._source.store, backup.stored, self._context, backup.receipt)
            self._keys = self._check_keys(snapshot)
        warnings += self._keys.warnings
        _, former_absent = split_new_and_absent(former)
        warnings += describe_risks(contents, seal, (*absent, *former_absent))
        self.warnings = tuple(dict.fromkeys(warnings))
        tls = tls_for_commands(self._settings)
        return InitProposal(
            namespace=self._settings.namespace,
            name=self._settings.name,
            leader=_as_leader(nodes[0]),
            nodes=tuple(Node(address=node.address, ip=node.ip, state=node.state) for node in nodes),
            seal=seal,
            stored=backup.stored,
            location=backup.location,
            contents=contents,
            receipt=backup.receipt,
            encrypted=backup.encrypted,
            force=True,
            warnings=(*self.warnings, *slow_read_warnings(reading_seconds)),
            new_nodes=nodes,
            absent=absent,
            has_keys=bool(self._keys.shares),
            tls=tls,
            ca_file=tls.ca_file,
            server_name=tls.server_name,
        )

    def _wait_for_new_server(self, seal: Seal, receipt: Receipt | None) -> _ServerStatuses:
        """Poll the servers until an uninitialised one responds. Raises LeaderError on timeout."""
        clock, cancellation, reporter, _ = self._context
        timeout = min(self._retry.leader_wait, self._retry.refused_wait)
        deadline = clock.monotonic() + timeout
        last_reported = ""
        while True:
            statuses = self._check_servers(seal, receipt)
            if any(node.state is NodeState.NOT_INITIALISED for node in statuses.configured):
                return statuses
            error = no_server_error(statuses.configured)
            remaining = cancellation.remaining
            if clock.monotonic() >= deadline or (
                remaining is not None and remaining <= 2 * self._retry.pause
            ):
                raise error
            if error.why != last_reported:
                reporter.report(f"waiting for a new server: {error.why} (up to {timeout:g} s)")
                reporter.report(error.hint)
                last_reported = error.why
            cancellation.wait(self._retry.pause)

    def _check_servers(self, seal: Seal, receipt: Receipt | None) -> _ServerStatuses:
        """Fetch the status of all servers. Raises if one of them is, or may be, initialised."""
        configured = self._servers.fetch_statuses()
        former = self._former.fetch_statuses() if self._former else ()
        check_none_initialized((*configured, *former), seal, receipt.cluster.id if receipt else "")
        check_no_tls_mismatch((*configured, *former))
        return _ServerStatuses(configured, former)

    def _compare_versions(self, backup: VerifiedSource, node: NodeStatus) -> tuple[str, ...]:
        version = snapshot_version(backup.contents, backup.receipt)
        products = (backup_product(backup.contents.inventory, version), node.product)
        force = self._settings.force
        return compare_versions(backup.location, version, node.version, force=force, products=products)

    def execute(self, proposal: InitProposal) -> CompletedInit:
        """Execute the proposed restore. The caller should pass any error to `explain_failure`."""
        if self._first_node is not None:
            raise InternalError(f"restore {proposal.location}", "this flow has initialised a server already")
        self._proposal = proposal
        # Check the servers again: the user may have taken a long time to confirm.
        current = self._check_servers(proposal.seal, proposal.receipt).configured
        if changed := [node.name for node in proposal.new_nodes if node not in current]:
            why = f"{', '.join(changed)} has changed since the confirmation"
            raise RestoreError(f"restore {proposal.location}", why, hint="run the command again")
        node = self._servers.node(proposal.new_nodes[0])
        self._first_node = first = FirstNode(node, proposal, self._source, self._context, self._retry)
        member = first.initialize()
        self.servers = (member.raft_address,)
        self._proposal = proposal = self._drop_aliases(proposal)
        others = proposal.new_nodes[1:]
        joining = OtherNodes(self._servers, others, self._keys.shares, self._context, self._retry)
        self._other_nodes = joining
        joining.find_addresses(node.status(), member.address)
        status = first.restore()
        if status.state is NodeState.SEALED and self._keys.shares:
            joining.probe()
            self.warnings += joining.warnings
            status = first.unseal(self._keys.shares)
        sealed = not status.is_unsealed
        if not sealed:
            others = joining.join(proposal.contents.meta.size)
        waiting = [other for other in others if not other.is_unsealed]
        if not sealed and not all(proposal.seal.automatic and other.awaits_restart for other in waiting):
            raise not_joined_error(proposal, self.joins, waiting)
        if sealed:
            evidence = f"{status.name} has the backup, and waits for its unseal keys"
        else:
            evidence = f"{status.name} leads the cluster {status.cluster_id}".rstrip()
        return CompletedInit(
            namespace=proposal.namespace,
            name=proposal.name,
            key=proposal.stored.key,
            size=proposal.contents.size,
            sha256=proposal.contents.sha256,
            raft_index=proposal.contents.meta.index,
            raft_term=proposal.contents.meta.term,
            leader=proposal.leader if sealed else _as_leader(status),
            started=self.started,
            finished=self._context.clock.now(),
            evidence=evidence,
            next_steps=remaining_init_steps(proposal, self.joins, sealed=sealed, waiting=waiting),
            warnings=(*self.warnings, *compare_cluster_ids(proposal, status)),
            not_checked=describe_unchecked(proposal, status),
            node=replace(member, address=status.address, ip=status.ip),
            awaiting_keys=sealed,
            restart_required=proposal.seal.automatic,
            joined=tuple(other.name for other in others if other.is_unsealed),
        )

    def _drop_aliases(self, proposal: InitProposal) -> InitProposal:
        """Drop the addresses that turn out to be aliases of the first node, with a warning for each."""
        statuses = [self._servers.node(node).status() for node in proposal.new_nodes]
        updated = without_aliases(proposal, statuses)
        self.warnings += updated.warnings[len(proposal.warnings) :]
        return updated


def _as_leader(node: NodeStatus) -> Leader:
    return Leader(
        address=node.address,
        ip=node.ip,
        version=node.version,
        product=node.product,
        cluster_id=node.cluster_id,
        cluster_name=node.cluster_name,
    )
