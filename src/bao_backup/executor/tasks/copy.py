"""The task `copy`: brings one target up to date with the primary and the fallback targets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import NamedTuple

import msgspec

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order, count_damaged
from bao_backup.core.catalog.names import plain_key, short_name
from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED, Selection, encryption_stopped, newest_good
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.retention.plan import sparing
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.core.run.settings import RunSettings, SecondaryRules
from bao_backup.core.snapshot.inventory_change import DEFAULT_DROP_PERCENT
from bao_backup.core.targets.copies import (
    among_plain,
    as_copies,
    missing_copies,
    offered_by_fallback,
    wanted_copies,
)
from bao_backup.core.targets.emptied import Holdings, holdings_of
from bao_backup.core.text import count_in_words, size_in_words
from bao_backup.executor.targets.copy_route import (
    Role,
    Route,
    RouteOutcome,
    copy_along,
    describe_left_out,
    list_backups,
)
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks import prune
from bao_backup.executor.tasks.verdicts import result_of_verdicts
from bao_backup.flows.backup.write_probe import missing
from bao_backup.flows.catalog.unmanaged import describe_sharing
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.copy import is_same_place
from bao_backup.flows.transfer.fail_fast import open_impatiently
from bao_backup.flows.verify.verify import VerifiedBackup
from bao_backup.wiring import store_of_location


@dataclass(frozen=True)
class CopyOrder:
    """Which backups to copy, and where to."""

    selected: SelectedBackups
    second: OpenTarget
    selection: Selection
    #: The destination's rules. None if they are not known here.
    rules: SecondaryRules | None = None
    #: The role of the main source, which is the target of `selected`.
    role: Role = Role.PRIMARY
    #: Further fallback targets, by name, whose own backups are copied too.
    fallbacks: Mapping[str, BackupLocation] = field(default_factory=dict)
    #: The environment, which may hold the fallbacks' credentials. None: that of the process.
    environment: Mapping[str, str] | None = None
    #: How to repeat the request with a private key.
    identity_hint: str = "give the private key of a recipient"
    #: Whether it follows a backup or a schedule. Then it warns only about the recipients of new copies.
    routine: bool = False

    @property
    def repairs_primary(self) -> bool:
        """Whether this is a manual copy from a secondary target into the primary one."""
        return self.role is Role.SECONDARY and self.rules is not None and self.rules.name == PRIMARY

    @property
    def percent(self) -> int:
        """The share of its entries that a mount may lose without a mark."""
        settings = self.selected.settings
        return settings.inventory_drop_percent if settings else DEFAULT_DROP_PERCENT

    @property
    def into_primary(self) -> bool:
        """Whether the selected primary target is also the destination, leaving the fallbacks as sources."""
        return self.role is Role.PRIMARY and self.rules is not None and self.rules.name == PRIMARY


class Source(NamedTuple):
    """A reachable source target, with its backups, newest first."""

    selected: SelectedBackups
    role: Role
    backups: Sequence[StoredBackup]


@dataclass(frozen=True)
class CopyPlan:
    """The sources, and the backups that the destination already has."""

    sources: Sequence[Source]
    copies: Sequence[StoredBackup]
    #: If the destination is a fallback: the route of its own backups into the primary target.
    handover: Route | None
    #: The error of a source that could not be listed. The remaining fallbacks are still copied.
    error: BaoBackupError | None
    warnings: tuple[str, ...]


class Holds(NamedTuple):
    """The marks in a target, as in a run's result."""

    shrunk: str = ""
    forked: str = ""
    loss: str = ""


@dataclass(frozen=True)
class Copied:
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
    #: Whether the first route led the other way, into the primary target.
    handover: bool = False
    #: How many backups in the destination are recorded as damaged, or lost. None: unknown.
    damaged: int | None = None
    holdings: Holdings | None = None

    @property
    def verdicts(self) -> list[VerifiedBackup]:
        """The verdicts of all routes."""
        return [verified for route in self.routes for verified in route.verdicts]


def open_second(settings: RunSettings | None, environment: Mapping[str, str] | None = None) -> OpenTarget:
    """Open the secondary target of these settings. Raises ConfigurationError if there is none."""
    location = settings.copies if settings else None
    if settings is None or location is None:
        hint = "pass --into URL, or set spec.backup.secondaryTargets in the document"
        raise ConfigurationError("copy backups", "there is no secondary target", hint=hint)
    if settings.secondary:
        return open_one_of_several(location, environment)
    return OpenTarget(store_of_location(location, environment), location.target, location.credentials)


def open_one_of_several(location: BackupLocation, environment: Mapping[str, str] | None) -> OpenTarget:
    """Open a target that times out early if it does not respond, because other targets are waiting."""
    store = open_impatiently(partial(store_of_location, location, environment), location.target)
    return OpenTarget(store, location.target, location.credentials)


def check_same_keys(selected: SelectedBackups, url: str) -> None:
    """Raise ConfigurationError if the destination URL has a different path prefix from the source."""
    source_prefix = selected.target.path_prefix
    prefix = parse_target_url(url).path_prefix.strip("/")
    if prefix not in ("", source_prefix):
        why = f"a copy keeps its key, which begins with {source_prefix or selected.namespace}/"
        hint = f"remove {prefix} from --into; to move backups under {prefix}, copy their folders with rclone"
        raise ConfigurationError(f"copy to {url}", why, hint=hint)


def plan(order: CopyOrder, context: RunContext) -> CopyPlan:
    """List all targets. Raises ConfigurationError if source and destination are the same."""
    selected = order.selected
    destination = order.second
    same_folder = (
        not destination.target.provider.facts.remote and destination.store.location == selected.store.location
    )
    if (same_folder or order.into_primary) and not (order.into_primary and order.fallbacks):
        raise _same_place(destination)
    with destination.announcing_listing(context.reporter):
        copies = list_backups(destination, selected.prefix)
    fallbacks, fallback_errors = _list_fallbacks(order, context)
    if order.into_primary:
        return CopyPlan(fallbacks, copies, None, next(iter(fallback_errors.values()), None), ())
    warnings = tuple(
        f"the fallback target {name} is unavailable, so backups only it has were not copied: {error.why}"
        for name, error in fallback_errors.items()
    )
    try:
        main_source = _list_first(order, copies, context)
    except StorageError as error:
        if not fallbacks:
            raise
        return CopyPlan(fallbacks, copies, None, error, warnings)
    sources = (main_source, *fallbacks)
    route = _route(
        main_source,
        destination,
        copies,
        order.selection,
        None,
        context.clock.now(),
        repairs_primary=order.repairs_primary,
    )
    if route.decrypted and order.role is Role.SECONDARY and not selected.identities:
        count = count_in_words(len(route.decrypted), "backup")
        why = f"that target is not encrypted, so {count} must be decrypted first; nothing was copied"
        raise IdentityError(f"copy to {destination.location}", why, hint=order.identity_hint)
    warnings += tuple(_describe_surprises(order, sources, route))
    return CopyPlan(
        sources, copies, _handover(order, main_source, copies, context.clock.now()), None, warnings
    )


def execute(order: CopyOrder, planned: CopyPlan, context: RunContext) -> Copied:
    """Copy the backups that are missing from the destination, and apply its retention."""
    destination = order.second
    prefix = order.selected.prefix
    rules = order.rules
    outcomes: list[RouteOutcome] = []
    if planned.handover is not None:
        outcomes.append(copy_along(planned.handover, order.percent, context, routine=order.routine))
    # The destination's retention must not delete backups that have not reached the primary target yet.
    handed_over = not any(
        verdict.exit_code == StorageError.exit_code for outcome in outcomes for verdict in outcome.verdicts
    )
    copies = planned.copies
    since = order.selection.since
    too_old: list[StoredBackup] = []
    for source in planned.sources:
        if any(outcome.error for outcome in outcomes):
            break
        policy = rules.policy if rules else None
        route = _route(
            source,
            destination,
            copies,
            order.selection,
            policy,
            context.clock.now(),
            repairs_primary=order.repairs_primary,
        )
        outcomes.append(copy_along(route, order.percent, context, routine=order.routine))
        uncopied = missing_copies(route.backups, copies)
        too_old += (backup for backup in uncopied if since is not None and backup.taken < since)
        if not outcomes[-1].error and (route.missing or any(copy.marked for copy in copies)):
            copies = list_backups(destination, prefix)
    error = next((outcome.error for outcome in outcomes if outcome.error), planned.error)
    if error is None and handed_over and rules and rules.prunes:
        newest_key = next(
            (backup.key for source in planned.sources for backup in newest_good(source.backups)), ""
        )
        error = _prune(order, rules, copies, newest_key, context)
    warnings = [*planned.warnings, *(warning for outcome in outcomes for warning in outcome.warnings)]
    warnings += _describe_gap(destination, too_old, planned.copies)
    return Copied(
        location=destination.location,
        routes=outcomes,
        error=error,
        warnings=(*dict.fromkeys(warnings), *_describe_own_holds(destination, copies, planned.sources)),
        too_old=len({plain_key(backup.key) for backup in too_old}),
        sources=tuple(source.selected.target.location for source in planned.sources),
        holds=_holds_in(destination, copies),
        handover=planned.handover is not None,
        damaged=None if error else count_damaged(copies),
        holdings=holdings_of(destination.store.location, prefix, copies, was_empty=not planned.copies),
    )


def not_due(order: CopyOrder, planned: CopyPlan) -> Copied:
    """Return the outcome of a copy that is not due yet. It still reports the destination's holds."""
    warnings = tuple(_describe_own_holds(order.second, planned.copies, planned.sources))
    return Copied(order.second.location, (), None, warnings, holds=_holds_in(order.second, planned.copies))


def _holds_in(target: OpenTarget, backups: Sequence[StoredBackup]) -> Holds:
    """Describe the `shrunk` and `forked` marks among a target's backups."""
    shrunk = next((backup.key for backup in backups if backup.shrunk), "")
    return Holds(
        shrunk.rpartition("/")[2], describe_fork(target.store, backups), describe_loss(target.store, backups)
    )


def result_of(done: Copied, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager: the run's error, the first failed backup, or the amount copied."""
    if done.error is not None:
        result = failed(done.error, started=started, finished=finished, warnings=done.warnings)
    else:
        result = result_of_verdicts(
            done.verdicts,
            reason="BackupsCopied",
            message=_describe_success(done),
            started=started,
            finished=finished,
            warnings=done.warnings,
        )
    return msgspec.structs.replace(
        result,
        **done.holds._asdict(),
        damaged=done.damaged,
        left_out=sum(route.broken for route in done.routes),
        holdings=done.holdings,
    )


def _describe_success(done: Copied) -> str:
    size = size_in_words(sum(verified.size for verified in done.verdicts))
    gaps = []
    if left_out := sum(route.left_out for route in done.routes):
        gaps.append(describe_left_out(left_out))
    if archived := sum(route.archived for route in done.routes):
        gaps.append(f"skipped: {count_in_words(archived, 'archived backup')}")
    if done.too_old:
        gaps.append(f"skipped: {count_in_words(done.too_old, 'backup')} older than maxAge or --since")
    copied = f"{count_in_words(len(done.verdicts), 'backup')} copied ({size})"
    if gaps:
        parts = [f"{copied} to {done.location}", *gaps]
    else:
        parts = [f"{copied}: {done.location} is up to date with {' and '.join(done.sources)}"]
    if done.handover:
        parts.append(f"{len(done.routes[0].verdicts)} of them were copied from there to the primary target")
    return "; ".join(parts)


def _list_first(order: CopyOrder, copies: Sequence[StoredBackup], context: RunContext) -> Source:
    """List the backups of the main source.

    Raises StorageError if that fails, or if the source is empty although its mirror has good backups.
    """
    selected = order.selected
    backups = selected.backups(context.reporter)
    if is_same_place(selected.store, order.second.store, backups, copies):
        raise _same_place(order.second)
    if not backups and _only_follows(order) and (newest := newest_good(copies)):
        error = missing(selected.store, selected.prefix, newest[0].key)
        hint = f"{error.hint}; {order.second.location} has {newest[0].key}"
        if order.rules is not None:
            refill = f"bao-backup copy --target-name {order.rules.name} --into {selected.target_name}"
            hint += f": if the disk was lost, copy the backups back using the cluster's document: {refill}"
        raise type(error)(error.doing, error.why, hint=hint)
    return Source(selected, order.role, backups)


def _list_fallbacks(order: CopyOrder, context: RunContext) -> tuple[list[Source], dict[str, BaoBackupError]]:
    """List the fallback targets. Return the reachable ones, and the errors of the others by name."""
    sources = []
    errors: dict[str, BaoBackupError] = {}
    for name, location in order.fallbacks.items():
        try:
            selected = _at(order.selected, open_one_of_several(location, order.environment))
            sources.append(Source(selected, Role.FALLBACK, selected.backups(context.reporter)))
        except (StorageError, ConfigurationError) as error:
            errors[name] = error
    return sources, errors


def _only_follows(order: CopyOrder) -> bool:
    """Whether the destination takes no backups of its own, so the source should have had them all."""
    return order.role is not Role.FALLBACK and not (order.rules and order.rules.fallback)


def _handover(order: CopyOrder, first: Source, copies: Sequence[StoredBackup], now: datetime) -> Route | None:
    """Plan the copy of a fallback's own backups into the primary target. None if none are missing."""
    rules = order.rules
    if order.role is not Role.PRIMARY or rules is None or not rules.fallback:
        return None
    fallback = Source(_at(first.selected, order.second), Role.FALLBACK, copies)
    policy = rules.primary_policy or first.selected.retention
    route = _route(fallback, first.selected.target, first.backups, Selection(), policy, now)
    return route if route.missing else None


def _route(
    source: Source,
    destination: OpenTarget,
    copies: Sequence[StoredBackup],
    selection: Selection,
    policy: RetentionPolicy | None,
    now: datetime,
    *,
    repairs_primary: bool = False,
) -> Route:
    """Decide which backups to copy from one source to the destination."""
    signed = bool(source.selected.trusted)
    if source.role is Role.FALLBACK:
        backups = offered_by_fallback(source.backups, copies, signed=signed)
    else:
        backups = as_copies(source.backups, signed=signed)
    backups = backups if destination.target.recipients else among_plain(backups)
    wanted = wanted_copies(backups, copies, selection, policy, now)
    return Route(source.selected, source.role, destination, backups, wanted, copies, repairs_primary)


def _at(selected: SelectedBackups, target: OpenTarget) -> SelectedBackups:
    """Select the same cluster's backups in another target."""
    return SelectedBackups(
        target,
        selected.namespace,
        selected.name,
        trusted=selected.trusted,
        signing_file=selected.signing_file,
    )


def _prune(
    order: CopyOrder, rules: SecondaryRules, copies: Sequence[StoredBackup], newest: str, context: RunContext
) -> BaoBackupError | None:
    """Apply the destination's retention, considering only its own backups. Return the error, if any.

    The copy of `newest_key` is always kept, regardless of the store's timestamps.
    """
    in_destination = replace(_at(order.selected, order.second), listed=tuple(copies))
    prune_request = prune.PruneOrder(in_destination, rules.policy)
    try:
        justified = prune.plan(prune_request, context)
        pruned = prune.execute(
            prune_request, justified._replace(plan=sparing(justified.plan, newest)), context
        )
    except BaoBackupError as error:
        return error
    if pruned.outcome.dropped_count:
        context.reporter.report(f"retention in the target {rules.name}: {pruned.summary}")
    return pruned.error


def _describe_surprises(order: CopyOrder, sources: Sequence[Source], route: Route) -> Iterator[str]:
    """Warn if the destination has a newer backup than the source, or if its encryption stops.

    `route` is the route from the main source.
    """
    main_source, *fallbacks = sources
    copies = route.copies
    decrypted = route.decrypted
    if _only_follows(order):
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
            main_source.selected, order.second, main_source.backups, direct_copies
        )
    new_plain_copies = (
        ()
        if order.second.target.recipients
        else [backup for backup in route.missing if backup.key not in decrypted]
    )
    if new_plain_copies and encryption_stopped(
        sorted((*new_plain_copies, *copies), key=age_order, reverse=True)
    ):
        yield f"in {order.second.location}, {ENCRYPTION_STOPPED}"


def _describe_newer_copy(
    selected: SelectedBackups,
    second: OpenTarget,
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
) -> Iterator[str]:
    """Warn if the destination has a newer backup than the source.

    Retention never deletes the newest backup, so it either belongs to another cluster of the same name, or
    somebody deleted it from the source.
    """
    source_keys = {plain_key(backup.key) for backup in backups}
    shared_copy = next((copy for copy in copies if copy.good and plain_key(copy.key) in source_keys), None)
    for newest in newest_good(copies):
        if shared_copy is not None and newest.taken > backups[0].taken:
            deleted_message = (
                f"{newest.key} is missing from {selected.store.location}, and retention did not delete it"
            )
            yield describe_sharing(second.store, (newest, shared_copy)) or deleted_message


def _describe_gap(
    second: OpenTarget, too_old: Sequence[StoredBackup], copies: Sequence[StoredBackup]
) -> Iterator[str]:
    """Warn of backups that became too old while no copy ran. Older ones were pruned, or never wanted."""
    newest = next((copy.taken for copy in copies if copy.good), None)
    skipped = {plain_key(backup.key) for backup in too_old if newest is not None and backup.taken > newest}
    if skipped:
        count = count_in_words(len(skipped), "backup")
        yield f"{second.location} has a gap: maxAge or --since excludes {count} taken after its last copy"


def _describe_own_holds(
    second: OpenTarget, copies: Sequence[StoredBackup], sources: Sequence[Source]
) -> Iterator[str]:
    """Warn of the newest mark that only the destination has, since no backup run reports it."""
    marked_in_sources = {
        plain_key(backup.key) for source in sources for backup in source.backups if backup.marked
    }
    marked_copy = next(
        (copy for copy in copies if copy.marked and plain_key(copy.key) not in marked_in_sources), None
    )
    if marked_copy is not None:
        description = describe_fork(second.store, [marked_copy]) or describe_loss(second.store, [marked_copy])
        command = f"bao-backup accept {short_name(marked_copy.key)}"
        yield f"in {second.location}, {description}; retention there is on hold until you run {command}"


def _same_place(second: OpenTarget) -> ConfigurationError:
    hint = "choose a different bucket or folder"
    return ConfigurationError(f"copy to {second.location}", "source and destination are the same", hint=hint)
