"""Diagnoses a target after a backup: what it holds, and what needs attention. It changes nothing."""

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.listing import build_catalog, count_damaged
from bao_backup.core.catalog.plaintext import ENCRYPTION_STOPPED, first_plain_after_encryption
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import find_slot_duplicates
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.retention.continuity import describe_loss_hold, fork_hint
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.targets.emptied import Holdings, has_recorded_deletion, summarize_holdings
from bao_backup.flows.attestations.history import find_emptying_discard
from bao_backup.flows.attestations.last_checks import PassedDrill, find_last_drill, find_last_verification
from bao_backup.flows.backup.restores import describe_new_restores
from bao_backup.flows.backup.run import CompletedBackup
from bao_backup.flows.catalog.unmanaged import describe_shared_folder, find_unmanaged_after_change
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store


class TargetDiagnosis(NamedTuple):
    """The state of a cluster's folder after a backup, and before retention."""

    #: Empty if the listing failed.
    backups: tuple[StoredBackup, ...]
    #: Why it is unknown whether the new backup has lost data. Empty if that is known.
    fault: str
    warnings: tuple[str, ...]
    #: Those of them that repeat a finding.
    repetitions: tuple[str, ...]
    holdings: Holdings | None
    #: The number of damaged or lost backups. None if the listing failed.
    damaged: int | None
    #: The name of the newest backup that is marked as shrunk, and descriptions of a loss and of a fork.
    shrunk: str
    loss: str
    forked: str
    encryption_stopped: bool
    last_verified: datetime | None
    last_drill: PassedDrill | None
    #: A warning for each restore that the backup announces. `warnings` does not have them.
    restores: tuple[str, ...]


def diagnose_target(
    settings: RunSettings,
    completed: CompletedBackup,
    watch: InventoryWatch,
    store: Store,
    context: RunContext,
    trusted: Sequence[PublicKey],
    *,
    credentials: str,
    target_name: str | None,
) -> TargetDiagnosis:
    """Diagnose the target of the `completed` backup.

    The path `credentials` and `target_name` are for printed commands.
    """
    receipt = completed.receipt
    holds: tuple[str, ...] = ()
    backups, fault = _list_backups(settings.prefix, store, completed)
    loss = describe_loss(store, backups)
    forked = describe_fork(store, backups)
    if watch.lost_areas:
        holds += watch.describe_loss(settings, receipt, credentials)
    elif loss:
        holds += (describe_loss_hold(loss, forked),)
    if forked:
        holds += (f"{forked}; retention is on hold: {fork_hint(forked)}",)
    warnings = holds
    if sharing := describe_shared_folder(store, find_slot_duplicates(backups)):
        warnings += (sharing,)
    else:
        warnings += _describe_unmanaged(receipt, store, backups, context, trusted, target_name)
    has_stopped_encrypting = first_plain_after_encryption(backups) is not None
    encryption = (ENCRYPTION_STOPPED,) if has_stopped_encrypting else ()
    warnings += encryption
    last_verified, last_drill = _find_last_checks(receipt, store, backups, trusted, context.clock.now())
    shrunk_key = next((backup.key for backup in backups if backup.shrunk), "")
    return TargetDiagnosis(
        backups=backups,
        fault=watch.failure or fault,
        warnings=warnings,
        repetitions=(*holds, *encryption),
        holdings=_summarize_target(settings, completed, store, backups) if backups else None,
        damaged=None if fault else count_damaged(backups),
        shrunk=shrunk_key.rpartition("/")[2],
        loss=loss,
        forked=forked,
        encryption_stopped=has_stopped_encrypting,
        last_verified=last_verified,
        last_drill=last_drill,
        restores=describe_new_restores(store, settings, receipt, completed.listed or (), backups),
    )


def _summarize_target(
    settings: RunSettings, completed: CompletedBackup, store: Store, backups: Sequence[StoredBackup]
) -> Holdings:
    # A target that has only the receipts left has lost its backups, too.
    present = [backup for backup in backups if not backup.lost]
    was_empty = len(present) == 1
    holdings = summarize_holdings(
        store.location,
        settings.target.endpoint,
        settings.prefix,
        present,
        was_empty=was_empty,
        discarded=find_emptying_discard(store, settings.prefix, completed.listed) if was_empty else None,
        by_slot=True,
    )
    return replace(holdings, pruned=has_recorded_deletion(completed.listed or (), settings.prefix, backups))


def _find_last_checks(
    receipt: Receipt,
    store: Store,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    now: datetime,
) -> tuple[datetime | None, PassedDrill | None]:
    """Return the time of the last verification, and the last passed drill.

    This is how a manager learns of checks that it did not start.
    """
    is_full = receipt.verification.level is VerifyLevel.FULL
    verified = receipt.verification.time if is_full else find_last_verification(store, backups, trusted, now)
    return verified, find_last_drill(store, backups, trusted, now)


def _list_backups(
    prefix: str, store: Store, completed: CompletedBackup
) -> tuple[tuple[StoredBackup, ...], str]:
    """Return the cluster's backups and "", or no backups and the reason why listing failed."""
    try:
        return build_catalog(completed.listed or store.list(prefix), prefix), ""
    except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
        wrapped = wrap_if_unexpected("list", error)
        return (), f"cannot list the backups: {wrapped.why}"


def _describe_unmanaged(
    receipt: Receipt,
    store: Store,
    backups: Sequence[StoredBackup],
    context: RunContext,
    trusted: Sequence[PublicKey],
    target_name: str | None,
) -> tuple[str, ...]:
    """Return warnings about earlier backups that no longer match the document. Errors are only logged."""
    try:
        found = find_unmanaged_after_change(
            store,
            receipt,
            backups,
            trusted,
            target_name=target_name,
            now=context.clock.now(),
        )
    except BaoBackupError as error:
        context.reporter.report(
            f"cannot check whether earlier backups still match the document: {error.message}"
        )
        return ()
    return tuple(unmanaged.message for unmanaged in found)
