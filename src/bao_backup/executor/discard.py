"""Deletes the backups that a user names or selects, for `discard`.

A "damaged" mark is not proof, so the failed check is repeated, unless the user allows good backups. Safety
backups and break-glass copies need not be damaged: retention never deletes them.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from itertools import batched, chain, groupby
from typing import NamedTuple

from bao_backup import __version__
from bao_backup.core import shell
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import find_forms, is_broken
from bao_backup.core.catalog.name_matching import find_backups, is_id_prefix
from bao_backup.core.catalog.names import (
    BREAK_GLASS_KIND,
    EXPLICIT_ONLY_KINDS,
    PRE_RESTORE_KIND,
    display_id,
    is_encrypted,
    plain_key,
    stored_key,
)
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError, NotASnapshotError
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import ArchiveForgedError, RecordsUnreadableError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectChangedError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.holds import marked_backups
from bao_backup.core.retention.policy import EVIDENCE_DAYS, RetentionPolicy
from bao_backup.core.snapshot.reader import GZIP_MAGIC
from bao_backup.core.storage.deleted_versions import describe_deleted_versions
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.executor.own_cluster import find_own_cluster_id
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks import drill
from bao_backup.flows.barrier.prove import prove, raise_if_unreadable
from bao_backup.flows.catalog.discard_filter import DiscardFilter, select_by_filter
from bao_backup.flows.catalog.last_good import find_last_good, last_good_error
from bao_backup.flows.retention.discard import NewPins, check_not_held, discard, suggest_unpin
from bao_backup.flows.retention.prune import BATCH_SIZE
from bao_backup.flows.retention.verdicts import PolicyVerdicts
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.printed_target import folder_options
from bao_backup.flows.storage.read import head_if_exists, read_small
from bao_backup.flows.transfer.age import AGE_MAGIC
from bao_backup.flows.verify.damage import CORRUPTION_ERRORS, find_content_damage
from bao_backup.flows.verify.reader import check_backup, read_contents
from bao_backup.flows.verify.source import SnapshotSource, find_receipt

#: The errors that concern one backup only. It stays, and the others are still deleted.
_REFUSALS = (
    ConfigurationError,
    ObjectLockedError,
    ObjectChangedError,
    ObjectArchivedError,
    VerificationError,
)
_ERRORS_NEEDING_KEYS = (ArchiveForgedError, RecordsUnreadableError)
#: The errors that show the backup itself to be damaged. Any other error means that it was not checked.
_DAMAGE_ERRORS = (*CORRUPTION_ERRORS, *_ERRORS_NEEDING_KEYS, DrillFailedError)
#: The `damage` recorded for a backup that was discarded although it was not damaged.
NOT_NEEDED = "NotNeeded"
#: The classes that retention never deletes, with a description for the confirmation prompt.
_NEVER_PRUNED_CLASSES = {
    PRE_RESTORE_KIND: (
        "a safety backup, which is needed to undo its restore, and may hold the only copy of rotated keys"
    ),
    BREAK_GLASS_KIND: "a break-glass copy",
}
_KEPT = "the policy would keep it"
_NOT_KEPT = "the policy would not keep it"


class DiscardCause(NamedTuple):
    """Why a backup may be discarded: the reason of an error or `NOT_NEEDED`, and its text."""

    reason: str
    why: str
    #: Whether the target's retention policy is known to want the backup.
    wanted: bool = False


@dataclass(frozen=True)
class DiscardRequest:
    """Which backups to delete, and who asks for it."""

    #: The cluster's backups in each target to delete from, the primary target first.
    targets: Sequence[SelectedBackups]
    #: The backups' keys, or parts of them. Without any, `filter` selects the backups.
    names: Sequence[str]
    by: str
    reason: str
    #: Provides unseal keys and a drill server, if confirming the damage needs them.
    drill_request_for: Callable[[SnapshotSource], drill.DrillRequest]
    filter: DiscardFilter = field(default_factory=DiscardFilter)
    #: Whether backups are deleted without proof of damage.
    allow_good: bool = False


class Deletion(NamedTuple):
    """A backup that may be deleted from one target, as it was when it was checked."""

    target: SelectedBackups
    backup: StoredBackup
    #: None if the snapshot is missing.
    snapshot: Stored | None
    receipt: Receipt | None
    cause: DiscardCause


class DiscardOutcome(NamedTuple):
    """What `discard` deleted, or would delete, and why it leaves the rest."""

    deletions: list[Deletion]
    errors: list[BaoBackupError]
    #: The safety backups and break-glass copies that a filter leaves out, as a target's name and a key.
    skipped: list[tuple[str, str]]


def names_only_never_pruned(backups: Sequence[StoredBackup], names: Sequence[str]) -> bool:
    """Whether each name stands for an intact safety backup or break-glass copy.

    Retention never deletes their copies either, so these are meant, too. A broken file's copies are not.
    """
    matches = [find_backups(backups, name) for name in names]
    forms = (form for backup in chain(*matches) for form in find_forms(backups, backup.key))
    return all(matches) and all(form.proven and form.kind in _NEVER_PRUNED_CLASSES for form in forms)


def discard_backups(
    request: DiscardRequest, context: RunContext, confirm: Callable[[Sequence[Deletion]], None]
) -> DiscardOutcome:
    """Delete the requested backups, except those that are protected. Each of these has an error.

    `confirm` receives all deletions before the first one, and raises to prevent them. A name that matches no
    backup raises before that. A failure of a store ends only the deletions from that target.
    """
    plan = plan_discard(request, context)
    if not plan.deletions:
        return plan
    confirm(plan.deletions)
    outcome = plan._replace(deletions=[])
    for target in request.targets:
        # Oldest first, so that an interrupted command keeps the newest backups.
        in_target = [deletion for deletion in reversed(plan.deletions) if deletion.target is target]
        _delete_from_target(request, in_target, outcome, context)
    return outcome


def plan_discard(request: DiscardRequest, context: RunContext) -> DiscardOutcome:
    """Check the requested backups in each target. Return the deletions, and why the others stay."""
    own_id = _ask_cluster_id(request, context)
    named_keys = {key for name in request.names for key in _resolve_name(request, name)}
    deletions: list[Deletion] = []
    errors: list[BaoBackupError] = []
    skipped: list[tuple[str, str]] = []
    # A secondary target may have older backups than the primary one, and may not have received its marks yet.
    primary_marks = marked_backups(request.targets[0].backups(context.reporter), context.clock.now())
    # The next copy would replace the copies of a backup that stays in the primary target.
    kept_in_primary: set[str] = set()
    for target in request.targets:
        backups = target.backups(context.reporter)
        requested = (
            [backup for backup in backups if backup.key in named_keys]
            if request.names
            else _select_by_filter(request, target, own_id, skipped, context)
        )
        marked = [*primary_marks, *marked_backups(backups, context.clock.now())]
        policy = target.retention or RetentionPolicy()
        verdicts = PolicyVerdicts(target.store, backups, policy, target.trusted, context)
        checked: dict[str, Deletion] = {}
        for backup in requested:
            context.cancellation.raise_if_cancelled()
            try:
                if plain_key(backup.key) not in kept_in_primary:
                    checked[backup.key] = _check_backup(request, target, backup, marked, verdicts, context)
            except _REFUSALS as error:
                errors.append(error.detached())
        if last_good := _find_last_good(target, backups, list(checked.values()), context):
            errors.append(last_good_error(target.store, last_good))
            del checked[last_good]
        deletions += checked.values()
        if target is request.targets[0]:
            kept_in_primary = {plain_key(backup.key) for backup in backups if backup.key not in checked}
    if deletions:
        for why, count in Counter(error.why for error in errors).items():
            context.reporter.report(f"warning: keeping {format_count(count, 'backup')}: {why}")
    return DiscardOutcome(deletions, errors, skipped)


def _select_by_filter(
    request: DiscardRequest,
    target: SelectedBackups,
    own_id: str,
    skipped: list[tuple[str, str]],
    context: RunContext,
) -> list[StoredBackup]:
    """Return the backups that the filter means in one target.

    It means safety backups and break-glass copies only if it names their class, or all classes. Otherwise,
    they are added to `skipped`. A clean-up does not mean backups that are pinned in the first target. A
    period does, since it may cover a leaked secret, so a pin then fails the command.
    """
    wanted, store = request.filter, target.store
    skips_pinned = not wanted.has_period and target is request.targets[0]
    unnamed_classes = () if wanted.selection.all_classes else EXPLICIT_ONLY_KINDS - {wanted.selection.kind}
    selected, left_out, pinned = [], [], []
    for backup in select_by_filter(store, target.backups(), wanted, target.trusted, context, own_id):
        if backup.kind in unnamed_classes:
            left_out.append(backup.id)
            skipped.append((target.target_name, backup.key))
        elif skips_pinned and backup.is_pinned(context.clock.now()):
            pinned.append(backup.id)
        else:
            selected.append(backup)
    if left_out and wanted.has_period:
        context.reporter.report(
            f"warning: keeping the period's safety backups and break-glass copies in {store.location}: "
            f"{' '.join(left_out)}; to delete them, too, add --class all, or discard them by their IDs"
        )
    if pinned:
        count = format_count(len(pinned), "pinned backup")
        context.reporter.report(f"keeping {count} in {store.location}: {' '.join(pinned)}")
    return selected


def find_deleted_versions(deletions: Sequence[Deletion]) -> Iterator[str]:
    """Yield a note for each bucket that keeps what these deletions remove, or may keep it."""
    for _, group in groupby(deletions, key=lambda deletion: deletion.target.target_name):
        in_target = list(group)
        opened = in_target[0].target.target
        if not opened.target.provider.facts.remote:
            continue
        try:
            facts = opened.store.describe()
        except StorageError:
            facts = StoreFacts()  # unknown, which the note says
        # S3 calls the version "null" if versioning was off when the object was written.
        versions = {deletion.snapshot.version for deletion in in_target if deletion.snapshot} - {None, "null"}
        if note := describe_deleted_versions(opened.store.location, facts, has_versions=bool(versions)):
            yield note


def _ask_cluster_id(request: DiscardRequest, context: RunContext) -> str:
    """Return the server's cluster ID, if the filter depends on it. Warn if the filter names that ID."""
    wanted = request.filter
    if not (wanted.cluster_ids or wanted.untrusted):
        return ""
    own_id = find_own_cluster_id(
        request.targets[0].settings, lambda failure: context.reporter.report(f"warning: {failure}")
    )
    if own_id in wanted.cluster_ids:
        context.reporter.report(
            f"warning: these are backups of the running cluster: the document's server "
            f"reports the ID {own_id} now"
        )
    return own_id


def _judge_by_policy(
    target: SelectedBackups, verdicts: PolicyVerdicts, backup: StoredBackup, receipt: Receipt | None
) -> DiscardCause:
    """Say whether the target's retention policy would keep the backup, and why."""
    if description := _NEVER_PRUNED_CLASSES.get(backup.kind):
        return DiscardCause(NOT_NEEDED, f"{_KEPT} ({description})", wanted=True)
    if target.spec is None:
        return DiscardCause(NOT_NEEDED, "a policy may keep it (unknown without --config)")
    decision = verdicts.decide(backup.key, receipt.cluster.id if receipt else "")
    return DiscardCause(
        NOT_NEEDED, f"{_KEPT if decision.keep else _NOT_KEPT} ({decision.why})", decision.keep
    )


def _resolve_name(request: DiscardRequest, name: str) -> Iterator[str]:
    """Yield the keys that a name stands for. Raises unless it matches exactly one backup."""
    first = request.targets[0]
    target = next((target for target in request.targets if find_backups(target.backups(), name)), first)
    backup = target.find(name)
    if is_id_prefix(name) and (lookup := first.lookup()):
        lookup.find_by_name(name, failover=False)  # raises if a backup in another target has the same prefix
    if request.allow_good:
        yield from (stored_key(backup.key, encrypted=encrypted) for encrypted in (False, True))
    else:
        # The plain and the encrypted form share an ID. If one of them is broken, that one is meant.
        yield next((form for form in find_backups(target.backups(), name) if is_broken(form)), backup).key


def _check_backup(
    request: DiscardRequest,
    target: SelectedBackups,
    backup: StoredBackup,
    marked: Sequence[StoredBackup],
    verdicts: PolicyVerdicts,
    context: RunContext,
) -> Deletion:
    """Find out why the backup may be deleted. Raises if it may not, as when one of `marked` holds it."""
    receipt = find_receipt(target.store, backup.key)
    now = context.clock.now()
    may_be_good = request.allow_good or backup.kind in _NEVER_PRUNED_CLASSES
    hint_if_pinned = partial(_hint_for_pinned, target, now, may_be_good=may_be_good)
    check_not_held(target.store, backup, marked, receipt, now, hint_if_pinned)
    snapshot = head_if_exists(target.store, backup.key)
    if snapshot is None:
        cause = DiscardCause(ObjectNotFoundError.reason, "the snapshot is missing")
    elif may_be_good:
        cause = _judge_by_policy(target, verdicts, backup, receipt)
    else:
        source = SnapshotSource(target.store, snapshot, context, receipt, target.recorder)
        fault = _confirm_damage(source, request.drill_request_for)
        cause = DiscardCause(fault.reason, fault.why)
    return Deletion(target, backup, snapshot, receipt, cause)


def _hint_for_pinned(
    target: SelectedBackups, now: datetime, backup: StoredBackup, *, may_be_good: bool
) -> str:
    """Say what to do about a pinned backup. Discarding a broken file must not release its good copies."""
    if backup.proven and not may_be_good:  # as after a repair
        return "it is not recorded as damaged; to delete a good backup, unpin it, and add --good"
    if good := next((form for form in find_forms(target.backups(), backup.key) if form.proven), None):
        pin_twin = f"its good twin is not pinned; run bao-backup pin {shell.operands(good.id)} first"
        return suggest_unpin(backup, target.target_name) if good.is_pinned(now) else pin_twin
    return _hint_for_other_targets(target, backup)


def _hint_for_other_targets(target: SelectedBackups, backup: StoredBackup) -> str:
    """Say how to keep the copies that an unpin of this file would release. If there are none, suggest it."""
    if target.spec is None:
        return (
            "unpinning it may release good copies in other targets, so repeat this with --config; "
            "if there is no other target, unpin it first"
        )
    if lookup := target.lookup():
        available = lookup.targets.wait_for(lookup.targets.names)
        if repair := target.describe_repair(backup.key):
            return f"do not unpin it, since that may release its good copy, too; {repair}"
        if lookup.targets.errors:
            return "an unavailable target may have a good copy to repair it from; retry once it responds"
        # A copy from before signing, or without its receipt, repairs nothing, but may be intact.
        for other in available:
            copies = find_forms(other.backups, backup.key)
            if other.name != target.target_name and not all(map(is_broken, copies)):
                return (
                    f"the target {other.name} has a copy that may be intact; to keep that copy, "
                    f"pin it with --target-name {shell.quote(other.name)} before you unpin this file"
                )
    return suggest_unpin(backup, target.target_name)


def _find_last_good(
    target: SelectedBackups,
    backups: Sequence[StoredBackup],
    deletions: Sequence[Deletion],
    context: RunContext,
) -> str | None:
    """Return the key of the deletion that would leave the target without a good backup, if there is one."""
    damaged = {deletion.backup.key for deletion in deletions if deletion.cause.reason != NOT_NEEDED}
    unwanted = {deletion.backup.key for deletion in deletions} - damaged
    intact = [backup for backup in backups if backup.key not in damaged]
    return find_last_good(target.store, intact, unwanted, target.trusted, context.clock.now())


def _delete_from_target(
    request: DiscardRequest, deletions: Sequence[Deletion], outcome: DiscardOutcome, context: RunContext
) -> None:
    """Delete backups from one target, and add them to `outcome`. After a failure, name those that stay."""
    earlier = len(outcome.deletions)
    try:
        for batch in batched(deletions, BATCH_SIZE, strict=False):
            _delete_batch(request, batch, outcome, context)
    except BaoBackupError as error:
        target = deletions[0].target
        deleted = {deletion.backup.key for deletion in outcome.deletions[earlier:]}
        left = [deletion.backup.id for deletion in deletions if deletion.backup.key not in deleted]
        context.reporter.report(f"warning: not discarded from {target.store.location}: {' '.join(left)}")
        if isinstance(error, StorageDeniedError):
            options = folder_options(target.target.target, target.prefix, "FOLDER")
            good = ["--good"] if request.allow_good else []
            command = shell.join(("bao-backup", "discard", *options, *good, *left))
            error.hint += f"; or put other credentials, which may delete, in FOLDER, and run: {command}"
        outcome.errors.insert(0, error)


def _delete_batch(
    request: DiscardRequest, batch: Sequence[Deletion], outcome: DiscardOutcome, context: RunContext
) -> None:
    """Delete backups from one target, and add them to `outcome`.

    The target is listed again, since the user may have taken long to confirm.
    """
    context.cancellation.raise_if_cancelled()
    target = batch[0].target
    backups = replace(target, listed=None).backups()
    if last_good := _find_last_good(target, backups, batch, context):
        raise last_good_error(target.store, last_good)
    new_pins = NewPins(target.store, [deletion.backup.key for deletion in batch], context.clock)
    for deletion in batch:
        context.cancellation.raise_if_cancelled()
        record = DiscardedBackup(
            time=context.clock.now(),
            by=request.by,
            reason=request.reason,
            damage=deletion.cause.reason,
            message=deletion.cause.why,
            tool=f"bao-backup {__version__}",
        )
        try:
            discard(
                target.store,
                deletion.backup.key,
                deletion.snapshot,
                deletion.receipt,
                record,
                backups=backups,
                new_pins=new_pins,
                signing_key=target.signing_key,
                evidence_days=target.retention.evidence_days if target.retention else EVIDENCE_DAYS,
                warn=lambda text: context.reporter.report(f"warning: {text}"),
            )
        except _REFUSALS as error:
            outcome.errors.append(error.detached())
        else:
            outcome.deletions.append(deletion)
            context.reporter.report(f"deleted {target.store.location}/{deletion.backup.key}")


def _confirm_damage(
    source: SnapshotSource, drill_request_for: Callable[[SnapshotSource], drill.DrillRequest]
) -> BaoBackupError:
    """Re-check the backup, and return the error that shows its damage.

    Raises if the backup is good, or cannot be checked.
    """
    key = source.stored.key
    context = source.context
    doing = f"discard {key}"
    magic = AGE_MAGIC if is_encrypted(key) else GZIP_MAGIC
    if source.receipt is None and not read_small(source.store, key, len(magic)).startswith(magic):
        why = "not checked: the backup has no receipt, and another program may have packed or encrypted it"
        raise NotASnapshotError(doing, why, hint="to delete it anyway, add --good")
    try:
        context.reporter.report(f"reading {source.name}")
        decrypted = check_backup(source) is not None
        mark = find_content_damage(source)
        if mark is not None and not decrypted:
            read_contents(source)  # raises an error that names the recipients
        if mark is not None and mark.reason == DrillFailedError.reason:
            drill.execute(replace(drill_request_for(source), canaries=()), source, context)
        elif mark is not None and mark.reason in {error_type.reason for error_type in _ERRORS_NEEDING_KEYS}:
            request = drill_request_for(source)
            if request.keys is None:
                why = f"not checked: the backup is marked as {mark.reason}, which only its keys can confirm"
                raise ConfigurationError(doing, why, hint="give --unseal-keys, or the option of its seal")
            (unsealed,) = request.keys.unseal_all([source], context.cancellation, request.terminal)
            raise_if_unreadable(source, prove(source, unsealed).records)
    except _DAMAGE_ERRORS as error:
        return error.detached()
    if mark is not None and (remaining_mark := find_content_damage(source)):
        why = f"no check here confirms the damage ({remaining_mark.reason})"
        raise ConfigurationError(doing, why, hint="give all its keys, and the server that failed with it")
    verify_command = source.command("verify", display_id(key))
    hint = f'to delete it anyway, add --good; to clear a false "damaged" flag, run {verify_command}'
    raise ConfigurationError(doing, "the backup is good: it passed verification", hint=hint)
