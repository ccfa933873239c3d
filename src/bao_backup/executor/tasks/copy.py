"""The task `copy`: brings one target up to date with the primary and the fallback targets.

It carries out the plan that `executor.targets.copy_plan` makes.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

import msgspec

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import count_damaged
from bao_backup.core.catalog.names import display_id, plain_key
from bao_backup.core.catalog.plaintext import first_plain_after_encryption
from bao_backup.core.catalog.selection import newest_good
from bao_backup.core.errors.base import BaoBackupError, PartialSuccessError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.retention.continuity import fork_hint
from bao_backup.core.retention.plan import count_deferred_deletions, spare_backup
from bao_backup.core.retention.turns import FolderHistory
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import SecondaryRules
from bao_backup.core.targets.copies import (
    missing_copies,
)
from bao_backup.core.targets.emptied import Holdings, summarize_holdings
from bao_backup.executor.targets.copy_plan import (
    CopyPlan,
    CopyRequest,
    CopySource,
    describe_plain_copies,
    plan_route,
    select_in_target,
)
from bao_backup.executor.targets.copy_route import (
    RouteOutcome,
    SourceRole,
    describe_skipped,
    execute_route,
    list_backups,
)
from bao_backup.executor.targets.selected import OpenTarget
from bao_backup.executor.tasks import prune
from bao_backup.executor.tasks.verdicts import result_from_verdicts
from bao_backup.flows.attestations.history import find_emptying_discard
from bao_backup.flows.attestations.restores import hand_over_restores
from bao_backup.flows.catalog.unmanaged import read_cluster_id
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.retention.plan import JustifiedPlan
from bao_backup.flows.retention.turns import check_newest_is_own
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.default_lock import LockCheck, check_default_lock
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.verify.verdicts import VerifiedBackup

_UNCHECKED_LOCK = LockCheck(is_unchecked=True)


class Holds(NamedTuple):
    """The `shrunk` and `forked` marks that put a target's retention on hold, as fields of `Result`."""

    shrunk: str = ""
    forked: str = ""
    loss: str = ""


@dataclass(frozen=True)
class CopyOutcome:
    """What a copy did."""

    location: str
    routes: Sequence[RouteOutcome]
    #: Why the run ended before all were copied.
    error: BaoBackupError | None
    warnings: tuple[str, ...]
    #: How many good backups have no copy because they are older than the selection.
    too_old: int = 0
    #: The locations of the sources.
    sources: tuple[str, ...] = ()
    holds: Holds = field(default_factory=Holds)
    #: Whether the first route copied in the reverse direction: from a fallback into the primary target.
    has_handover: bool = False
    #: How many backups in the destination are recorded as damaged, or lost. None: unknown.
    damaged: int | None = None
    holdings: Holdings | None = None
    #: Whether the destination's bucket has the default lock that `s3.objectLock` declares.
    lock: LockCheck = _UNCHECKED_LOCK
    #: See `Result.repetitions`.
    repetitions: tuple[str, ...] = ()

    @property
    def verdicts(self) -> list[VerifiedBackup]:
        """The verdicts of all routes."""
        return [verified for route in self.routes for verified in route.verdicts]


def execute(request: CopyRequest, planned: CopyPlan, context: RunContext) -> CopyOutcome:
    """Copy the backups that are missing from the destination, and apply its retention."""
    destination = request.destination
    prefix = request.selected.prefix
    rules = request.rules
    outcomes: list[RouteOutcome] = []
    if planned.handover is not None:
        outcomes.append(
            execute_route(planned.handover, request.inventory_drop_percent, context, routine=request.routine)
        )
    # The destination's retention must not delete backups that have not reached the primary target yet.
    handed_over = not any(
        verdict.exit_code == StorageError.exit_code for outcome in outcomes for verdict in outcome.verdicts
    )
    copies = planned.copies
    since = request.selection.since
    too_old: list[StoredBackup] = []
    for source in planned.sources:
        if any(outcome.error for outcome in outcomes):
            break
        policy = rules.policy if rules else None
        route = plan_route(
            _with_times_to_filter(source, request),
            destination,
            copies,
            request.selection,
            policy,
            context.clock.now(),
            repairs_primary=request.repairs_primary,
        )
        outcomes.append(
            execute_route(route, request.inventory_drop_percent, context, routine=request.routine)
        )
        uncopied = missing_copies(route.backups, copies)
        too_old += (backup for backup in uncopied if since is not None and backup.real_time < since)
        if not outcomes[-1].error and (route.missing or any(copy.marked for copy in copies)):
            copies = list_backups(destination, prefix)
    error = next((outcome.error for outcome in outcomes if outcome.error), planned.error)
    if error is None and handed_over and rules and rules.prunes:
        error = _prune_destination(request, rules, copies, planned.sources, context)
    if error is None and rules:
        _hand_over_restores(request, planned, context)
    damaged = None if error else count_damaged(copies)
    warnings = [*planned.warnings, *(warning for outcome in outcomes for warning in outcome.warnings)]
    lock = _UNCHECKED_LOCK
    is_partial = False
    if error is None:
        lock = check_default_lock(destination.store, destination.target)
        warnings += lock.warnings
        # A routine copy has not failed: its result tells the manager or the backup run.
        error = None if request.routine else _find_failed_guarantee(outcomes, lock.error)
        is_partial = error is not None
    warnings += _describe_gap(destination, too_old, planned.copies)
    hold_warnings = tuple(_describe_destination_holds(destination, copies, planned.sources))
    of_pins = (warning for outcome in outcomes for warning in outcome.unexempted.repetitions)
    # A copy that failed for another reason would tell of them in no other way.
    failed_guarantees = (*lock.repetitions, *of_pins) if request.routine or is_partial else ()
    return CopyOutcome(
        location=destination.location,
        routes=outcomes,
        error=error,
        warnings=(*dict.fromkeys(warnings), *hold_warnings),
        repetitions=_find_repetitions(request, planned, hold_warnings, failed_guarantees),
        too_old=len({plain_key(backup.key) for backup in too_old}),
        sources=tuple(source.selected.target.location for source in planned.sources),
        holds=_find_holds(destination, copies),
        has_handover=planned.handover is not None,
        damaged=damaged,
        holdings=summarize_holdings(
            destination.store.location,
            destination.target.endpoint,
            prefix,
            copies,
            was_empty=not planned.copies,
            discarded=None if planned.copies else find_emptying_discard(destination.store, prefix),
        ),
        lock=lock,
    )


def _hand_over_restores(request: CopyRequest, planned: CopyPlan, context: RunContext) -> None:
    """If one end of the copy is the primary target, give it the other end's restore records."""
    source, destination = request.selected.store, request.destination.store
    prefix = request.selected.prefix
    now = context.clock.now()
    try:
        if request.repairs_primary:
            hand_over_restores(source, planned.sources[0].backups, destination, prefix, now)
        elif request.role is SourceRole.PRIMARY and not request.into_primary:
            hand_over_restores(destination, planned.copies, source, prefix, now)
    except StorageError as error:  # the copies are complete, and the next run tries again
        context.reporter.report(f"cannot copy the restore records into the primary target: {error.why}")


def _find_repetitions(
    request: CopyRequest, planned: CopyPlan, holds: tuple[str, ...], failed_guarantees: tuple[str, ...]
) -> tuple[str, ...]:
    """Return the warnings that would repeat a finding.

    The command `copy` has no findings but its failure, which the `failed_guarantees` about a lock or a pin
    cause. `holds` are the warnings about the destination's marks.
    """
    if not request.routine:
        return failed_guarantees
    observed = (*holds, *failed_guarantees)
    plain_copies = describe_plain_copies(request.destination)
    # If the source has stopped encrypting, too, its backup has raised `EncryptionStopped`.
    if plain_copies in planned.warnings and first_plain_after_encryption(planned.sources[0].backups):
        return (*observed, plain_copies)
    return observed


def _find_failed_guarantee(
    outcomes: Sequence[RouteOutcome], missing_lock: PartialSuccessError | None
) -> PartialSuccessError | None:
    """Return the first exemption error, or else `missing_lock`, unless a failed copy matters more."""
    if any(verdict.exit_code for outcome in outcomes for verdict in outcome.verdicts):
        return None
    return next(filter(None, (outcome.unexempted.error for outcome in outcomes)), missing_lock)


def outcome_when_not_due(request: CopyRequest, planned: CopyPlan) -> CopyOutcome:
    """Return the outcome of a copy that is not due yet. It still reports the destination's holds."""
    warnings = tuple(_describe_destination_holds(request.destination, planned.copies, planned.sources))
    return CopyOutcome(
        request.destination.location,
        (),
        None,
        warnings,
        holds=_find_holds(request.destination, planned.copies),
        repetitions=warnings,
    )


def _find_holds(target: OpenTarget, backups: Sequence[StoredBackup]) -> Holds:
    """Describe the `shrunk` and `forked` marks among a target's backups."""
    shrunk = next((backup.key for backup in backups if backup.shrunk), "")
    return Holds(
        shrunk.rpartition("/")[2], describe_fork(target.store, backups), describe_loss(target.store, backups)
    )


def build_result(outcome: CopyOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager: the run's error, the first failed backup, or the amount copied."""
    if outcome.error is not None:
        result = build_failure_result(
            outcome.error, started=started, finished=finished, warnings=outcome.warnings
        )
    else:
        result = result_from_verdicts(
            outcome.verdicts,
            reason="BackupsCopied",
            message=_describe_success(outcome),
            started=started,
            finished=finished,
            warnings=outcome.warnings,
        )
    pins = [route.unexempted for route in outcome.routes]
    return msgspec.structs.replace(
        result,
        **outcome.holds._asdict(),
        repetitions=result.repetitions + outcome.repetitions,
        damaged=outcome.damaged,
        left_out=sum(route.broken for route in outcome.routes),
        holdings=outcome.holdings,
        pin_not_exempt=any(unexempted.error for unexempted in pins),
        pin_danger=next(filter(None, (unexempted.danger for unexempted in pins)), ""),
        # A copy that was not due has no routes.
        pins_unchecked=not pins or any(unexempted.is_unchecked for unexempted in pins),
        lock_missing=outcome.lock.error is not None,
        lock_unchecked=outcome.lock.is_unchecked,
    )


def _describe_success(outcome: CopyOutcome) -> str:
    size = format_size(sum(verified.size for verified in outcome.verdicts))
    gaps = []
    if left_out := sum(route.skipped for route in outcome.routes):
        gaps.append(describe_skipped(left_out))
    if archived := sum(route.archived for route in outcome.routes):
        gaps.append(f"skipped: {format_count(archived, 'archived backup')}")
    if unsigned := sum(route.unsigned for route in outcome.routes):
        gaps.append(f"skipped: {format_count(unsigned, 'unsigned backup')}")
    if outcome.too_old:
        gaps.append(f"skipped: {format_count(outcome.too_old, 'backup')} older than maxAge or --since")
    copied = f"{format_count(len(outcome.verdicts), 'backup')} copied ({size})"
    if gaps:
        parts = [f"{copied} to {outcome.location}", *gaps]
    else:
        parts = [f"{copied}: {outcome.location} is up to date with {' and '.join(outcome.sources)}"]
    if outcome.has_handover:
        parts.append(
            f"{len(outcome.routes[0].verdicts)} of them were copied from there to the primary target"
        )
    return "; ".join(parts)


def _with_times_to_filter(source: CopySource, request: CopyRequest) -> CopySource:
    """Add the backups' real times for --since and --until. A routine copy's `maxAge` goes by the slot."""
    if request.routine or request.selection.is_all:
        return source
    return source._replace(backups=with_real_times(source.selected.store, source.backups, request.selection))


def _prune_destination(
    request: CopyRequest,
    rules: SecondaryRules,
    copies: Sequence[StoredBackup],
    sources: Sequence[CopySource],
    context: RunContext,
) -> BaoBackupError | None:
    """Apply the destination's retention, considering only its own backups. Return the error, if any.

    The copy of the sources' newest backup is always kept, regardless of the store's timestamps. If nobody
    tells the cluster's ID, retention acts on the cluster of the destination's newest backup. It is then
    skipped if that is not the sources' cluster.
    """
    newest_key = next((backup.key for source in sources for backup in newest_good(source.backups)), "")
    in_destination = select_in_target(request.selected, request.destination)
    prune_request = prune.PruneRequest(in_destination, rules.policy)
    try:
        if deferred_count := count_deferred_deletions(copies, prune_request.policy, context.clock.now()):
            count = format_count(deferred_count, "backup")
            context.reporter.report(f"retention in the target {rules.name} defers {count} to a later run")
            return None
        cluster_id = prune.identify_cluster(request.selected.settings, copies, prune_request.policy, context)
        justified = prune.justify(in_destination, copies, prune_request.policy, cluster_id, context)
        # Planning for the sources' cluster instead would delete a lost cluster's backups.
        if not cluster_id and not _is_for_sources_cluster(justified, sources, context):
            context.reporter.report(
                f"retention in the target {rules.name} is skipped: its newest backup belongs to another "
                f"cluster ({justified.cluster_id})"
            )
            return None
        pruned = prune.execute(
            prune_request, justified._replace(plan=spare_backup(justified.plan, newest_key)), context
        )
    except BaoBackupError as error:
        return error
    if pruned.outcome.dropped_count:
        context.reporter.report(f"retention in the target {rules.name}: {pruned.summary}")
    return pruned.error


def _is_for_sources_cluster(
    justified: JustifiedPlan, sources: Sequence[CopySource], context: RunContext
) -> bool:
    """Whether the plan is for the cluster of the sources' newest good backup, or either one is unknown.

    Raises if that source has backups of several clusters, except after a recovery.
    """
    if not justified.cluster_id:
        return True
    for source in sources:
        store = source.selected.store
        if source_id := read_cluster_id(store, source.backups):
            check_newest_is_own(
                store, source.backups, {}, context.cancellation, allowed=FolderHistory.RECOVERY
            )
            return source_id == justified.cluster_id
    return True


def _describe_gap(
    destination: OpenTarget, too_old: Sequence[StoredBackup], copies: Sequence[StoredBackup]
) -> Iterator[str]:
    """Yield a warning if backups taken after the destination's newest copy are now too old to be copied.

    This happens if no copy ran for longer than `maxAge`. `too_old` are the uncopied backups that `maxAge` or
    --since excludes. Those that predate the newest copy are ignored: their copies were pruned, or never
    wanted.
    """
    newest = next((copy.taken for copy in copies if copy.good), None)
    skipped = {plain_key(backup.key) for backup in too_old if newest is not None and backup.taken > newest}
    if skipped:
        count = format_count(len(skipped), "backup")
        yield (
            f"{destination.location} has a gap: maxAge or --since excludes {count} taken after its last copy"
        )


def _describe_destination_holds(
    destination: OpenTarget, copies: Sequence[StoredBackup], sources: Sequence[CopySource]
) -> Iterator[str]:
    """Yield a warning for the newest copy that is marked as shrunk or forked only in the destination.

    Such a mark puts the destination's retention on hold, and no backup run reports it.
    """
    marked_in_sources = {
        plain_key(backup.key) for source in sources for backup in source.backups if backup.marked
    }
    marked_copy = next(
        (copy for copy in copies if copy.marked and plain_key(copy.key) not in marked_in_sources), None
    )
    if marked_copy is None:
        return
    if fork := describe_fork(destination.store, [marked_copy]):
        yield f"in {destination.location}, {fork}; retention there is on hold: {fork_hint(fork)}"
    else:
        loss = describe_loss(destination.store, [marked_copy])
        command = f"bao-backup accept {shell.operands(display_id(marked_copy.key))}"
        yield f"in {destination.location}, {loss}; retention there is on hold until you run {command}"
