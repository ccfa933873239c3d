"""Executes one backup, from its settings to its result, for `bao-backup backup`."""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import KeysProof, StoredBackup, VerifyLevel
from bao_backup.core.catalog.listing import catalogue, count_damaged
from bao_backup.core.catalog.names import backup_key, short_name
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED, encryption_stopped, of_one_slot
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.retention.continuity import FORK_ADVICE
from bao_backup.core.run.outcome import Result, RetentionOutcome
from bao_backup.core.run.result import failed, succeeded
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import earliest_first
from bao_backup.core.targets.emptied import holdings_of
from bao_backup.executor.retention import apply_retention
from bao_backup.executor.targets.nesting import describe_nesting
from bao_backup.flows.attestations.last_checks import PassedDrill, last_drill, last_verification
from bao_backup.flows.backup.run import BackupFlow, CompletedBackup, RetryPolicy
from bao_backup.flows.catalog.unmanaged import describe_sharing, find_after_change
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Clock, Reporter, Store
from bao_backup.wiring import (
    bao_of,
    credentials_for_commands,
    expiries_of_location,
    expiry_of_signing_key,
    run_keys_of,
    store_of,
)

#: Seconds that retention has after a signal or the deadline, to finish its batch.
RETENTION_GRACE = 30.0


class RunOutcome(NamedTuple):
    """How a run ended."""

    result: Result
    #: The error of a run that failed; `result` has its reason and message.
    error: BaoBackupError | None


class Ports(NamedTuple):
    """Factories for a run's store and server client. Tests replace them."""

    store: Callable[[RunSettings, Mapping[str, str]], Store] = store_of
    bao: Callable[[RunSettings], Bao] = bao_of


def execute_backup(
    settings: RunSettings,
    context: RunContext,
    environment: Mapping[str, str],
    ports: Ports,
    retry: RetryPolicy | None = None,
) -> RunOutcome:
    """Execute one backup, and return its outcome. `environment` may hold the store's credentials."""
    started = context.clock.now()
    settings = _with_key(settings, context.clock)
    flow: BackupFlow | None = None

    def take() -> tuple[CompletedBackup, Callable[[], Result]]:
        nonlocal flow
        store = ports.store(settings, environment)
        bao = ports.bao(settings)
        signing_key, trusted = run_keys_of(settings, started)
        watch = InventoryWatch(
            store, settings.prefix, settings.inventory_drop_percent, trusted=trusted, signing_key=signing_key
        )
        flow = BackupFlow(
            settings,
            bao=bao,
            store=store,
            context=context,
            retry=retry,
            signing_key=signing_key,
            watch=watch,
        )
        completed = flow.take()

        def finish() -> Result:
            lifetimes = bao.lifetimes()
            with_warnings = replace(
                completed, warnings=settings.warnings + completed.warnings + lifetimes.warnings
            )
            result = _finish(settings, with_warnings, watch, store, bao, context, trusted)
            expiries = (
                *lifetimes.expiries,
                *expiries_of_location(settings.target, settings.credentials, environment),
                *expiry_of_signing_key(settings, signing_key),
            )
            return replace(result, expiries=earliest_first(expiries))

        return completed, finish

    try:
        completed, finish = context.cancellation.wait_for(take, hasty=True)
    except BaoBackupError as error:
        result = failed(
            error,
            started=started,
            finished=context.clock.now(),
            key=settings.key,
            slot=settings.slot,
            trigger=settings.trigger,
            tries=flow.attempts if flow else 0,
            warnings=settings.warnings + (flow.warnings if flow else ()),
        )
        return RunOutcome(result, error)
    try:
        return RunOutcome(context.cancellation.wait_for(finish, RETENTION_GRACE), None)
    except InterruptedRunError as error:
        return RunOutcome(_unfinished(settings, completed, error, context.clock.now()), None)


def _unfinished(
    settings: RunSettings, taken: CompletedBackup, error: BaoBackupError, now: datetime
) -> Result:
    """Return a successful result for a backup whose store stopped responding after the receipt."""
    fault = f"the store stopped responding after the backup: {error.why}"
    receipt = taken.receipt
    return succeeded(
        receipt,
        started=receipt.started or now,
        finished=receipt.finished or now,
        tries=taken.attempts,
        warnings=(*settings.warnings, *taken.warnings, fault),
        retention=RetentionOutcome(kept=0, failed=(fault,)) if settings.retention else None,
    )


def _finish(
    settings: RunSettings,
    taken: CompletedBackup,
    watch: InventoryWatch,
    store: Store,
    bao: Bao,
    context: RunContext,
    trusted: Sequence[PublicKey],
) -> Result:
    """Apply retention, and build the backup's result.

    Failures are only warnings now: the backup has succeeded.
    """
    clock = context.clock
    receipt = taken.receipt
    warnings = taken.warnings
    warnings += watch.describe_loss(settings, receipt.key, credentials_for_commands(settings.credentials))
    if nesting := describe_nesting(store, settings):
        warnings += (nesting,)
    backups, fault = _list_backups(settings.prefix, store, taken)
    holdings = holdings_of(
        store.location, settings.prefix, backups, was_empty=len(backups) == 1, by_slot=True
    )
    damaged = None if fault else count_damaged(backups)
    if forked := describe_fork(store, backups):
        name = short_name(next(backup.key for backup in backups if backup.forked))
        warnings += (f"{forked}; retention is on hold: {FORK_ADVICE} {name}",)
    if sharing := describe_sharing(store, of_one_slot(backups)):
        warnings += (sharing,)
    else:
        warnings += _describe_unmanaged(receipt, store, backups, context.reporter, trusted)
    has_stopped_encrypting = encryption_stopped(backups) is not None
    if has_stopped_encrypting:
        warnings += (ENCRYPTION_STOPPED,)
    fault = watch.fault or fault
    # Before retention, which may delete the backups that were checked.
    verified, drilled = _find_last_checks(receipt, store, backups, trusted, clock.now())
    retention = None
    if settings.retention is not None:
        if fault:
            # It is unknown whether the new backup has lost data, so nothing may be deleted.
            retention = RetentionOutcome(kept=0, failed=(fault,))
        else:
            retention_warnings: list[str] = []
            retention = apply_retention(
                settings.retention, taken, store, backups, bao, context, trusted, retention_warnings.append
            )
            warnings += tuple(retention_warnings)
        warnings += tuple(f"not dropped: {line}" for line in retention.failed)
    elif fault:
        warnings += (fault,)
    result = succeeded(
        receipt,
        started=receipt.started or clock.now(),
        finished=receipt.finished or clock.now(),
        tries=taken.attempts,
        warnings=warnings,
        retention=retention,
        keys=_find_keys_proof(receipt, store, backups, context.reporter, trusted),
    )
    shrunk_key = next((backup.key for backup in backups if backup.shrunk), "")
    return replace(
        result,
        shrunk=shrunk_key.rpartition("/")[2],
        loss=describe_loss(store, backups),
        forked=forked,
        encryption_stopped=has_stopped_encrypting,
        last_verified=verified,
        last_drilled=drilled.time if drilled else None,
        last_drill_level=drilled.level if drilled else "",
        damaged=damaged,
        holdings=holdings if backups else None,
        location=store.location,
        stored=len(backups) - (retention.dropped_count if retention else 0),
    )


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
    verified = receipt.verification.time if is_full else last_verification(store, backups, trusted, now)
    return verified, last_drill(store, backups, trusted, now)


def _list_backups(prefix: str, store: Store, taken: CompletedBackup) -> tuple[tuple[StoredBackup, ...], str]:
    """Return the cluster's backups and "", or no backups and the reason why listing failed."""
    try:
        return catalogue(taken.listed or store.list(prefix), prefix), ""
    except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
        wrapped = error if isinstance(error, BaoBackupError) else InternalError.unforeseen("list", error)
        return (), f"cannot list the backups: {wrapped.why}"


def _describe_unmanaged(
    receipt: Receipt,
    store: Store,
    backups: Sequence[StoredBackup],
    reporter: Reporter,
    trusted: Sequence[PublicKey],
) -> tuple[str, ...]:
    """Return warnings about earlier backups that no longer match the document. Errors are only logged."""
    try:
        return tuple(unmanaged.message for unmanaged in find_after_change(store, receipt, backups, trusted))
    except BaoBackupError as error:
        reporter.report(f"cannot check whether earlier backups still match the document: {error.message}")
        return ()


def _find_keys_proof(
    receipt: Receipt,
    store: Store,
    backups: Sequence[StoredBackup],
    reporter: Reporter,
    trusted: Sequence[PublicKey],
) -> KeysProof | None:
    """Check whether the last tested unseal keys open the new backup. On an error, log it and return None."""
    from bao_backup.flows.attestations.key_proof import find_last_opening, judge_keys

    try:
        return judge_keys(find_last_opening(store, backups, trusted), receipt.inventory.key_generation)
    except BaoBackupError as error:
        reporter.report(f"cannot check whether the last tested unseal keys open the backup: {error.message}")
        return None


def _with_key(settings: RunSettings, clock: Clock) -> RunSettings:
    """Return the settings with a backup key, generating one from the time if they have none.

    The key's ID is random, because other threads or machines may back up in the same second.
    """
    if settings.key:
        return settings
    now = clock.now().replace(microsecond=0)
    key = backup_key(settings.prefix, settings.slot or now, secrets.token_hex(4), settings.kind)
    return replace(settings, key=key)


def hold_own_claim() -> None:
    """Hold the run's claim until this process ends, if an embedded manager started it."""
    if claim := os.environ.pop("BAO_BACKUP_RUN_CLAIM", ""):
        from bao_backup.adapters.local.run_folder import hold_claim

        hold_claim(int(claim))
