"""The task `check`: tests a configuration before the first scheduled backup."""

import os
import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.system import SystemClock
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.barrier.sealed import SealedBarrier
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.check.report import CheckReport
from bao_backup.core.check.report import report_to_result as result_of_report
from bao_backup.core.check.storage_checks import StoreExpectations
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.documents.maintenance import DrillServer
from bao_backup.core.drill.server_choice import Release, ServerProgram
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import DEFAULT_JWT_FILE, RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.flows.check.recovery_checks import DRILL_KEYS, RESTORE_LOGIN
from bao_backup.flows.check.run import CheckFlow, CheckRequest
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import (
    connect,
    describe_store_login,
    load_identities,
    load_run_keys,
    open_store_at,
    signing_key_expiries,
    store_credential_expiries,
)

#: Shorter timeouts than those of a run, in seconds: a check must report problems soon.
REQUEST_TIMEOUT = 20
RETRY_TIMEOUT = 5


class PreparedCheck(NamedTuple):
    """A check that is ready to start: one cluster's folder in a store, and its server."""

    request: CheckRequest
    location: BackupLocation
    #: None: no server is named, so only the store is checked.
    bao: ServerAccess | None
    #: The second target. None: there is none, or its credentials are not here.
    copies: BackupLocation | None = None
    #: The server of drills on this machine. None also in a check's Job: drill Jobs have other permissions.
    drill_server: DrillServer | None = None
    #: The keys that the document trusts.
    trusted: Sequence[PublicKey] = ()
    #: Private keys that must decrypt the target's backups.
    identities: tuple[object, ...] = ()
    #: The folder with the identities of the drills. Empty: they have none.
    drill_identities: str = ""
    #: The store with its `prune` Secret. None: there is none, or it is not here.
    prune: BackupLocation | None = None
    #: The folder with the seal's keys for drills. Empty: they have none, or it cannot be read here.
    drill_keys: str = ""
    #: The login for restores. None: the document names none, or its JWT is not here.
    restore: ServerAccess | None = None

    def with_restore_role(self, bao: ServerAccess, role: str) -> PreparedCheck:
        """Add the JWT role for restores. They share the backups' JWT only if the document names its file."""
        if bao.auth.method is AuthMethod.JWT and bao.auth.file != DEFAULT_JWT_FILE:
            return self._replace(restore=replace(bao, auth=replace(bao.auth, role=role)))
        unreadable = (*self.request.unreadable, RESTORE_LOGIN)
        return self._replace(request=replace(self.request, unreadable=unreadable))

    def build_flow(self, context: RunContext, environment: Mapping[str, str] | None = None) -> CheckFlow:
        """Build the check's flow. No request is sent yet.

        If the location names no credentials folder, the store's credentials are read from `environment`,
        which defaults to that of this process.
        """
        bao = self.bao
        location = _probe_location(self.location)
        copies = None if self.copies is None else _probe_location(self.copies)
        prune = None if self.prune is None else _probe_location(self.prune)
        store_expiries = store_credential_expiries(location.target, location.credentials, environment)
        load_drill_identities = (
            partial(load_identities, [self.drill_identities]) if self.drill_identities else None
        )
        return CheckFlow(
            replace(
                self.request,
                expiries=self.request.expiries + store_expiries,
                copies_locked_by_default=self.copies is not None
                and self.copies.target.relies_on_default_lock,
            ),
            connect=None if bao is None else lambda: connect(bao),
            open_store=lambda: open_store_at(location, environment),
            context=context._replace(identities=self.identities),
            trusted=self.trusted,
            open_copies=None if copies is None else lambda: open_store_at(copies, environment),
            open_prune_store=None if prune is None else lambda: open_store_at(prune, environment),
            probe_drills=None if self.drill_server is None else partial(_probe_drills, self.drill_server),
            drill_identities=load_drill_identities,
            try_drill_keys=partial(_try_keys, self.drill_keys, context) if self.drill_keys else None,
            connect_for_restore=None if self.restore is None else partial(connect, self.restore),
        )


def prepare_check(
    namespace: str,
    name: str,
    location: BackupLocation,
    bao: ServerAccess | None,
    *,
    run: RunSettings | None = None,
    leader_wait: float = 0.0,
    plaintext: PlaintextRule = PlaintextRule.ALWAYS,
) -> PreparedCheck:
    """Prepare a check of the cluster `namespace/name`, its folder in a store, and optionally its server.

    `run` holds the settings of the cluster's backup runs, or None if there is no document. `leader_wait` is
    the number of seconds to wait for a leader.

    Raises ConfigurationError if the runs' keys cannot be loaded, or if the trusted keys exclude the signing
    key.
    """
    signing_key, trusted = (None, ()) if run is None else load_run_keys(run, SystemClock().now())
    expiries = () if run is None else signing_key_expiries(run, signing_key)
    target = location.target
    sse = target.s3.sse if target.s3 else None
    request = CheckRequest(
        namespace=namespace,
        name=name,
        expected=StoreExpectations(
            prefix=location.prefix,
            retention=run.retention if run else None,
            lock_days=target.lock_days,
            locked_by_default=target.relies_on_default_lock,
            encryption=" with the key ".join(part for part in (sse, target.kms_key) if part),
            tags=target.tags,
            exempts_by_hold=target.provider.facts.traits.exempts_by_hold,
            deadline_seconds=run.deadline_seconds if run else 0,
            known_backup=run.earlier if run else "",
        ),
        probe_id=secrets.randbits(32),
        leader_wait=leader_wait,
        method=bao.auth.method if bao is not None else None,
        expiries=expiries,
        recipients=target.recipients,
        plaintext=plaintext,
    )
    if run is None:
        return PreparedCheck(request, location, bao)
    folders = {"prune": run.prune_folder, DRILL_KEYS: run.unseal_folder}
    unreadable = tuple(line for line, folder in folders.items() if folder and not _is_readable(folder))
    expected = replace(
        request.expected,
        has_prune_secret=bool(run.prune_folder),
        uses_credentials=target.provider.facts.remote,
    )
    prune = replace(
        location, target=replace(target, role_arn=""), credentials=CredentialFiles(folder=run.prune_folder)
    )
    return PreparedCheck(
        replace(request, expected=expected, unreadable=unreadable),
        location,
        bao,
        run.copies,
        run.drills.server if run.drills else None,
        trusted,
        drill_identities=run.identity_folder,
        prune=prune if _is_readable(run.prune_folder) else None,
        drill_keys=run.unseal_folder if _is_readable(run.unseal_folder) else "",
    )


class CheckOutcome(NamedTuple):
    """The report of a check. After a signal or the deadline: the partial report, and the error."""

    report: CheckReport
    error: InterruptedRunError | None = None


def plan(prepared: PreparedCheck, context: RunContext) -> CheckFlow:
    """Report which identity is used to log in to the store, and return the check's flow."""
    with suppress(BaoBackupError):  # the check reports it
        if login := describe_store_login(prepared.location):
            context.reporter.report(f"store login: {login}")
    return prepared.build_flow(context)


def execute(_prepared: PreparedCheck, flow: CheckFlow, _context: RunContext) -> CheckOutcome:
    """Run the check."""
    try:
        return CheckOutcome(flow.run())
    except InterruptedRunError as error:
        return CheckOutcome(flow.report, error)


def build_result(outcome: CheckOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager."""
    if outcome.error is not None:
        return build_failure_result(outcome.error, started=started, finished=finished)
    return result_of_report(outcome.report, started=started, finished=finished)


def _is_readable(secret: str) -> bool:
    """Whether this user can read a Secret. It may be on another machine, or another user's, on purpose."""
    return os.access(secret, os.R_OK) and all(os.access(file, os.R_OK) for file in Path(secret).glob("*"))


def _try_keys(folder: str, context: RunContext, barrier: SealedBarrier) -> None:
    from bao_backup.executor.keys.source import key_source_from_secret

    keys = key_source_from_secret(folder)
    assert keys is not None  # noqa: S101 - there is a folder
    keys.try_on(barrier, context.cancellation, LogReporter())


def _probe_drills(server: DrillServer, release: Release) -> ServerProgram:
    from bao_backup.adapters.drill.isolated_server import probe_isolation
    from bao_backup.adapters.drill.programs import find_program

    probe_isolation()
    return find_program(Path(server.binary) if server.binary else None, release)


def _probe_location(location: BackupLocation) -> BackupLocation:
    """Return the location with short timeouts, and without object lock so that probes can be deleted."""
    target = location.target
    probed = replace(
        target,
        object_lock=None,
        request_timeout_seconds=min(target.request_timeout_seconds, REQUEST_TIMEOUT),
        max_retries=min(target.max_retries, 1),
        retry_timeout_seconds=min(target.retry_timeout_seconds, RETRY_TIMEOUT),
    )
    return replace(location, target=probed)
