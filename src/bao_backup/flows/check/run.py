"""Tests a configuration before the first slot: the server, the store and the clocks.

It stores no snapshot, and removes its probes and its token.
"""

from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.barrier.sealed import SealedBarrier
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.check.identities import missing_drill_identity_line
from bao_backup.core.check.report import (
    CheckLine,
    CheckReport,
    add_expiry_warnings,
    evaluate_schedule,
    passed_line,
    summarize_copy_target,
    warning_line,
)
from bao_backup.core.check.storage_checks import StoreExpectations
from bao_backup.core.drill.server_choice import Release, ServerProgram
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.drill import DrillServerMissingError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.schedule.credential_expiry import Expiry, sort_expiries
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.values import Value
from bao_backup.flows.catalog.unmanaged import find_unmanaged
from bao_backup.flows.check.encryption_checks import (
    check_drill_identities,
    check_identities,
    evaluate_recipients,
)
from bao_backup.flows.check.lines import CheckLines
from bao_backup.flows.check.recovery_checks import check_drill_keys, check_restore_login
from bao_backup.flows.check.server_checks import LINE_NAMES as SERVER_LINE_NAMES
from bao_backup.flows.check.server_checks import ServerCheck
from bao_backup.flows.check.storage_checks import StoreCheck
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao, Store


class CheckRequest(Value, frozen=True, kw_only=True):
    """The cluster, the expectations and the limits of a check."""

    namespace: str
    name: str
    expected: StoreExpectations
    #: Distinguishes the probes of two checks. At most 32 bits.
    probe_id: int
    #: How long to wait for a leader, in seconds.
    leader_wait: float = 0.0
    #: How runs log in. None if no server is configured.
    method: AuthMethod | None = None
    #: None: unknown.
    schedule: Schedule | None = None
    suspended: bool = False
    #: When the store's credentials and the signing key expire.
    expiries: tuple[Expiry, ...] = ()
    #: The public keys that the target encrypts to.
    recipients: tuple[str, ...] = ()
    #: Those of the cluster's other targets, by the target's name.
    other_recipients: Mapping[str, tuple[str, ...]] = {}
    #: Whether the secondary target relies on its bucket's default lock.
    copies_locked_by_default: bool = False
    plaintext: PlaintextRule = PlaintextRule.ALWAYS
    #: The server is checked with the primary target. Drills read it, so only it calls for an identity.
    is_primary: bool = True
    #: The cluster's ID, for the check of a secondary target. Empty if it is unknown.
    cluster_id: str = ""
    #: The target's name in the document, for printed commands. None without a document.
    target_name: str | None = None
    #: The names of the lines whose credentials cannot be read here.
    unreadable: tuple[str, ...] = ()
    #: What the command has found out from the host's files.
    host_lines: tuple[CheckLine, ...] = ()


class CheckFlow:
    """Runs one configuration check.

    Args:
        request: what to check.
        connect: connects to the server. Raises BaoBackupError. None: no server is configured.
        open_store: opens the store. Raises BaoBackupError.
        open_copies: opens the store of the secondary target, which copies go to. None: there is none.
        open_prune_store: opens the store with its `prune` Secret. None: that is not on this machine.
        context: the context of the run.
        probe_drills: returns the program that would drill a backup of this release, after testing the
            isolation. Raises BaoBackupError. None: no drill runs here.
        drill_identities: reads the identities of the drills. Raises BaoBackupError. None: they have none.
        try_drill_keys: opens a barrier with the drills' keys. Raises BaoBackupError. None: none are here.
        connect_for_restore: like `connect`, with the login for restores. None: there is none here.
        trusted: the keys that the document trusts.
    """

    def __init__(  # noqa: PLR0913 - the last ones are optional
        self,
        request: CheckRequest,
        *,
        connect: Callable[[], Bao] | None,
        open_store: Callable[[], Store],
        context: RunContext,
        open_copies: Callable[[], Store] | None = None,
        open_prune_store: Callable[[], Store] | None = None,
        probe_drills: Callable[[Release], ServerProgram] | None = None,
        drill_identities: Callable[[], Sequence[object]] | None = None,
        try_drill_keys: Callable[[SealedBarrier], None] | None = None,
        connect_for_restore: Callable[[], Bao] | None = None,
        trusted: Sequence[PublicKey] = (),
    ) -> None:
        self._request = request
        self._context = context
        self._open_copies = open_copies
        self._probe_drills = probe_drills
        self._drill_identities = drill_identities
        self._try_drill_keys = try_drill_keys
        self._connect_for_restore = connect_for_restore
        self._trusted = trusted
        self._lines = CheckLines(context.cancellation)
        self._server = ServerCheck(
            self._lines,
            connect,
            request.leader_wait,
            method=request.method,
            context=context,
        )
        expected = request.expected
        if request.schedule is not None:
            expected = replace(
                expected, backup_interval=request.schedule.average_interval(context.clock.now())
            )
        self._store = StoreCheck(
            self._lines, open_store, expected, request.probe_id, context.clock, open_prune_store
        )

    @property
    def report(self) -> CheckReport:
        """The lines so far."""
        request = self._request
        expiries = sort_expiries(self._server.expiries + request.expiries)
        lines = add_expiry_warnings(self._lines.all, expiries, request.schedule, self._context.clock.now())
        return CheckReport(
            namespace=request.namespace, name=request.name, lines=tuple(lines), expiries=expiries
        )

    def run(self) -> CheckReport:
        """Run all checks. Raises InterruptedRunError after cleaning up; `report` has the lines so far."""
        if self._request.is_primary:
            self._server.run()
        else:
            self._lines.skip(SERVER_LINE_NAMES, "the server is checked with the primary target")
        self._store.run()
        self._check_unmanaged()
        self._check_encryption()
        if self._open_copies is not None:
            self._lines.add(self._check_copy_target(self._open_copies))
        if self._probe_drills is not None:
            self._lines.add(_check_drills(self._probe_drills, self._server.release))
            self._check_drill_identities()
        if self._request.is_primary:
            self._check_recovery()
        self._lines.skip(self._request.unreadable, "not tried, because its credentials cannot be read here")
        for line in (self._check_schedule(), *self._request.host_lines):
            self._lines.add(line)
        return self.report

    def _check_unmanaged(self) -> None:
        """Warn of stored backups that are no longer managed, because the cluster's document changed.

        Adds no line if there are no such backups.
        """
        if self._store.listing is None:
            return
        self._context.cancellation.raise_if_cancelled()
        store, backups = self._store.listing
        request = self._request
        try:
            problems = find_unmanaged(
                store,
                request.expected.prefix,
                backups,
                self._server.cluster_id or request.cluster_id,
                self._trusted,
                target_name=request.target_name,
                now=self._context.clock.now(),
            )
        except StorageError as error:
            self._lines.skip(("unmanaged",), f"earlier backups were not checked: {error.why}")
            return
        if problems:
            messages, remedies = zip(*problems, strict=True)
            self._lines.add(warning_line("unmanaged", "; ".join(messages), "; ".join(remedies)))

    def _check_encryption(self) -> None:
        recipients = self._request.recipients
        listing = self._store.listing
        for line in evaluate_recipients(recipients, self._request.plaintext, listing):
            self._lines.add(line)
        if self._context.identities:
            for line in check_identities(recipients, self._request.other_recipients, listing, self._context):
                self._lines.add(line)

    def _check_drill_identities(self) -> None:
        """If the primary target uses encryption, check that scheduled drills can decrypt its backups.

        Only the identities in the cluster's document count, since a manager's drills never get --identity.
        """
        request = self._request
        listing = self._store.listing
        read_identities = self._drill_identities
        backups = listing[1] if listing else ()
        newest = next((backup for backup in backups if backup.good), None)
        if not request.is_primary or not (request.recipients or (newest and is_encrypted(newest.key))):
            return
        if read_identities is None:
            self._lines.add(missing_drill_identity_line(f"{request.namespace}/{request.name}"))
        else:
            self._lines.attempt(
                "drill identity",
                lambda: check_drill_identities(read_identities(), request.recipients, listing),
            )

    def _check_recovery(self) -> None:
        if self._try_drill_keys is not None:
            check_drill_keys(self._lines, self._try_drill_keys, self._server.barrier)
        if self._connect_for_restore is not None:
            check_restore_login(self._lines, self._connect_for_restore)

    def _check_copy_target(self, open_store: Callable[[], Store]) -> CheckLine:
        """Check the secondary target like the primary one, except for retention: it has its own rules."""
        lines = CheckLines(self._context.cancellation)
        expected = StoreExpectations(
            prefix=self._request.expected.prefix, locked_by_default=self._request.copies_locked_by_default
        )
        StoreCheck(lines, open_store, expected, self._request.probe_id, self._context.clock).run()
        return summarize_copy_target(lines.all)

    def _check_schedule(self) -> CheckLine:
        return evaluate_schedule(
            self._request.schedule, self._context.clock.now(), suspended=self._request.suspended
        )


def _check_drills(probe_drills: Callable[[Release], ServerProgram], release: Release) -> CheckLine:
    """Check that drills have a server, and can isolate it. A failure only warns: backups need neither."""
    try:
        program = probe_drills(release)
    except DrillServerMissingError as error:
        remedy = (
            "install the cluster's bao or vault, in the same or a newer version, on the PATH or at "
            "spec.backup.restoreTest.server.binary"
        )
        return warning_line("drills", error.summary, remedy)
    except BaoBackupError as error:
        return warning_line("drills", f"drills cannot start: {error.why}", error.hint)
    return passed_line(
        "drills", f"the drill server {program.path} ({program}) can be isolated from the network"
    )
