"""The task `copy`: copies backups into a second target."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import chain

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order, catalogue
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.retention import plan_retention
from bao_backup.core.catalog.retention_policy import RetentionPolicy
from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED, Selection, encryption_stopped, newest_good
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError, DeadlineError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import CopiesMissingError, ObjectArchivedError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.core.run.settings import RunSettings, SecondaryRules
from bao_backup.core.text import count_in_words, size_in_words
from bao_backup.executor.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks import prune
from bao_backup.executor.tasks.verdicts import collect_verdicts, result_of_verdicts
from bao_backup.flows.backup.first_run import missing
from bao_backup.flows.catalog.copy import (
    CopyFlow,
    is_same_place,
    missing_copies,
    missing_statements,
)
from bao_backup.flows.catalog.copy_recipients import recipient_warnings
from bao_backup.flows.catalog.holds.losses import pass_on_marks, with_shrunk
from bao_backup.flows.catalog.holds.release import pass_on_releases
from bao_backup.flows.catalog.sharing import describe_sharing
from bao_backup.flows.catalog.verify import VerifiedBackup, VerifyVerdict
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.impatient import open_impatiently
from bao_backup.flows.transfer.pipeline import limited
from bao_backup.wiring import store_of_location


@dataclass(frozen=True)
class CopyOrder:
    """Which backups to copy, and where to."""

    selected: SelectedBackups
    second: OpenTarget
    selection: Selection
    #: None: the second target has no rules that are known here.
    rules: SecondaryRules | None = None


@dataclass(frozen=True)
class CopyPlan:
    """The backups of the first target, the selected ones among them, and those of the second."""

    backups: Sequence[StoredBackup]
    wanted: Sequence[StoredBackup]
    copies: Sequence[StoredBackup]
    warnings: tuple[str, ...]


@dataclass(frozen=True)
class Copied:
    """What a copy did."""

    location: str
    verdicts: list[VerifiedBackup]
    #: Why the run ended before all were copied.
    error: BaoBackupError | None
    warnings: tuple[str, ...]
    #: How many of the selected backups have no copy because they are not good.
    left_out: int
    #: How many were not copied completely, because they are in an archive tier.
    archived: int = 0
    #: How many good backups have no copy because they are older than the selection.
    too_old: int = 0


def open_second(settings: RunSettings | None, environment: Mapping[str, str] | None = None) -> OpenTarget:
    """Open the secondary target of these settings. Raises ConfigurationError if there is none."""
    location = settings.copies if settings else None
    if settings is None or location is None:
        hint = "give --into URL, or set spec.backup.secondaryTargets in the document"
        raise ConfigurationError("copy backups", "there is no secondary target", hint=hint)
    opening = partial(store_of_location, location, environment)
    # Other targets wait for their turn.
    store = open_impatiently(opening, location.target) if settings.secondary else opening()
    return OpenTarget(store, location.target, location.credentials)


def check_same_keys(selected: SelectedBackups, url: str) -> None:
    """Raise ConfigurationError if the second target's URL has another prefix than the first."""
    first = selected.target.path_prefix
    prefix = parse_target_url(url).path_prefix.strip("/")
    if prefix not in ("", first):
        why = f"a copy keeps its key, which begins with {first or selected.namespace}/"
        raise ConfigurationError(f"copy to {url}", why, hint=f"leave {prefix} out of --into")


def plan(order: CopyOrder, context: RunContext) -> CopyPlan:
    """List both targets. Raises ConfigurationError if they are the same."""
    selected, second = order.selected, order.second
    if not second.target.provider.facts.remote and second.store.location == selected.store.location:
        raise _same_place(second)
    copies = catalogue(second.store.list(selected.prefix), selected.prefix)
    backups = selected.backups()
    if is_same_place(selected.store, second.store, backups, copies):
        raise _same_place(second)
    warnings: tuple[str, ...] = ()
    if not (order.rules and order.rules.fallback):  # a fallback has backups of its own
        if not backups and (newest := newest_good(copies)):
            raise missing(selected.store, selected.prefix, newest[0].key)
        warnings = tuple(_describe_newer_copy(selected, second, backups, copies))
    arriving = [each for each in missing_copies(backups, copies) if not second.target.recipients]
    if arriving and encryption_stopped(sorted((*arriving, *copies), key=age_order, reverse=True)):
        warnings += (f"in {second.location}, {ENCRYPTION_STOPPED}",)
    wanted = order.selection.of(backups)
    if order.rules and order.rules.policy:
        wanted = _kept_there(wanted, copies, order.rules.policy, context.clock.now())
    return CopyPlan(backups, with_shrunk(wanted, backups, copies), copies, warnings)


def _kept_there(
    wanted: Sequence[StoredBackup], copies: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime
) -> tuple[StoredBackup, ...]:
    """The backups without those that the second target's policy would delete at once."""
    late = missing_copies(wanted, copies)
    keys = {each.key for each in late}
    replaced = set(map(plain_key, keys))
    # A lock would only delay the deletion of a copy that nobody wants.
    rules = replace(policy, locked_for=None)
    planned = plan_retention(
        [*late, *(each for each in copies if plain_key(each.key) not in replaced)], rules, now
    )
    dropped = keys & {each.backup.key for each in planned.dropped}
    return tuple(each for each in wanted if each.key not in dropped)


def execute(order: CopyOrder, planned: CopyPlan, context: RunContext) -> Copied:
    """Copy what the second target lacks."""
    selected, second, target = order.selected, order.second, order.second.target
    wanted, copies = planned.wanted, planned.copies
    # A pin reaches its copy however old the backup is.
    late, statements = missing_copies(wanted, copies), missing_statements(planned.backups, copies)
    there = {plain_key(copy.key) for copy in copies if copy.good}
    left_out = sum(not backup.good and plain_key(backup.key) not in there for backup in wanted)
    if left_out:
        context.reporter.report(_describe_left_out(left_out))
    rate = target.max_bytes_per_second or 0
    limit = limited(rate, target.part_size, context.clock, context.cancellation.wait)
    flow = CopyFlow(
        selected.store, second.store, context, selected.trusted, limit, selected.recorder, target.recipients
    )
    if late:
        flow.sweep(selected.prefix)
    verdicts, interrupted = collect_verdicts(
        chain(
            flow.changed(wanted, copies),
            flow.copy_all(late),
            flow.copy_statements(statements, copies),
            flow.copy_damage(planned.backups, copies),
        )
    )
    held: tuple[str, ...] = ()
    if interrupted is None:
        held = tuple(pass_on_releases(selected.store, second.store, copies, selected.trusted, context))
        held += tuple(pass_on_marks(selected.store, second.store, selected.prefix, planned.backups))
    copied = [verified.key for verified in verdicts if verified.verdict is VerifyVerdict.COPIED]
    held += tuple(recipient_warnings(second.store, target.recipients, wanted, copies, copied, context))
    done = {each.key for each in verdicts}
    left = sum(backup.key not in done for backup in late)
    error = _explained(interrupted, second, left)
    # Old backups are archived by design. Without a copy of the newest one, the copy has failed.
    newest = {backup.key for backup in newest_good(wanted) if plain_key(backup.key) not in there}
    archived = {each.key for each in verdicts if each.reason == ObjectArchivedError.reason} - newest
    if archived:
        count = count_in_words(len(archived), "archived backup")
        held += (f"left out: {count}, as {max(archived)}; bao-backup verify KEY prints how to thaw one",)
    verdicts = [each for each in verdicts if each.key not in archived]
    if error is None and order.rules and order.rules.prunes:
        error = _prune(order, order.rules, context)
    since = order.selection.since
    too_old = sum(
        since is not None and each.taken < since for each in missing_copies(planned.backups, copies)
    )
    return Copied(
        second.location, verdicts, error, (*planned.warnings, *held), left_out, len(archived), too_old
    )


def _prune(order: CopyOrder, rules: SecondaryRules, context: RunContext) -> BaoBackupError | None:
    """Apply the second target's retention, by what that target alone holds. Returns why that failed."""
    first = order.selected
    there = SelectedBackups(order.second, first.namespace, first.name, trusted=first.trusted)
    pruning = prune.PruneOrder(there, rules.policy)
    try:
        done = prune.execute(pruning, prune.plan(pruning, context), context)
    except BaoBackupError as error:
        return error
    if done.outcome.dropped_count:
        context.reporter.report(f"retention in the target {rules.name}: {done.summary}")
    return done.error


def _describe_left_out(count: int) -> str:
    return f"left out: {count_in_words(count, 'backup')} not good (bao-backup list)"


def result_of(done: Copied, started: datetime, finished: datetime) -> Result:
    """The result for a manager: why the copy ended early, the first backup that failed, or the amount."""
    if done.error is not None:
        return failed(done.error, started=started, finished=finished, warnings=done.warnings)
    size = size_in_words(sum(each.size for each in done.verdicts))
    message = f"{count_in_words(len(done.verdicts), 'backup')} copied ({size}): {done.location} is up to date"
    if done.left_out:
        message += f" good ones; {_describe_left_out(done.left_out)}"
    if done.archived:
        message += f", except {done.archived} archived"
    if done.too_old:
        message += f"; left out: {count_in_words(done.too_old, 'backup')} older than maxAge or --since"
    return result_of_verdicts(
        done.verdicts,
        reason="BackupsCopied",
        message=message,
        started=started,
        finished=finished,
        warnings=done.warnings,
    )


def _describe_newer_copy(
    selected: SelectedBackups,
    second: OpenTarget,
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
) -> Iterator[str]:
    """Why the second target has a newer backup than the first: retention never deletes the newest.

    It is of another cluster of this name, or somebody deleted it.
    """
    keys = {plain_key(backup.key) for backup in backups}
    own = next((copy for copy in copies if copy.good and plain_key(copy.key) in keys), None)
    for newest in newest_good(copies):
        if own is not None and newest.taken > backups[0].taken:
            gone = f"{newest.key} is not in {selected.store.location} any more: retention did not delete it"
            yield describe_sharing(second.store, (newest, own)) or gone


def _explained(
    interrupted: InterruptedRunError | None, second: OpenTarget, left: int
) -> BaoBackupError | None:
    """A run that has no more time fails because of what is missing, and not as one that a person ended."""
    if not isinstance(interrupted, DeadlineError) or left <= 0:
        return interrupted
    why = f"{interrupted.why}, and it still lacks {count_in_words(left, 'backup')}"
    return CopiesMissingError(f"copy to {second.location}", why)


def _same_place(second: OpenTarget) -> ConfigurationError:
    hint = "name another bucket or folder"
    return ConfigurationError(f"copy to {second.location}", "the backups are there already", hint=hint)
