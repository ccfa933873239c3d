"""The task `copy`: brings one target up to date with the primary and the fallback targets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import NamedTuple

import msgspec

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key, count_damaged
from bao_backup.core.catalog.names import display_id, plain_key
from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED, Selection, find_encryption_stop, newest_good
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count, format_size
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.retention.plan import count_deferred_deletions, spare_backup
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import RunSettings, SecondaryRules
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT
from bao_backup.core.targets.copies import (
    as_copies,
    as_taken_by_fallback,
    missing_copies,
    offered_by_fallback,
    wanted_copies,
)
from bao_backup.core.targets.emptied import Holdings, summarize_holdings
from bao_backup.executor.targets.copy_route import (
    Route,
    RouteOutcome,
    SourceRole,
    describe_skipped,
    execute_route,
    list_backups,
)
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks import prune
from bao_backup.executor.tasks.verdicts import result_from_verdicts
from bao_backup.flows.backup.write_probe import backups_missing_error
from bao_backup.flows.catalog.unmanaged import describe_shared_folder
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.targets.copy import is_same_store
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store
from bao_backup.flows.verify.verify import VerifiedBackup
from bao_backup.wiring import open_store_at


@dataclass(frozen=True)
class CopyRequest:
    """Which backups to copy, and where to."""

    selected: SelectedBackups
    destination: OpenTarget
    selection: Selection
    #: The destination's rules. None if they are not known here.
    rules: SecondaryRules | None = None
    #: The role of the main source, which is the target of `selected`.
    role: SourceRole = SourceRole.PRIMARY
    #: Further fallback targets, by name, whose own backups are copied too.
    fallbacks: Mapping[str, BackupLocation] = field(default_factory=dict)
    #: The environment, which may hold the fallbacks' credentials. None: that of the process.
    environment: Mapping[str, str] | None = None
    #: The hint that tells the user how to repeat the copy with a private key.
    identity_hint: str = "give the private key of a recipient"
    #: Whether the copy is automatic: after a backup, or on a schedule. Such a copy warns only about the
    #: recipients of new copies.
    routine: bool = False

    @property
    def repairs_primary(self) -> bool:
        """Whether this is a manual copy from a secondary target into the primary one."""
        return self.role is SourceRole.SECONDARY and self.rules is not None and self.rules.name == PRIMARY

    @property
    def hands_over_encrypted(self) -> bool:
        """Whether a fallback that the user named gives its encrypted backups to a plain primary target.

        Without a private key, they arrive as they do in the automatic handover.
        """
        settings = self.selected.settings
        from_fallback = settings is not None and bool(settings.fallback)
        lacks_key = not self.destination.target.recipients and not self.selected.identities
        return self.repairs_primary and from_fallback and lacks_key

    @property
    def inventory_drop_percent(self) -> int:
        """The percentage of a mount's entries that may vanish before the backup is marked as shrunk."""
        settings = self.selected.settings
        return settings.inventory_drop_percent if settings else DEFAULT_DROP_PERCENT

    @property
    def into_primary(self) -> bool:
        """Whether the selected primary target is also the destination, leaving the fallbacks as sources."""
        return self.role is SourceRole.PRIMARY and self.rules is not None and self.rules.name == PRIMARY


class CopySource(NamedTuple):
    """A reachable source target, with its backups, newest first."""

    selected: SelectedBackups
    role: SourceRole
    backups: Sequence[StoredBackup]


@dataclass(frozen=True)
class CopyPlan:
    """The sources, and the backups that the destination already has."""

    sources: Sequence[CopySource]
    copies: Sequence[StoredBackup]
    #: If the destination is a fallback: the route of its own backups into the primary target.
    handover: Route | None
    #: The error of a source that could not be listed. The remaining fallbacks are still copied.
    error: BaoBackupError | None
    warnings: tuple[str, ...]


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

    @property
    def verdicts(self) -> list[VerifiedBackup]:
        """The verdicts of all routes."""
        return [verified for route in self.routes for verified in route.verdicts]


def open_copy_destination(
    settings: RunSettings | None, environment: Mapping[str, str] | None = None
) -> OpenTarget:
    """Open the secondary target of these settings. Raises ConfigurationError if there is none."""
    location = settings.copies if settings else None
    if settings is None or location is None:
        hint = "pass --into URL, or set spec.backup.secondaryTargets in the document"
        raise ConfigurationError("copy backups", "there is no secondary target", hint=hint)
    if settings.secondary:
        return open_target_fail_fast(location, environment)
    return OpenTarget(open_store_at(location, environment), location.target, location.credentials)


def open_target_fail_fast(location: BackupLocation, environment: Mapping[str, str] | None) -> OpenTarget:
    """Open a target that times out early if it does not respond, because other targets are waiting."""
    store = open_fail_fast_store(partial(open_store_at, location, environment), location.target)
    return OpenTarget(store, location.target, location.credentials)


def check_same_prefix(selected: SelectedBackups, url: str) -> None:
    """Raise ConfigurationError if the destination URL has a different path prefix from the source."""
    source_prefix = selected.target.path_prefix
    prefix = parse_target_url(url).path_prefix.strip("/")
    if prefix not in ("", source_prefix):
        why = f"a copy keeps its key, which begins with {source_prefix or selected.namespace}/"
        hint = f"remove {prefix} from --into; to move backups under {prefix}, copy their folders with rclone"
        raise ConfigurationError(f"copy to {url}", why, hint=hint)


def plan(request: CopyRequest, context: RunContext) -> CopyPlan:
    """List the backups in the destination and in all sources, and return the plan of the copy.

    Raises ConfigurationError if source and destination are the same, and IdentityError if backups from a
    secondary target must be decrypted but there is no private key.
    """
    selected = request.selected
    destination = request.destination
    same_folder = (
        not destination.target.provider.facts.remote and destination.store.location == selected.store.location
    )
    if (same_folder or request.into_primary) and not (request.into_primary and request.fallbacks):
        raise _same_location_error(destination)
    with destination.report_slow_listing(context.reporter):
        copies = list_backups(destination, selected.prefix)
    fallbacks, fallback_errors = _list_fallbacks(request, context)
    if request.into_primary:
        return CopyPlan(fallbacks, copies, None, next(iter(fallback_errors.values()), None), ())
    warnings = tuple(
        f"the fallback target {name} is unavailable, so backups only it has were not copied: {error.why}"
        for name, error in fallback_errors.items()
    )
    try:
        main_source = _list_main_source(request, copies, context)
    except StorageError as error:
        if not fallbacks:
            raise
        return CopyPlan(fallbacks, copies, None, error, warnings)
    sources = (main_source, *fallbacks)
    route = _plan_route(
        main_source,
        destination,
        copies,
        request.selection,
        None,
        context.clock.now(),
        repairs_primary=request.repairs_primary,
    )
    if route.decrypt_keys and request.role is SourceRole.SECONDARY and not selected.identities:
        count = format_count(len(route.decrypt_keys), "backup")
        why = f"that target is not encrypted, so {count} must be decrypted first; nothing was copied"
        raise IdentityError(f"copy to {destination.location}", why, hint=request.identity_hint)
    warnings += tuple(_describe_anomalies(request, sources, route))
    return CopyPlan(
        sources, copies, _plan_handover(request, main_source, copies, context.clock.now()), None, warnings
    )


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
        route = _plan_route(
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
        newest_key = next(
            (backup.key for source in planned.sources for backup in newest_good(source.backups)), ""
        )
        error = _prune_destination(request, rules, copies, newest_key, context)
    warnings = [*planned.warnings, *(warning for outcome in outcomes for warning in outcome.warnings)]
    warnings += _describe_gap(destination, too_old, planned.copies)
    return CopyOutcome(
        location=destination.location,
        routes=outcomes,
        error=error,
        warnings=(
            *dict.fromkeys(warnings),
            *_describe_destination_holds(destination, copies, planned.sources),
        ),
        too_old=len({plain_key(backup.key) for backup in too_old}),
        sources=tuple(source.selected.target.location for source in planned.sources),
        holds=_find_holds(destination, copies),
        has_handover=planned.handover is not None,
        damaged=None if error else count_damaged(copies),
        holdings=summarize_holdings(
            destination.store.location,
            destination.target.endpoint,
            prefix,
            copies,
            was_empty=not planned.copies,
        ),
    )


def outcome_when_not_due(request: CopyRequest, planned: CopyPlan) -> CopyOutcome:
    """Return the outcome of a copy that is not due yet. It still reports the destination's holds."""
    warnings = tuple(_describe_destination_holds(request.destination, planned.copies, planned.sources))
    return CopyOutcome(
        request.destination.location,
        (),
        None,
        warnings,
        holds=_find_holds(request.destination, planned.copies),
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
    return msgspec.structs.replace(
        result,
        **outcome.holds._asdict(),
        damaged=outcome.damaged,
        left_out=sum(route.broken for route in outcome.routes),
        holdings=outcome.holdings,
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


def _list_main_source(
    request: CopyRequest, copies: Sequence[StoredBackup], context: RunContext
) -> CopySource:
    """List the backups of the main source. `copies` are the backups in the destination.

    Raises StorageError if the listing fails. It also does so if the source is empty although the destination
    has good copies from it, which suggests an unmounted or lost disk.
    """
    selected = request.selected
    backups = selected.backups(context.reporter)
    if is_same_store(selected.store, request.destination.store, backups, copies):
        raise _same_location_error(request.destination)
    if not backups and _destination_is_mirror(request) and (newest := newest_good(copies)):
        error = backups_missing_error(selected.store, selected.prefix, newest[0].key)
        hint = f"{error.hint}; {request.destination.location} has {newest[0].key}"
        if request.rules is not None:
            options = ["--target-name", request.rules.name, "--into", selected.target_name]
            refill = f"bao-backup copy {shell.join(options)}"
            hint += f": if the disk was lost, copy the backups back using the cluster's document: {refill}"
        raise type(error)(error.doing, error.why, hint=hint)
    if request.hands_over_encrypted:
        backups = as_taken_by_fallback(backups)
    return CopySource(selected, request.role, backups)


def _list_fallbacks(
    request: CopyRequest, context: RunContext
) -> tuple[list[CopySource], dict[str, BaoBackupError]]:
    """List the fallback targets. Return the reachable ones, and the errors of the others by name."""
    sources = []
    errors: dict[str, BaoBackupError] = {}
    for name, location in request.fallbacks.items():
        try:
            selected = _select_in_target(
                request.selected, open_target_fail_fast(location, request.environment)
            )
            sources.append(CopySource(selected, SourceRole.FALLBACK, selected.backups(context.reporter)))
        except (StorageError, ConfigurationError) as error:
            errors[name] = error
    return sources, errors


def _destination_is_mirror(request: CopyRequest) -> bool:
    """Whether every backup in the destination is expected to have come from the main source.

    That is not so if either target is a fallback: a fallback destination also takes backups directly, and a
    fallback source has only some of the cluster's backups.
    """
    return request.role is not SourceRole.FALLBACK and not (request.rules and request.rules.fallback)


def _plan_handover(
    request: CopyRequest, source: CopySource, copies: Sequence[StoredBackup], now: datetime
) -> Route | None:
    """Plan the reverse copy, from a destination that is a fallback into the primary target.

    A fallback takes backups while the primary target fails, and hands them over later. `source` is the
    primary target, and `copies` are the backups in the destination. Return None if there is nothing to hand
    over.
    """
    rules = request.rules
    if request.role is not SourceRole.PRIMARY or rules is None or not rules.fallback:
        return None
    fallback = CopySource(
        _select_in_target(source.selected, request.destination), SourceRole.FALLBACK, copies
    )
    policy = rules.primary_policy or source.selected.retention
    route = _plan_route(fallback, source.selected.target, source.backups, Selection(), policy, now)
    return route if route.missing else None


def _with_times_to_filter(source: CopySource, request: CopyRequest) -> CopySource:
    """Add the backups' real times for --since and --until. A routine copy's `maxAge` goes by the slot."""
    if request.routine or request.selection.is_all:
        return source
    return source._replace(backups=with_real_times(source.selected.store, source.backups, request.selection))


def _plan_route(
    source: CopySource,
    destination: OpenTarget,
    copies: Sequence[StoredBackup],
    selection: Selection,
    policy: RetentionPolicy | None,
    now: datetime,
    *,
    repairs_primary: bool = False,
) -> Route:
    """Decide which backups to copy from one source to the destination.

    `copies` are the backups that the destination already has, and `policy` is its retention policy.
    """
    signed = bool(source.selected.trusted)
    offered = source.backups
    if source.role is SourceRole.FALLBACK:
        offered = offered_by_fallback(offered, copies, signed=signed)
    backups = as_copies(offered, signed=signed, encrypts=bool(destination.target.recipients))
    unsigned = unsigned_keys(source.backups) if signed else frozenset()
    copyable = [backup for backup in backups if backup.key not in unsigned]
    wanted = wanted_copies(copyable, copies, selection, policy, now)
    return Route(
        source.selected, source.role, destination, backups, wanted, copies, repairs_primary, unsigned
    )


def _select_in_target(selected: SelectedBackups, target: OpenTarget) -> SelectedBackups:
    """Select the same cluster's backups in another target."""
    return SelectedBackups(
        target,
        selected.namespace,
        selected.name,
        trusted=selected.trusted,
        signing_file=selected.signing_file,
    )


def _prune_destination(
    request: CopyRequest,
    rules: SecondaryRules,
    copies: Sequence[StoredBackup],
    newest_key: str,
    context: RunContext,
) -> BaoBackupError | None:
    """Apply the destination's retention, considering only its own backups. Return the error, if any.

    The copy of `newest_key` is always kept, regardless of the store's timestamps.
    """
    in_destination = replace(_select_in_target(request.selected, request.destination), listed=tuple(copies))
    prune_request = prune.PruneRequest(in_destination, rules.policy)
    try:
        if deferred_count := count_deferred_deletions(copies, prune_request.policy, context.clock.now()):
            count = format_count(deferred_count, "backup")
            context.reporter.report(f"retention in the target {rules.name} defers {count} to a later run")
            return None
        justified = prune.plan(prune_request, context)
        pruned = prune.execute(
            prune_request, justified._replace(plan=spare_backup(justified.plan, newest_key)), context
        )
    except BaoBackupError as error:
        return error
    if pruned.outcome.dropped_count:
        context.reporter.report(f"retention in the target {rules.name}: {pruned.summary}")
    return pruned.error


def _describe_anomalies(request: CopyRequest, sources: Sequence[CopySource], route: Route) -> Iterator[str]:
    """Yield warnings about an unexpected state of the destination.

    One is for a backup that is newer than all backups of the main source. The other is for unencrypted copies
    that would follow encrypted ones. `route` is the route from the main source.
    """
    main_source, *fallbacks = sources
    copies = route.copies
    decrypted = route.decrypt_keys
    if _destination_is_mirror(request):
        fallback_keys = {
            plain_key(backup.key)
            for source in fallbacks
            for backup in source.backups
            if backup.taken_by_fallback
        }
        direct_copies = [
            copy for copy in copies if not copy.relayed and plain_key(copy.key) not in fallback_keys
        ]
        yield from _describe_newer_copy(
            main_source.selected, request.destination, main_source.backups, direct_copies
        )
    new_plain_copies = (
        ()
        if request.destination.target.recipients
        else [backup for backup in route.missing if backup.key not in decrypted]
    )
    if new_plain_copies and find_encryption_stop(
        sorted((*new_plain_copies, *copies), key=age_sort_key, reverse=True)
    ):
        yield f"in {request.destination.location}, {ENCRYPTION_STOPPED}"


def _describe_newer_copy(
    selected: SelectedBackups,
    destination: OpenTarget,
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
) -> Iterator[str]:
    """Yield a warning if the destination's newest good copy is newer than all of the source's `backups`.

    Retention never deletes the newest backup. So that copy either belongs to another cluster of the same
    name, or somebody deleted its original from the source.
    """
    source_keys = {plain_key(backup.key) for backup in backups}
    shared_copy = next((copy for copy in copies if copy.good and plain_key(copy.key) in source_keys), None)
    for newest in newest_good(copies):
        if shared_copy is not None and newest.taken > backups[0].taken:
            deleted_message = (
                f"{newest.key} is missing from {selected.store.location}, and retention did not delete it"
            )
            yield describe_shared_folder(destination.store, (newest, shared_copy)) or deleted_message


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
    if marked_copy is not None:
        description = describe_fork(destination.store, [marked_copy]) or describe_loss(
            destination.store, [marked_copy]
        )
        command = f"bao-backup accept {shell.operands(display_id(marked_copy.key))}"
        yield f"in {destination.location}, {description}; retention there is on hold until you run {command}"


def _same_location_error(destination: OpenTarget) -> ConfigurationError:
    hint = "choose a different bucket or folder"
    return ConfigurationError(
        f"copy to {destination.location}", "source and destination are the same", hint=hint
    )
