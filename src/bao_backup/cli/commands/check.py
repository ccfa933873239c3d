"""`bao-backup check`: tests a configuration from this machine, before the first scheduled backup.

The settings come from a document, a Job's environment, or a target URL.
"""

import os
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import click
from msgspec.structs import replace

from bao_backup.cli.notifications import record_run_result
from bao_backup.cli.selection.all_targets import for_each_target
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_option_conflicts,
    load_settings,
    open_document,
    resolve_secrets_folder,
    selection_options,
    with_trusted_keys,
)
from bao_backup.cli.selection.encryption import (
    encrypt_option,
    identity_option,
    plaintext_rule_for_url,
    reject_encrypt_to,
    with_environment_recipients,
)
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.cli.selection.manager import ManagerSelection, import_with_operator_extra, manager_options
from bao_backup.cli.selection.notify import NotifyOptions, cron_advice, notify_options
from bao_backup.cli.selection.safe import check_safe
from bao_backup.cli.selection.server_options import ServerOptions, reject_server_options, server_options
from bao_backup.cli.selection.target import open_target
from bao_backup.cli.selection.timeouts import Seconds
from bao_backup.cli.selection.without_document import (
    cluster_name_for_target,
    find_server,
    resolve_backup_target,
)
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.check.report import CheckReport, LineState, warning_line
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.encryption_requests import find_variable_request, require_requested_encryption
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.run.environment import SETTINGS_VARIABLE
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.core.values import Value
from bao_backup.executor.own_cluster import find_own_cluster_id
from bao_backup.executor.targets.nesting import describe_nesting
from bao_backup.executor.tasks.check import PreparedCheck, prepare_check
from bao_backup.executor.tasks.runner import run_task
from bao_backup.executor.tasks.table import CHECK
from bao_backup.flows.check.recovery_checks import DRILL_KEYS, RESTORE_LOGIN
from bao_backup.flows.check.server_checks import LINE_NAMES as SERVER_LINE_NAMES
from bao_backup.host.ownership import find_unreadable
from bao_backup.terminal.output import (
    complete_hint_commands,
    output_option,
    print_json,
    print_message,
    print_table,
    print_warnings,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.terminal.table import REMEDY_MARK
from bao_backup.terminal.warnings import collecting_warnings
from bao_backup.wiring import load_identities, open_run_store, parse_trusted_keys, read_trusted_keys

#: The time limit of a check, in seconds.
DEADLINE_SECONDS = 600.0
_KUBERNETES_PARAMETERS = {"kubernetes", "kubeconfig", "kube_context"}
_LOCAL_PARAMETERS = {"identity_files", "encrypt_to", "config", "target", "result", "wait"}

EPILOG = """\b
Examples:
  bao-backup check --config clusters.yaml
  bao-backup check --config clusters.yaml --cluster vault --output json
  bao-backup check --target "s3://backups/team-a?region=eu-central-1" \\
    --cluster default/vault
  bao-backup check --kubernetes
With --target, the server is BAO_ADDR (or VAULT_ADDR), if set. In a Kubernetes
Job, the settings come from the environment.

With --kubernetes, the check is read-only, and contacts neither server nor
store. It looks at the CRDs, third-party admission policies, the operator and
its Role, and the invalid or ignored fields of each document.

The exit code is that of the first failed check, or 0.
"""


class _LineJson(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One line as JSON, with all its fields."""

    name: str
    state: LineState
    words: str
    remedy: str
    reason: str
    exit_code: int


class _CheckJson(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The whole report as JSON."""

    namespace: str
    name: str
    exit_code: int
    lines: tuple[_LineJson, ...]


@click.command("check", epilog=EPILOG)
@selection_options
@identity_option
@encrypt_option("backups in --target")
@server_options()
@manager_options
@output_option
@click.option(
    "--wait",
    type=Seconds(min=0, max=DEADLINE_SECONDS),
    default=0.0,
    help="How long to wait for a leader, e.g. 30s or 2m. Default: do not wait.",
)
@result_option
@quiet_option
@notify_options
@collecting_warnings()
@for_each_target(lambda options, _: options["manager"] is None)
def check_command(
    *,
    source: ClusterSelection,
    server: ServerOptions,
    manager: ManagerSelection | None,
    output: str,
    wait: float,
    result: Path | None,
    quiet: bool,
    notify: NotifyOptions,
) -> int:
    """Test that backups will work from this machine: server, login, store, permissions and clocks.

    The check starts a snapshot and discards it. It writes two small objects next to the backups, and deletes
    them again. With --identity, it also tests each identity, and lists the recipients that have no matching
    identity.
    """
    if manager is not None and _should_check_kubernetes(source):
        if source.target_name:
            why = "--kubernetes does not contact any target"
            hint = "omit --target-name; to have the operator check each target, set checkOnCreate"
            raise ConfigurationError("use --target-name with --kubernetes", why, hint=hint)
        kubernetes_report: CheckReport = import_with_operator_extra(
            "bao_backup.cli.commands.manager.check_kubernetes"
        ).check(manager, source.cluster)
        _print_report(kubernetes_report, output)
        if not quiet:
            _print_summary(kubernetes_report)
        return kubernetes_report.exit_code
    with create_reporter(quiet=quiet) as reporter:
        (report, error), run_result = run_task(
            CHECK,
            lambda: plan_check(source, server, wait)._replace(
                identities=load_identities(source.identity_files)
            ),
            read_timeout=lambda: DEADLINE_SECONDS,
            result_file=result,
            reporter=reporter,
        )
    record_run_result(run_result)
    if output != "json" and source.target_name not in {None, PRIMARY}:
        report = _without_server_lines(report)
    _print_report(report, output)
    if error is not None:
        raise error
    _warn_of_unreadable_files(source)
    _report_receivers(source, notify, quiet=quiet)
    if not quiet:
        _print_summary(report)
    return report.exit_code


def _should_check_kubernetes(source: ClusterSelection) -> bool:
    """Whether to check Kubernetes instead of the server and the store.

    If only the environment enables --kubernetes, a configuration, a target or a Job's settings take
    precedence.
    """
    explicit = explicit_option_names()
    if not explicit.keys() & _KUBERNETES_PARAMETERS:
        return source.config is None and source.target is None and SETTINGS_VARIABLE not in os.environ
    if local := sorted(explicit.keys() & _LOCAL_PARAMETERS):
        option = explicit[local[0]]
        why = f"{option} is for checking the server and the store, but --kubernetes only reads documents"
        raise ConfigurationError("run the check", why, hint="omit one of the two options")
    return True


def _without_server_lines(report: CheckReport) -> CheckReport:
    """Drop the lines that a secondary target always skips. JSON keeps them, since programs look them up."""
    names = {*SERVER_LINE_NAMES, DRILL_KEYS, RESTORE_LOGIN}
    return replace(report, lines=tuple(line for line in report.lines if line.name not in names))


def _print_summary(report: CheckReport) -> None:
    counts = Counter(line.state for line in report.lines)
    labels = {LineState.NOT_PERMITTED: "not permitted", LineState.WARNING: "with a warning"}
    shown_states = (state for state in LineState if counts[state] or state is not LineState.WARNING)
    print_message(", ".join(f"{counts[state]} {labels.get(state, state.lower())}" for state in shown_states))
    for line in report.failed[:1]:
        print_message(f"to fix {line.name}: {line.remedy}")


def _warn_of_unreadable_files(source: ClusterSelection) -> None:
    """Warn if the service's user cannot read the configuration or the secrets.

    Root can read everything, so a check run as root would not show that.
    """
    if source.config is None or not (source.config.is_file() or source.config.is_dir()):
        return
    for root in (source.config, Path(resolve_secrets_folder(source.config, source.secrets))):
        if unreadable := find_unreadable(root):
            path, reader = unreadable
            repair = reader.repair_command(root)
            print_message(f"warning: {reader.name} cannot read {path}; as root, run {repair}")
            return


def _report_receivers(source: ClusterSelection, notify: NotifyOptions, *, quiet: bool) -> None:
    """List the receivers, and warn of invalid or missing ones. Skipped in a manager's own check."""
    if source.config is None and source.target is None:
        return
    secrets = resolve_secrets_folder(source.config, source.secrets) if source.config else None
    descriptions = []
    receivers = notify.receivers(secrets)
    for name, receiver in receivers.read().items():
        if isinstance(receiver, BaoBackupError):
            print_message(f"warning: {receiver.message}")
        else:
            descriptions.append(f"{name} ({receiver.role})")
    if quiet:
        return
    if descriptions:
        print_message(f"notifications go to: {', '.join(descriptions)}")
        if default_folder := receivers.default_folder_in_use:
            print_message(cron_advice(default_folder))
    else:
        remedy = "pass --notify or --notify-file to backup or serve"
        if secrets:
            remedy += f", or save each receiver's URL in a file in the secrets subfolder {RECEIVERS_SECRET}"
            remedy += f"; {cron_advice(Path(secrets, RECEIVERS_SECRET))}"
        print_message(f"warning: nobody is notified when backups fail; {remedy}")


def _print_report(report: CheckReport, output: str) -> None:
    if output == "json":
        lines = tuple(
            _LineJson(
                name=line.name,
                state=line.state,
                words=line.words,
                remedy=line.remedy,
                reason=line.reason,
                exit_code=line.exit_code,
            )
            for line in report.lines
        )
        print_json(
            _CheckJson(namespace=report.namespace, name=report.name, exit_code=report.exit_code, lines=lines)
        )
        return
    print_table(("CHECK", "STATE", "DETAILS"), _table_rows(report), text="DETAILS")


def _table_rows(report: CheckReport) -> Iterator[tuple[str, str, str]]:
    """Yield one row for each line of the report, and another for its remedy."""
    for line in report.lines:
        yield line.name, line.state, line.words
        if line.remedy:
            yield "", "", REMEDY_MARK + complete_hint_commands(line.remedy)


def plan_check(source: ClusterSelection, server: ServerOptions, leader_wait: float) -> PreparedCheck:
    """Prepare the check that the options describe. For a secondary target, ask the server for its ID.

    Raises ConfigurationError for options that contradict each other, are incomplete or invalid.
    """
    check_option_conflicts(source)
    if source.target is not None:
        return _plan_target_check(with_environment_recipients(source), server, leader_wait)
    reject_server_options(server)
    reject_encrypt_to(source)
    settings, document = _load_settings_and_document(source)
    require_requested_encryption(settings.target, find_variable_request(os.environ))
    print_warnings(settings.warnings)
    if source.config is not None:
        with suppress(BaoBackupError):  # the check itself reports a store that cannot be opened
            if nesting := describe_nesting(open_run_store(settings), settings):
                print_message(f"warning: {nesting}")
    location = BackupLocation(
        target=settings.target, credentials=settings.credentials, prefix=settings.prefix
    )
    prepared = prepare_check(
        settings.namespace,
        settings.name,
        location,
        settings.bao,
        run=with_trusted_keys(settings, source),
        leader_wait=leader_wait,
    )
    if document is None or document.spec.backup is None:
        return prepared
    is_primary = source.target_name in {None, PRIMARY}
    safe_findings = check_safe(source, f"{settings.namespace}/{settings.name}") if is_primary else None
    request = replace(
        prepared.request,
        schedule=document.schedule,
        suspended=document.spec.backup.suspend,
        other_recipients=_other_recipients(source),
        is_primary=is_primary,
        cluster_id="" if is_primary else find_own_cluster_id(settings, print_message),
        host_lines=tuple(warning_line("safe", found.message, found.remedy) for found in safe_findings or ()),
        target_name=source.target_name or PRIMARY,
        # The settings of backup runs leave out the retention that a prune applies.
        expected=replace(prepared.request.expected, retention=document.spec.backup.policy),
    )
    prepared = prepared._replace(request=request)
    role = document.spec.restore.jwt_auth_role
    return prepared.with_restore_role(settings.bao, role) if role else prepared


def _other_recipients(source: ClusterSelection) -> dict[str, tuple[str, ...]]:
    """Return the encryption recipients of the targets that are not being checked, by target name.

    A key in --identity may belong to any of the document's targets. Without a document or --identity, the
    result is empty.
    """
    if source.config is None or not source.identity_files:
        return {}
    with open_document(source.config, source.cluster) as document:
        backup = document.spec.backup
    if backup is None:
        return {}
    names = (name for name in backup.target_names if name != (source.target_name or PRIMARY))
    return {name: backup.for_target(name).target.recipients for name in names}


def _plan_target_check(source: ClusterSelection, options: ServerOptions, leader_wait: float) -> PreparedCheck:
    """Prepare a check of --target, and of the server if the options or the environment name one."""
    server = find_server(options)
    source = resolve_backup_target(source)
    target = open_target(source)
    namespace, name = cluster_name_for_target(source)
    if server is not None:
        for setting, value, origin in server.sources:
            print_message(f"{setting}: {value}, from {origin}")
    prefix = cluster_prefix(target.path_prefix, namespace, name)
    location = BackupLocation(target=target.target, credentials=target.credentials, prefix=prefix)
    bao = server.settings if server is not None else None
    trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
    rule = plaintext_rule_for_url()
    prepared = prepare_check(namespace, name, location, bao, leader_wait=leader_wait, plaintext=rule)
    return prepared._replace(trusted=trusted)


def _load_settings_and_document(source: ClusterSelection) -> tuple[RunSettings, OpenBaoCluster | None]:
    """Return a run's settings, and the document for the checked target. A Job has only the settings."""
    if source.config is None:
        return load_settings(None, source.cluster, source.secrets), None
    with open_document(source.config, source.cluster) as full_document:
        document = document_for_target(full_document, source.target_name)
        settings = settings_from_document(document, resolve_secrets_folder(source.config, source.secrets))
        require_requested_encryption(settings.target, document.warnings)
    return settings, document
