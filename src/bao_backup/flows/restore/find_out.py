"""Finds out, at any time after a restore, whether a server has the backup's data or the old data.

Changes nothing but the login, which is obtained and revoked.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import PRE_RESTORE_KIND
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreUnknownError
from bao_backup.core.errors.server import LeaderError, LeaderLostError, LoginError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.compatibility import is_from_other_servers
from bao_backup.core.restore.data_origin import describe_likeness
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.standby_check import Freshness, NodeCheck, Undone
from bao_backup.core.restore.standbys import (
    in_restart_order,
    namespace_of_servers,
    restart_steps,
    standbys_serve_reads,
)
from bao_backup.core.server.nodes import Leader, StaleStandbys
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.core.values import Value
from bao_backup.flows.catalog.find import complete_key
from bao_backup.flows.restore.compare import StoredSnapshot, compare_stored, compare_with_server
from bao_backup.flows.restore.neighbours import Neighbours, Rival, time_of
from bao_backup.flows.restore.session import RestoreRetryPolicy, RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.restore.standbys import check_nodes, find_behind, find_every_node, read_membership
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.verify.source import find_receipt
from bao_backup.ports import Bao, Store

_GIVE_FORMER = (
    "give the safety backup of the restore: --former KEY; bao-backup list --class pre-restore shows it"
)
_LOOK = "check the server's data yourself; its origin is unclear after another restore or many changes"
_ASK_FOR_RIVAL = "run this again with --key {key}, or check the server's data yourself"


class FindOutResult(Value, frozen=True, kw_only=True):
    """The result for a server with the backup's data."""

    #: The backup, for people.
    location: str
    leader: Leader
    comparison: RecordComparison
    #: Whether each node answers with that data. Empty for one node. Where standbys serve no reads, only
    #: those that are behind the leader.
    nodes: tuple[NodeCheck, ...] = ()
    #: The nodes that are stale, with what their restart needs.
    stale_standbys: StaleStandbys | None = None
    #: Why the login was not revoked, which records differ, and which neighbours were not compared.
    warnings: tuple[str, ...] = ()


def find_out(
    settings: RestoreSettings,
    former: str,
    *,
    bao: Bao,
    source: Readable,
    safety: Store | None,
    context: RunContext,
    trusted: Sequence[PublicKey] = (),
    retry: RestoreRetryPolicy | None = None,
) -> FindOutResult:
    """Compare the server's records with those of the backup and of its neighbours.

    Args:
        settings: of the restore: which backup, and which server.
        former: the key of the safety backup, which holds the data from before; empty where there is none.
        bao: the server.
        source: where the backup is.
        safety: where `former` is.
        context: of the run.
        trusted: as of the restore.
        retry: how often and how long to try.

    Raises RestoreNotAppliedError if the server has the data from before, RestoreUnknownError if the records
    do not show the origin, and errors of reading.
    """
    stored, location = BackupSource(settings, source, context, trusted=trusted).find()
    backup = StoredSnapshot(source, stored, context.identities)
    before, until = None, context.clock.now()
    if former and safety is not None and settings.safety is not None:
        former = complete_key(safety, settings.safety.prefix, former, (), context.reporter)
        kept = safety.head(former)
        before, until = (
            StoredSnapshot(safety, kept, context.identities),
            time_of(safety, former, kept.modified),
        )
    server = RestoreServer(bao, context, retry or RestoreRetryPolicy())
    neighbours = Neighbours(source, stored.key, former, until, context.identities)

    def compare() -> tuple[Leader, RecordComparison, Rival | None]:
        leader = server.find_leader()

        def compare_with(third: StoredSnapshot | None) -> RecordComparison:
            server.login.ensure(leader)
            return compare_with_server(bao, leader, backup, third, context)

        context.reporter.report(f"comparing the records of {leader.address} with those of {location}")
        comparison = compare_with(before)
        # Without the time of the restore, a backup that was taken since would look like a rival.
        ask = before is not None and comparison.origin is not DataOrigin.BEFORE
        return leader, comparison, neighbours.find_rival(compare_with) if ask else None

    def check() -> tuple[tuple[NodeCheck, ...], StaleStandbys | None]:
        leader = bao.find_leader()
        server.login.ensure(leader)
        undone = cache(lambda: _find_undone(backup, before, source, stored.key, bao.members(leader), context))
        if standbys_serve_reads(leader):
            nodes = check_nodes(bao, leader, undone, context.cancellation)
        else:
            nodes = find_behind(bao, leader, context.cancellation)
        return nodes, _to_restart(bao, leader, nodes, undone, context)

    nodes: tuple[NodeCheck, ...] = ()
    stale, unchecked = None, ""
    try:
        leader, comparison, rival = server.retry(compare)
        if comparison.origin is not DataOrigin.BEFORE:
            try:
                nodes, stale = server.retry(check)
            except (LeaderError, LeaderLostError, LoginError) as error:
                unchecked = f"the standbys were not checked: {error.summary}"
    finally:
        why = server.login.release(may_be_gone=False)
    if rival is not None or comparison.origin is DataOrigin.UNKNOWN:  # no result will carry them
        for line in filter(None, (*(each.describe() for each in nodes), unchecked)):
            context.reporter.report(line)
        if stale and any(check.behind for check in nodes):  # whichever data the cluster has
            for line in "\n".join(restart_steps(stale)).splitlines():
                context.reporter.report(line)
    _raise_unless_backup(f"compare {leader.address} with {location}", comparison, rival)
    unrevoked = why and f"the login token was not revoked: {why}"
    return FindOutResult(
        location=location,
        leader=leader,
        comparison=comparison,
        nodes=nodes,
        stale_standbys=stale,
        warnings=tuple(filter(None, (unrevoked, unchecked, comparison.doubt, *neighbours.warnings))),
    )


def _find_undone(
    backup: StoredSnapshot,
    before: StoredSnapshot | None,
    store: Readable,
    key: str,
    members: Sequence[str] | None,
    context: RunContext,
) -> Undone | None:
    """What the restore changed, by the given safety backup or these servers' newest. None without one."""
    try:
        if before is None and store.location:
            prefix = key.rpartition("/")[0]
            backups = catalogue(store.list(prefix), prefix)
            safety = (backup for backup in backups if backup.kind == PRE_RESTORE_KIND)
            newest = next((one for one in safety if not _is_of_others(store, one.key, members)), None)
            if newest is not None and newest.key != key:
                before = StoredSnapshot(store, store.head(newest.key), context.identities)
        return compare_stored(before, backup, context.cancellation) if before else None
    except (StorageError, VerificationError, IdentityError) as error:
        context.reporter.report(f"the safety backup cannot be read: {error.summary}")
        return None


def _is_of_others(store: Readable, key: str, members: Sequence[str] | None) -> bool:
    """A restore with --to leaves the safety backup of those servers in the cluster's folder."""
    receipt = find_receipt(store, key)
    return receipt is not None and is_from_other_servers(receipt.snapshot.servers, members)


def _to_restart(
    bao: Bao,
    leader: Leader,
    nodes: Sequence[NodeCheck],
    undone: Callable[[], Undone | None],
    context: RunContext,
) -> StaleStandbys | None:
    """The stale nodes. Every node if one is cut off, or if restarting only some could cut one off."""
    stale = in_restart_order(check.node for check in nodes if check.state is Freshness.STALE)
    if not stale:
        return None
    behind = {(check.node.address, check.node.ip) for check in nodes if check.behind}
    last = None
    if behind or (changes := undone()) is None or changes.identity:
        known = read_membership(bao, leader, context.cancellation)
        standbys, last = find_every_node(bao, leader, bao.nodes(), known)
        # The quorum needs those that are behind while another node restarts.
        stale = tuple(sorted(standbys, key=lambda standby: (standby.address, standby.ip) not in behind))
    return StaleStandbys(
        nodes=stale,
        unseal_with="" if bao.seal(leader).automatic else "the unseal keys from the time of the backup",
        namespace=namespace_of_servers([check.node.address for check in nodes], ""),
        leader=last,
        product=leader.product,
    )


def _raise_unless_backup(doing: str, comparison: RecordComparison, rival: Rival | None) -> None:
    figures = comparison.describe()
    if rival is not None:
        why = f"{describe_likeness(*rival)}; it holds {figures}"
        raise RestoreUnknownError(doing, why, hint=_ASK_FOR_RIVAL.format(key=rival.key))
    if comparison.origin is DataOrigin.BEFORE:
        raise RestoreNotAppliedError(doing, f"it still holds the data from before the restore: {figures}")
    if comparison.origin is DataOrigin.UNKNOWN:
        why = f"the origin of its data is unknown: it holds {figures}: {comparison.why_unknown}"
        raise RestoreUnknownError(doing, why, hint=_LOOK if comparison.with_before else _GIVE_FORMER)
