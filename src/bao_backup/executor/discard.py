"""Deletes one backup, for `discard`. A "damaged" mark is not proof, so the failed check is repeated.

Safety backups and break-glass copies need not be damaged: retention never deletes them, so this is the only
way to remove them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from bao_backup import __version__
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.catalog.name_matching import find_backups, is_id_prefix
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, PRE_RESTORE_KIND, display_id, is_encrypted
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError, NotASnapshotError
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.errors.keys import ArchiveForgedError, RecordsUnreadableError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.retention.policy import EVIDENCE_DAYS
from bao_backup.core.snapshot.reader import GZIP_MAGIC
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks import drill
from bao_backup.flows.barrier.prove import prove, raise_if_unreadable
from bao_backup.flows.retention.discard import check_not_held, check_not_last_good, discard, head_snapshot
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_small
from bao_backup.flows.transfer.age import AGE_MAGIC
from bao_backup.flows.verify.damage import CORRUPTION_ERRORS, find_content_damage
from bao_backup.flows.verify.reader import check_backup, read_contents
from bao_backup.flows.verify.source import SnapshotSource, find_receipt

_ERRORS_NEEDING_KEYS = (ArchiveForgedError, RecordsUnreadableError)
#: The errors that show the backup itself to be damaged. Any other error means that it was not checked.
_DAMAGE_ERRORS = (*CORRUPTION_ERRORS, *_ERRORS_NEEDING_KEYS, DrillFailedError)
#: The `damage` recorded for a backup that was discarded although it was not damaged.
NOT_NEEDED = "NotNeeded"
#: The classes that retention never deletes, with a description for the confirmation prompt.
_NEVER_PRUNED_CLASSES = {
    PRE_RESTORE_KIND: "a safety backup, which is needed to undo its restore",
    BREAK_GLASS_KIND: "a break-glass copy",
}


class DiscardCause(NamedTuple):
    """Why a backup may be discarded: the reason of an error or `NOT_NEEDED`, and its text."""

    reason: str
    why: str


def discard_backup(
    selected: SelectedBackups,
    name: str,
    context: RunContext,
    *,
    drill_request_for: Callable[[SnapshotSource], drill.DrillRequest],
    confirm: Callable[[str, DiscardCause], None],
    by: str,
    reason: str,
) -> tuple[str, DiscardedBackup]:
    """Delete a backup that is damaged, lost or exempt from retention. Return its key and the discard record.

    Args:
        selected: the cluster's backups.
        name: the backup's key, or a part of it.
        context: the run's context.
        drill_request_for: provides unseal keys and a drill server, if confirming the damage needs them.
        confirm: receives the key and the cause, and raises to prevent the deletion.
        by: the user who discards the backup.
        reason: the user's reason.
    """
    store = selected.store
    backup = selected.find(name)
    signing_key = selected.signing_key
    if is_id_prefix(name) and (lookup := selected.lookup()):
        lookup.find_by_name(name, failover=False)  # raises if a backup in another target has the same prefix
    backups = selected.backups()
    # The plain and the encrypted form share an ID. If one of them is broken, that one is meant.
    backup = next((form for form in find_backups(backups, name) if form.damaged or form.lost), backup)
    key = backup.key
    receipt = find_receipt(store, key)
    check_not_held(backup, backups, receipt, context.clock.now())
    snapshot_object = head_snapshot(store, key)
    fault: BaoBackupError = ObjectNotFoundError(f"read {key}", "the snapshot is missing")
    if snapshot_object is not None and backup.kind in _NEVER_PRUNED_CLASSES:
        check_not_last_good(backup, backups)
        cause = DiscardCause(NOT_NEEDED, _NEVER_PRUNED_CLASSES[backup.kind])
    else:
        if snapshot_object is not None:
            fault = _confirm_damage(
                SnapshotSource(store, snapshot_object, context, receipt, selected.recorder), drill_request_for
            )
        cause = DiscardCause(fault.reason, fault.why)
    confirm(key, cause)
    context.cancellation.raise_if_cancelled()
    record = DiscardedBackup(
        time=context.clock.now(),
        by=by,
        reason=reason,
        damage=cause.reason,
        message=cause.why,
        tool=f"bao-backup {__version__}",
    )
    discard(
        store,
        key,
        snapshot_object,
        receipt,
        record,
        signing_key=signing_key,
        evidence_days=selected.retention.evidence_days if selected.retention else EVIDENCE_DAYS,
        warn=lambda text: context.reporter.report(f"warning: {text}"),
    )
    return key, record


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
        raise NotASnapshotError(doing, why, hint="delete it with the store's own tool, if you are sure")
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
        return error
    if mark is not None and (remaining_mark := find_content_damage(source)):
        why = f"no check here confirms the damage ({remaining_mark.reason})"
        raise ConfigurationError(doing, why, hint="give all its keys, and the server that failed with it")
    verify_command = source.command("verify", display_id(key))
    hint = f'only retention deletes good backups; to clear a false "damaged" flag, run {verify_command}'
    raise ConfigurationError(doing, "the backup is good: it passed verification", hint=hint)
