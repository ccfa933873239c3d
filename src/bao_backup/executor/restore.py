"""Executes one restore, from its settings to its result, for `bao-backup restore`."""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError, InternalError, InterruptedRunError
from bao_backup.core.errors.restore import NodesNotJoinedError, RestoreSealedError, RestoreUnknownError
from bao_backup.core.restore.dry_run import check_server_would_accept
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.records import FirstAttempt
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import (
    build_dry_run_result,
    build_failure_result,
    build_restore_result,
    with_failure,
)
from bao_backup.executor.initialize import execute_init, former_server_access
from bao_backup.executor.next_backup import NextBackup, after_restore
from bao_backup.executor.restore_pins import RestorePins
from bao_backup.executor.restore_records import RestoreRecords
from bao_backup.executor.runner import run_with_result
from bao_backup.executor.targets.restore_source import (
    LocatedRestore,
    hint_at_unmounted_targets,
    locate_restore,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.hints import DocumentLookupHints, LookupHints
from bao_backup.flows.restore.initialize import CheckKeys, InitFlow
from bao_backup.flows.restore.read_only import read_only_store
from bao_backup.flows.restore.run import RestoreFlow
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.ports import Bao, Clock, Reporter, Store
from bao_backup.ports.new_servers import NewServers
from bao_backup.wiring import (
    connect,
    connect_to_new_servers,
    load_identities,
    load_signing_key,
    open_store_at,
    parse_trusted_keys,
)


class RestorePorts(NamedTuple):
    """Functions that open what a restore needs. Tests replace them."""

    store: Callable[[BackupLocation, Mapping[str, str]], Store] = open_store_at
    bao: Callable[[ServerAccess], Bao] = connect
    #: How often and how long to try; None: the default.
    retry: RestoreRetryPolicy | None = None
    clock: Callable[[], Clock] = SystemClock
    #: Formats hints, such as how to read from another target.
    hints: LookupHints = DocumentLookupHints()
    #: Translates the messages of `run_restore` into the caller's terms: options or document fields.
    reword: Callable[[str], str] = str
    #: For a restore that initialises the server: the servers, and the unseal keys if any are given.
    new_servers: Callable[[ServerAccess], NewServers] = connect_to_new_servers
    check_keys: CheckKeys | None = None


class RestoreOutcome(NamedTuple):
    """How a restore ended."""

    result: Result
    #: The error of a failed restore. `result` has its reason and message.
    error: BaoBackupError | None = None
    #: Details of a completed restore. It has an error, too, if the server would not survive a restart.
    restored: CompletedRestore | None = None
    #: What a successful dry run would do.
    plan: Proposal | None = None
    #: Whether the login that sent the snapshot has stopped working, and whether all other known ones have.
    login_lost: bool = False
    no_login_works: bool = False
    #: The Raft addresses of the overwritten servers, as far as they are known. None: it did not get that far.
    servers: tuple[str, ...] | None = None

    @property
    def may_be_applied(self) -> bool:
        """Whether the server may have the snapshot's data."""
        return self.restored is not None or isinstance(
            self.error, RestoreSealedError | NodesNotJoinedError | RestoreUnknownError
        )

    def with_warnings(self, warnings: tuple[str, ...]) -> RestoreOutcome:
        """Return a copy with `warnings` appended."""
        completed = self.restored
        if completed is not None:
            completed = replace(completed, warnings=(*completed.warnings, *warnings))
        result = replace(self.result, warnings=(*self.result.warnings, *warnings))
        return self._replace(result=result, restored=completed)

    def reworded(self, reword: Callable[[str], str]) -> RestoreOutcome:
        """Return a copy with `reword` applied to its message and warnings. The error is changed in place."""
        if self.error is not None:
            self.error.why = reword(self.error.why)
            self.error.hint = reword(self.error.hint)
        message = reword(self.result.message)
        warnings = tuple(map(reword, self.result.warnings))
        return self._replace(result=replace(self.result, message=message, warnings=warnings))


#: Shows the proposal, and raises to reject it. The Cancellation aborts a prompt.
ConfirmProposal = Callable[[Proposal, Cancellation], None]
#: Entered before the first change, and left at the end in every case.
HoldLocks = Callable[[], AbstractContextManager[None]]
#: The same, for the confirmed proposal.
HoldForProposal = Callable[[Proposal], AbstractContextManager[None]]


def run_restore(  # noqa: PLR0913 - all but one are named
    load: Callable[[], RestoreSettings],
    *,
    environment: Mapping[str, str],
    result_file: Path | None,
    reporter: Reporter,
    confirm: ConfirmProposal,
    hold: HoldLocks = nullcontext,
    ports: RestorePorts | None = None,
    exits_after: bool = False,
    dry_run: bool = False,
) -> RestoreOutcome:
    """Execute or plan one restore, write its result to `result_file` if set, and return its outcome.

    `load` returns the settings. `confirm` shows the proposal, and raises to reject it. `hold` returns a
    context manager that holds the cluster's operation lock. `exits_after` says that the process exits after
    this run.
    """
    ports = ports or RestorePorts()

    def fail(error: BaoBackupError, started: datetime, finished: datetime) -> RestoreOutcome:
        result = build_failure_result(error, started=started, finished=finished, trigger=Trigger.MANUAL)
        return RestoreOutcome(result, error).reworded(ports.reword)

    def run(settings: RestoreSettings, context: RunContext) -> RestoreOutcome:
        if dry_run:
            return plan_restore(settings, context, environment, confirm, ports).reworded(ports.reword)
        return execute_restore(settings, context, environment, confirm, hold, ports).reworded(ports.reword)

    return run_with_result(
        load,
        run,
        fail,
        doing="restore",
        result_file=result_file,
        exits_after=exits_after,
        clock=ports.clock(),
        reporter=reporter,
        deadline_setting="--deadline (spec.activeDeadlineSeconds of an OpenBaoRestore)",
    )


def execute_restore(
    settings: RestoreSettings,
    context: RunContext,
    environment: Mapping[str, str],
    confirm: ConfirmProposal,
    hold: HoldLocks,
    ports: RestorePorts,
) -> RestoreOutcome:
    """Execute one restore, and return its outcome. `environment` may hold the store's credentials."""
    return _restore_with_next_backup(settings, context, environment, confirm, hold, ports)


def plan_restore(
    settings: RestoreSettings,
    context: RunContext,
    environment: Mapping[str, str],
    show: ConfirmProposal,
    ports: RestorePorts,
) -> RestoreOutcome:
    """Do every check of `execute_restore`, and stop before the first change. The outcome has the plan."""

    def open_read_only(location: BackupLocation, variables: Mapping[str, str]) -> Store:
        return read_only_store(ports.store(location, variables))

    return _restore_with_next_backup(
        settings, context, environment, show, None, ports._replace(store=open_read_only)
    )


def _restore_with_next_backup(
    settings: RestoreSettings,
    context: RunContext,
    environment: Mapping[str, str],
    confirm: ConfirmProposal,
    hold: HoldLocks | None,
    ports: RestorePorts,
) -> RestoreOutcome:
    """Run the restore, together with the steps that concern the cluster's next backup.

    Restoring older data can make the next backup smaller than the last one, which causes the finding
    InventoryDropped. So the proposal gets a warning about that, and afterwards the restore is recorded in the
    store, so that the finding can name it as the cause. That backup's retention could also delete what the
    restore undid, which pins prevent. The restore record is for that backup's receivers and for the report,
    and keeps an OpenBaoRestore that failed from running after this restore. If `hold` is None, this is a dry
    run.
    """
    ports = _with_store_cache(ports)

    def open_store(location: BackupLocation) -> Store:
        return ports.store(location, environment)

    next_backup = NextBackup(settings.own_backups, open_store, context)
    pins = RestorePins(settings, open_store, context)
    records = RestoreRecords(settings, open_store, context)
    context.cancellation.wait_for(records.begin)

    def review(proposal: Proposal) -> Proposal:
        cancellation = context.cancellation
        with_forecast = cancellation.wait_for(partial(next_backup.with_forecast, proposal), read_only=True)
        confirm(with_forecast, cancellation)
        return with_forecast

    @contextmanager
    def restoring(hold_locks: HoldLocks, proposal: Proposal) -> Iterator[None]:
        # The locks keep backups from starting until the pins and the cause of a loss are written.
        with hold_locks(), after_restore(next_backup.record), pins.pinning(proposal):
            yield

    hold_for_proposal = partial(restoring, hold) if hold else None
    outcome = _locate_and_restore(
        settings, context, environment, review, hold_for_proposal, ports, records.attempts
    )
    if outcome.may_be_applied and outcome.servers is not None:
        records.record_success(outcome.result, outcome.servers)
    outcome = outcome._replace(result=replace(outcome.result, to_pin=tuple(pins.unpinned)))
    return outcome.with_warnings((*pins.warnings, *next_backup.warnings, *records.warnings))


def _with_store_cache(ports: RestorePorts) -> RestorePorts:
    """Return ports that open each location's store only once, since opening may require a login."""
    opened: list[tuple[BackupLocation, Store]] = []

    def open_cached(location: BackupLocation, environment: Mapping[str, str]) -> Store:
        for cached_location, cached_store in opened:
            if cached_location == location:
                return cached_store
        store = ports.store(location, environment)
        opened.append((location, store))
        return store

    return ports._replace(store=open_cached)


def _locate_and_restore(
    settings: RestoreSettings,
    context: RunContext,
    environment: Mapping[str, str],
    review: Callable[[Proposal], Proposal],
    hold: HoldForProposal | None,
    ports: RestorePorts,
    attempts: Sequence[FirstAttempt],
) -> RestoreOutcome:
    """Locate the backup, run the restore flow, and convert its result or error to an outcome.

    `review` shows the proposal, and returns it with all warnings. If `hold` is None, this is a dry run.
    `attempts` is what the targets know of the document's first attempt.
    """
    started = context.clock.now()
    cancellation = context.cancellation
    context = context._replace(identities=cancellation.wait_for(lambda: load_identities(settings.identities)))
    with hint_at_unmounted_targets(settings):
        located = cancellation.wait_for(
            partial(
                locate_restore,
                settings,
                lambda location: ports.store(location, environment),
                context,
                ports.hints,
            )
        )
    settings = located.settings
    source, safety = cancellation.wait_for(lambda: open_restore_stores(settings, environment, ports))
    if settings.initialize:
        init_flow = _build_init_flow(located, source, context, ports)
        outcome = RestoreOutcome(*execute_init(settings, init_flow, context, review, hold))
        return outcome._replace(result=located.add_target_names(outcome.result), servers=init_flow.servers)
    flow = RestoreFlow(
        settings,
        bao=ports.bao(settings.bao),
        source=source,
        safety=safety,
        context=context,
        retry=ports.retry,
        signing_key=load_signing_key(settings),
        trusted=parse_trusted_keys(settings.trusted_keys),
        copies=located.copies,
        lookup_warnings=located.warnings,
        listed=located.listed,
        attempts=attempts,
        hints=ports.hints,
    )
    try:
        with flow:
            with hint_at_unmounted_targets(settings):
                proposal = cancellation.wait_for(flow.prepare)
            plan = review(proposal)
            if hold is None:
                check_server_would_accept(plan)
                flow.release()
                plan = replace(plan, warnings=tuple(dict.fromkeys((*plan.warnings, *flow.warnings))))
                result = build_dry_run_result(plan, started, context.clock.now())
                return RestoreOutcome(located.add_target_names(result), plan=plan)
            with hold(plan):
                completed = _execute_flow(settings, flow, proposal, cancellation)
    except BaseException as error:
        if isinstance(error, KeyboardInterrupt | SystemExit):
            raise
        failure = error if isinstance(error, BaoBackupError) else _wrap_unexpected(settings, flow, error)
        if failure.hint == InterruptedRunError.default_hint and not flow.submitted:
            failure.hint = "the backup was not sent to the server; run the command again"
        result = build_failure_result(
            failure,
            started=started,
            finished=context.clock.now(),
            key=flow.key,
            trigger=Trigger.MANUAL,
            tries=int(flow.submitted),
            warnings=flow.warnings,
            safety_key=flow.safety_key,
        )
        outcome = RestoreOutcome(located.add_target_names(result), failure)
    else:
        result = build_restore_result(completed)
        if flow.retired_key:
            result = with_failure(result, flow.retired_key)
        outcome = RestoreOutcome(located.add_target_names(result), flow.retired_key, completed)
    return outcome._replace(
        login_lost=flow.login.lost, no_login_works=flow.login.exhausted, servers=flow.servers
    )


def _build_init_flow(
    located: LocatedRestore, store: Readable, context: RunContext, ports: RestorePorts
) -> InitFlow:
    settings = located.settings
    former = former_server_access(settings)
    source = BackupSource(
        settings,
        store,
        context,
        trusted=parse_trusted_keys(settings.trusted_keys),
        copies=located.copies,
        hints=ports.hints,
    )
    return InitFlow(
        settings,
        servers=ports.new_servers(settings.bao),
        former=ports.new_servers(former) if former else None,
        source=source,
        check_keys=ports.check_keys,
        context=context,
        retry=ports.retry or RestoreRetryPolicy(),
        lookup_warnings=located.warnings,
    )


def _execute_flow(
    settings: RestoreSettings, flow: RestoreFlow, proposal: Proposal, cancellation: Cancellation
) -> CompletedRestore:
    """Execute the proposal, and wait for it unless the run is cancelled.

    Raises RestoreUnknownError if the wait is abandoned after the submission has started.
    """
    finished = threading.Event()

    def work() -> CompletedRestore:
        try:
            return flow.execute(proposal)
        finally:
            finished.set()

    try:
        return cancellation.wait_for(work)
    except InterruptedRunError as error:
        if finished.is_set() or not flow.submitted:
            raise
        raise RestoreUnknownError(f"restore {settings.namespace}/{settings.name}", error.why) from error


def _wrap_unexpected(settings: RestoreSettings, flow: RestoreFlow, error: BaseException) -> BaoBackupError:
    """Wrap an unexpected exception. After the snapshot was sent, the outcome of the restore is unknown."""
    doing = f"restore {settings.namespace}/{settings.name}"
    defect = InternalError.from_exception(doing, error)
    if not flow.submitted:
        return defect
    unknown = RestoreUnknownError(doing, defect.why)
    unknown.__cause__ = error
    return unknown


def open_restore_stores(
    settings: RestoreSettings, environment: Mapping[str, str], ports: RestorePorts
) -> tuple[Readable, Store | None]:
    """Open the stores of the backup and of the safety backup. A shared store is opened only once."""
    source = settings.source
    safety = settings.safety
    if source is None:
        file = SnapshotFile(Path(settings.choice.file))
        safety_store = ports.store(safety, environment) if safety is not None else None
        return file, safety_store
    store = ports.store(source, environment)
    if safety is None:
        return store, None
    if (source.target, source.credentials) == (safety.target, safety.credentials):
        return store, store
    return store, ports.store(safety, environment)
