"""Executes one backup, from its settings to its result, for `bao-backup backup`."""

import os
import secrets
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import KeysProof, StoredBackup
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError, wrap_if_unexpected
from bao_backup.core.run.full_target import writing_to_target
from bao_backup.core.run.outcome import Result, RetentionOutcome
from bao_backup.core.run.result import build_backup_result, build_failure_result
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import sort_expiries
from bao_backup.executor.retention import apply_retention
from bao_backup.executor.targets.nesting import describe_nesting
from bao_backup.flows.backup.backup_object import NO_LOCK_WARNING
from bao_backup.flows.backup.diagnosis import TargetDiagnosis, diagnose_target
from bao_backup.flows.backup.run import BackupFlow, CompletedBackup, RetryPolicy
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.exemptions import (
    ListedTarget,
    Unexempted,
    describe_unexempted,
    exempt_all_pinned,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.default_lock import LockCheck, check_default_lock
from bao_backup.ports import Bao, Clock, Reporter, Store
from bao_backup.wiring import (
    connect_for_run,
    credentials_for_commands,
    load_run_keys,
    open_run_store,
    signing_key_expiries,
    store_credential_expiries,
)

#: Seconds that retention has after a signal or the deadline, to finish its batch of deletions.
RETENTION_GRACE = 30.0
#: How long a backup that will be retried waits for uninitialised servers.
UNINITIALIZED_WAIT_SECONDS = 10.0


class RunOutcome(NamedTuple):
    """How a run ended."""

    result: Result
    #: The error of a run that failed; `result` has its reason and message.
    error: BaoBackupError | None


class Ports(NamedTuple):
    """Factories for a run's store and server client. Tests replace them."""

    store: Callable[[RunSettings, Mapping[str, str]], Store] = open_run_store
    bao: Callable[[RunSettings], Bao] = connect_for_run


def default_retry_policy(settings: RunSettings, now: datetime) -> RetryPolicy:
    """Build the retry policy of a backup whose caller chose none.

    If a manager will retry the backup, it soon gives up on uninitialised servers: it holds the lock that a
    restore into them needs.
    """
    # The wait may overrun, and the manager needs time to read the result.
    if settings.retried_until is not None and now + timedelta(minutes=1) < settings.retried_until:
        return RetryPolicy(uninitialized_wait=UNINITIALIZED_WAIT_SECONDS)
    return RetryPolicy()


def execute_backup(
    settings: RunSettings,
    context: RunContext,
    environment: Mapping[str, str],
    ports: Ports,
    retry: RetryPolicy | None = None,
    target_name: str | None = None,
) -> RunOutcome:
    """Execute one backup, and return its outcome.

    `environment` may hold the store's credentials. `target_name` is the target that the user chose, if any.
    """
    started = context.clock.now()
    settings = _ensure_key(settings, context.clock)
    if settings.uid:  # only a document names its targets
        target_name = target_name or settings.fallback or PRIMARY
    flow: BackupFlow | None = None

    def take() -> tuple[CompletedBackup, Callable[[], Result]]:
        """Take the backup. Return it, and a function that applies retention and builds the result."""
        nonlocal flow
        # Only a backup waits out a restart of the store: under cron, nothing else would repeat it.
        store = ports.store(replace(settings, target=settings.target.with_patient_retries()), environment)
        bao = ports.bao(settings)
        signing_key, trusted = load_run_keys(settings, started)
        watch = InventoryWatch(
            store, settings.prefix, settings.inventory_drop_percent, trusted=trusted, signing_key=signing_key
        )
        flow = BackupFlow(
            settings,
            bao=bao,
            store=store,
            context=context,
            retry=retry or default_retry_policy(settings, started),
            signing_key=signing_key,
            watch=watch,
        )
        completed = flow.take()

        def finish() -> Result:
            warnings = settings.warnings + completed.warnings
            if nesting := describe_nesting(store, settings):
                warnings += (nesting,)
            # Before retention, which may delete the backups that were last checked.
            diagnosis = diagnose_target(
                settings,
                completed,
                watch,
                store,
                context,
                trusted,
                credentials=credentials_for_commands(settings.credentials),
                target_name=target_name,
            )
            with_warnings = replace(completed, warnings=diagnosis.restores + warnings + diagnosis.warnings)
            result = _finish_backup(settings, with_warnings, diagnosis, store, bao, context, trusted)
            # After retention, which must not wait for a store that fails to tag.
            option = ("--target-name", settings.fallback) if settings.fallback else ()
            target = ListedTarget(store, settings.target, diagnosis.backups, option=option)
            result = _check_protection(result, completed.receipt, target, context)
            expiries = (
                *bao.lifetimes().expiries,
                *store_credential_expiries(settings.target, settings.credentials, environment),
                *signing_key_expiries(settings, signing_key),
            )
            return replace(result, expiries=sort_expiries(expiries))

        return completed, finish

    try:
        with writing_to_target(target_name):
            completed, finish = context.cancellation.wait_for(take, abandon_if_blocked=True)
    except BaoBackupError as error:
        result = build_failure_result(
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
        return RunOutcome(_result_without_retention(settings, completed, error, context.clock.now()), None)


def _check_protection(result: Result, receipt: Receipt, target: ListedTarget, context: RunContext) -> Result:
    """Check the new backup's lock, exempt the pinned backups, and add what failed to the result."""
    lock = LockCheck(is_unchecked=True)
    try:
        lock = LockCheck() if receipt.locked_until else check_default_lock(target.store, target.settings)
        unexempted = exempt_all_pinned(target, context)
    except Exception as error:  # noqa: BLE001 - neither a signal nor a defect undoes the backup
        cause = wrap_if_unexpected("exempt pinned backups", error)
        unexempted = Unexempted((describe_unexempted(target.store, cause),), is_unchecked=True)
    unlocked = (NO_LOCK_WARNING,) if lock.error else ()
    return replace(
        result,
        warnings=(*result.warnings, *lock.warnings, *unexempted.warnings),
        repetitions=(*result.repetitions, *unlocked, *lock.repetitions, *unexempted.repetitions),
        pin_not_exempt=unexempted.error is not None,
        pin_danger=unexempted.danger or "",
        pins_unchecked=unexempted.is_unchecked,
        lock_missing=lock.error is not None,
        lock_unchecked=lock.is_unchecked,
    )


def _result_without_retention(
    settings: RunSettings, completed: CompletedBackup, error: BaoBackupError, now: datetime
) -> Result:
    """Return a successful result for a backup that was stored before its store stopped responding."""
    fault = f"the store stopped responding after the backup: {error.why}"
    receipt = completed.receipt
    result = build_backup_result(
        receipt,
        started=now,
        finished=now,
        tries=completed.attempts,
        warnings=(*settings.warnings, *completed.warnings, fault),
        retention=RetentionOutcome(kept=0, failed=(fault,)) if settings.retention else None,
    )
    return replace(result, repetitions=result.retention.failed if result.retention else ())


def _finish_backup(
    settings: RunSettings,
    completed: CompletedBackup,
    diagnosis: TargetDiagnosis,
    store: Store,
    bao: Bao,
    context: RunContext,
    trusted: Sequence[PublicKey],
) -> Result:
    """Apply retention, and build the backup's result.

    Failures are only warnings now: the backup has succeeded.
    """
    clock = context.clock
    receipt = completed.receipt
    warnings = completed.warnings
    backups = diagnosis.backups
    fault = diagnosis.fault
    retention = None
    not_dropped: tuple[str, ...] = ()
    if settings.retention is not None:
        if fault:
            # It is unknown whether the new backup has lost data, so nothing may be deleted.
            retention = RetentionOutcome(kept=0, failed=(fault,))
        else:
            retention_warnings: list[str] = []
            retention = apply_retention(
                settings.retention,
                completed,
                store,
                backups,
                bao,
                context,
                trusted,
                retention_warnings.append,
            )
            warnings += tuple(retention_warnings)
        not_dropped = tuple(f"not dropped: {line}" for line in retention.failed)
        warnings += not_dropped
    elif fault:
        warnings += (fault,)
    result = build_backup_result(
        receipt,
        started=clock.now(),
        finished=clock.now(),
        tries=completed.attempts,
        warnings=warnings,
        retention=retention,
        keys=_find_keys_proof(receipt, store, backups, context.reporter, trusted),
    )
    last_drill = diagnosis.last_drill
    return replace(
        result,
        shrunk=diagnosis.shrunk,
        loss=diagnosis.loss,
        forked=diagnosis.forked,
        restores=diagnosis.restores,
        repetitions=(*diagnosis.repetitions, *not_dropped),
        encryption_stopped=diagnosis.encryption_stopped,
        last_verified=diagnosis.last_verified,
        last_drilled=last_drill.time if last_drill else None,
        last_drill_level=last_drill.level if last_drill else "",
        damaged=diagnosis.damaged,
        holdings=diagnosis.holdings,
        location=store.location,
        stored=len(backups) - (retention.dropped_count if retention else 0),
    )


def _find_keys_proof(
    receipt: Receipt,
    store: Store,
    backups: Sequence[StoredBackup],
    reporter: Reporter,
    trusted: Sequence[PublicKey],
) -> KeysProof | None:
    """Check whether the last tested unseal keys open the new backup. On an error, log it and return None."""
    from bao_backup.flows.attestations.key_proof import evaluate_keys, find_last_prove_result

    try:
        return evaluate_keys(
            find_last_prove_result(store, backups, trusted), receipt.inventory.key_generation
        )
    except BaoBackupError as error:
        reporter.report(f"cannot check whether the last tested unseal keys open the backup: {error.message}")
        return None


def _ensure_key(settings: RunSettings, clock: Clock) -> RunSettings:
    """Return the settings with a backup key, generating one from the time if they have none.

    The key's ID is random, because other threads or machines may back up in the same second.
    """
    if settings.key:
        return settings
    now = clock.now().replace(microsecond=0)
    key = backup_key(settings.prefix, settings.slot or now, secrets.token_hex(4), settings.kind)
    return replace(settings, key=key)


def hold_run_claim() -> None:
    """Take over the run's claim, if an embedded manager started this process.

    The claim is a locked file whose descriptor the manager passes in BAO_BACKUP_RUN_CLAIM. It stays locked
    until this process ends, which shows a restarted manager that the run is still going.
    """
    if claim := os.environ.pop("BAO_BACKUP_RUN_CLAIM", ""):
        from bao_backup.adapters.local.run_folder import adopt_claim

        adopt_claim(int(claim))
