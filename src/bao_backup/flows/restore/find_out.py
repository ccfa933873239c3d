"""Finds out, at any time after a restore, whether a server has the backup's data or the old data.

Changes nothing on the server, apart from logging in and revoking that token.
"""

from collections.abc import Callable, Sequence
from functools import cache

from bao_backup.core import shell
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreUnknownError
from bao_backup.core.errors.server import LeaderError, LeaderLostError, LoginError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.data_origin import describe_similarity
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.standby_check import Freshness, NodeCheck, RestoreChanges, lagging_nodes
from bao_backup.core.restore.standbys import (
    infer_server_namespace,
    lagging_first,
    sort_for_restart,
    standbys_serve_reads,
    steps_for_lagging_nodes,
)
from bao_backup.core.server.nodes import Leader, StaleStandbys
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.core.values import Value
from bao_backup.flows.catalog.find import complete_key
from bao_backup.flows.restore.compare import StoredSnapshot, compare_with_server, diff_stored_snapshots
from bao_backup.flows.restore.neighbours import BetterMatch, Neighbours
from bao_backup.flows.restore.past_restores import find_safety_backup
from bao_backup.flows.restore.printed_tls import tls_for_commands
from bao_backup.flows.restore.session import RestoreRetryPolicy, RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.restore.standbys import (
    Membership,
    check_nodes,
    find_direct_leader,
    find_lagging_standbys,
    find_standbys_and_leader,
    read_membership,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.storage.real_times import read_backup_time
from bao_backup.ports import Bao, Store

#: Every server has this policy. It shows whether a login may read policies.
_POLICY_PROBE_PATH = "sys/policies/acl/default"
_SAFETY_BACKUP_HINT = (
    "give the safety backup of the restore: --former KEY; bao-backup list --class pre-restore shows it"
)
_MANUAL_CHECK_HINT = (
    "check the server's data yourself; its origin is unclear after another restore or many changes"
)


class FindOutResult(Value, frozen=True, kw_only=True):
    """The result for a server with the backup's data."""

    #: The backup's location, for display.
    location: str
    leader: Leader
    comparison: RecordComparison
    #: Whether each node serves that data. Empty for a single node. If standbys serve no reads, lists only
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
    """Check whether a past restore was applied, by comparing the server's records with the backup's.

    Args:
        settings: the restore's settings, which select the backup and the server.
        former: the key of the safety backup, which holds the data from before. Empty if there is none.
        bao: the server's client.
        source: the store that holds the backup.
        safety: the store that holds `former`.
        context: the run's context.
        trusted: the trusted signing keys, as in the restore.
        retry: how often and how long to retry.

    Raises RestoreNotAppliedError if the server has the data from before, RestoreUnknownError if the records
    do not show the origin, and any error from reading the snapshots.
    """
    stored, location = BackupSource(settings, source, context, trusted=trusted).find()
    backup = StoredSnapshot(source, stored, context.identities)
    before = None
    restore_time = context.clock.now()
    if former and safety is not None and settings.safety is not None:
        former = complete_key(safety, settings.safety.prefix, former, (), context)
        safety_object = safety.head(former)
        before = StoredSnapshot(safety, safety_object, context.identities)
        restore_time = read_backup_time(safety, former, safety_object.modified)
    server = RestoreServer(bao, settings.logins, context, retry or RestoreRetryPolicy())
    neighbours = Neighbours(source, stored.key, former, restore_time, context.identities)

    def compare() -> tuple[Leader, RecordComparison, BetterMatch | None]:
        leader = server.find_leader()

        def compare_with(alternative: StoredSnapshot | None) -> RecordComparison:
            server.login.ensure(leader)
            return compare_with_server(bao, leader, backup, alternative, context)

        context.reporter.report(f"comparing the records of {leader.address} with those of {location}")
        comparison = server.login.read_with_any(lambda: compare_with(before))
        # Only the safety backup dates the restore. Without it, any backup taken since would match better.
        check_neighbours = before is not None and comparison.origin is not DataOrigin.BEFORE
        better_match = neighbours.find_better_match(compare_with) if check_neighbours else None
        return leader, comparison, better_match

    @cache
    def get_membership() -> Membership:
        return read_membership(bao, find_direct_leader(bao) or bao.find_leader(), context.cancellation)

    def check_standbys() -> tuple[tuple[NodeCheck, ...], StaleStandbys | None]:
        leader = bao.find_leader()
        server.login.ensure(leader)
        get_changes = cache(
            lambda: _read_restore_changes(backup, before, source, stored.key, bao.members(leader), context)
        )
        if standbys_serve_reads(leader):
            # Before the login changes: the usual administrator may read policies, but not the Raft members.
            membership = get_membership()
            if server.login.denied and bao.read_without_forwarding(leader, _POLICY_PROBE_PATH).status != 200:
                server.login.use_denied_login(leader)
            nodes = check_nodes(bao, leader, membership, get_changes, context.cancellation)
        else:
            nodes = find_lagging_standbys(bao, leader, bao.nodes(), context.cancellation)
        return nodes, _find_nodes_to_restart(settings, bao, leader, nodes, get_changes, get_membership)

    nodes: tuple[NodeCheck, ...] = ()
    stale = None
    unchecked_warning = ""
    try:
        leader, comparison, better_match = server.retry(compare)
        if comparison.origin is not DataOrigin.BEFORE:
            try:
                nodes, stale = server.retry(check_standbys)
            except (LeaderError, LeaderLostError, LoginError) as error:
                unchecked_warning = f"the standbys were not checked: {error.summary}"
    finally:
        revoke_failure = server.login.release(may_be_gone=False)
    if better_match is not None or comparison.origin is DataOrigin.UNKNOWN:
        # An error is raised below, so no result will carry the checks.
        _report_node_checks(nodes, stale, unchecked_warning, context)
    _raise_unless_restored(f"compare {leader.address} with {location}", comparison, better_match)
    revoke_warning = f"the login token was not revoked: {revoke_failure}" if revoke_failure else ""
    return FindOutResult(
        location=location,
        leader=leader,
        comparison=comparison,
        nodes=nodes,
        stale_standbys=stale,
        warnings=tuple(
            filter(None, (revoke_warning, unchecked_warning, comparison.caveat, *neighbours.warnings))
        ),
    )


def _report_node_checks(
    checks: Sequence[NodeCheck], stale: StaleStandbys | None, warning: str, context: RunContext
) -> None:
    """Report each node's verdict and `warning`, and the next steps if a node is behind the leader."""
    verdicts = [check.describe() for check in checks]
    for line in filter(None, (*verdicts, warning)):
        context.reporter.report(line)
    # A node that is behind needs attention, whichever data the cluster has.
    if stale and (lagging := lagging_nodes(checks)):
        for line in steps_for_lagging_nodes(lagging, stale):
            context.reporter.report(line)


def _read_restore_changes(
    backup: StoredSnapshot,
    before: StoredSnapshot | None,
    store: Readable,
    key: str,
    members: Sequence[str] | None,
    context: RunContext,
) -> RestoreChanges | None:
    """Return the policies and mounts that the restore changed, or None without a readable safety backup.

    Compares the restored `backup`, which is `key` in `store`, with the safety backup `before`. If `before` is
    None, the folder of `key` is searched for the newest safety backup, skipping those that were taken from
    other servers than the Raft `members`.
    """
    try:
        if before is None and store.location:
            prefix = key.rpartition("/")[0]
            backups = build_catalog(store.list(prefix), prefix)
            newest = find_safety_backup(store, backups, members)
            if newest is not None and newest.key != key:
                before = StoredSnapshot(store, store.head(newest.key), context.identities)
        return diff_stored_snapshots(before, backup, context.cancellation) if before else None
    except (StorageError, VerificationError, IdentityError) as error:
        context.reporter.report(f"the safety backup cannot be read: {error.summary}")
        return None


def _find_nodes_to_restart(
    settings: RestoreSettings,
    bao: Bao,
    leader: Leader,
    nodes: Sequence[NodeCheck],
    get_changes: Callable[[], RestoreChanges | None],
    get_membership: Callable[[], Membership],
) -> StaleStandbys | None:
    """Return the nodes that need a restart, or None if no node is stale.

    Normally only the stale standbys need one. All nodes, including the leader, need one if a standby no
    longer receives the leader's writes, or if the backup may be from another cluster. In that case, restarted
    nodes could get another Raft TLS key than the nodes that keep running.
    """
    stale = sort_for_restart(check.node for check in nodes if check.state is Freshness.STALE)
    if not stale:
        return None
    behind = lagging_nodes(nodes)
    membership = get_membership()
    leader_node = None
    if behind or (changes := get_changes()) is None or changes.identity_changed:
        standbys, leader_node = find_standbys_and_leader(bao, leader, bao.nodes(), membership)
        stale = lagging_first(standbys, behind)
    return StaleStandbys(
        nodes=stale,
        unseal_with="" if bao.seal(leader).automatic else "the unseal keys from the time of the backup",
        namespace=infer_server_namespace([check.node.address for check in nodes], ""),
        leader=leader_node,
        product=leader.product,
        tls=tls_for_commands(settings),
        voters=membership.voters,
    )


def _raise_unless_restored(
    doing: str, comparison: RecordComparison, better_match: BetterMatch | None
) -> None:
    """Raise unless the comparison shows that the server holds this backup's data."""
    counts = comparison.describe()
    if better_match is not None:
        why = f"{describe_similarity(*better_match)}; it holds {counts}"
        hint = (
            f"run this again with --key {shell.quote(better_match.key)}, or check the server's data yourself"
        )
        raise RestoreUnknownError(doing, why, hint=hint)
    if comparison.origin is DataOrigin.BEFORE:
        raise RestoreNotAppliedError(doing, f"it still holds the data from before the restore: {counts}")
    if comparison.origin is DataOrigin.UNKNOWN:
        why = f"the origin of its data is unknown: it holds {counts}: {comparison.unknown_origin_reason}"
        raise RestoreUnknownError(
            doing, why, hint=_MANUAL_CHECK_HINT if comparison.with_before else _SAFETY_BACKUP_HINT
        )
