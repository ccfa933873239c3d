"""`bao-backup copy`: copies backups into a secondary target."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import click
import msgspec

from bao_backup.cli.commands.verify.verify import print_verdicts
from bao_backup.cli.notifications import record_run_result, record_run_targets, with_notifications
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    load_document,
    resolve_secrets_folder,
    selection_options,
)
from bao_backup.cli.selection.destination import open_destination, with_encryption_requests
from bao_backup.cli.selection.encryption import encrypt_option, identity_option, reject_encrypt_to
from bao_backup.cli.selection.lookup import hints_for_current_command
from bao_backup.cli.selection.target import OpenTarget, SelectedBackups, select_backups
from bao_backup.cli.selection.target_url import normalize_target_option
from bao_backup.cli.selection.timeouts import load_stall_timeout, parse_timeout
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.resolve.local import fallback_locations, settings_for_copy
from bao_backup.core.resolve.overrides import apply_copy_max_age
from bao_backup.core.run.settings import RunSettings, SecondaryRules
from bao_backup.executor.targets.copy_plan import CopyRequest, check_same_prefix, open_copy_destination
from bao_backup.executor.targets.copy_route import SourceRole
from bao_backup.executor.tasks.runner import run_task
from bao_backup.executor.tasks.table import COPY
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.terminal.output import (
    output_option,
    print_message,
    print_warnings,
    quiet_option,
    result_option,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import load_identities

EPILOG = """\b
Examples:
  bao-backup copy --config clusters.yaml --into s3://backups-elsewhere
  bao-backup copy --target s3://backups/team-a --cluster default/vault \\
    --into file:///mnt/tape --since 7d

If the primary target is lost, every command works with the secondary one:
  bao-backup restore --target s3://backups-elsewhere \\
    --cluster default/vault --latest

Backups come from the primary target, and from each fallback that took them;
--into primary fetches the latter. A copy keeps its key, receipt and signature.
Run it regularly, or list secondaryTargets in the document for a manager.
To repair a plaintext target from encrypted copies, give --identity.
Copies are deleted only by the `retention` of their own target.
The document's copy.maxAge applies unless you give --into, --since or --until.
"""


@click.command("copy", epilog=EPILOG)
@selection_options
@identity_option
@output_option
@click.option(
    "--into",
    metavar="URL|NAME",
    help="Destination: a URL, a folder, or the name of a target. Default: the secondary target.",
)
@click.option(
    "--into-credentials",
    type=click.Path(path_type=Path, file_okay=False),
    help="Folder with the credentials of the secondary target. Default: the environment.",
)
@click.option(
    "--cluster-id",
    default="",
    metavar="ID",
    help="If clusters share the folder, the ID of this one. Default: the ID that the"
    " document's servers report.",
)
@encrypt_option("the copies in the URL of --into")
@time_options
@click.option("--timeout", metavar="DURATION", help="Stop after this time. The next run continues.")
@result_option
@quiet_option
@with_notifications("copy")
def copy_command(  # noqa: PLR0913 - one for each option
    *,
    source: ClusterSelection,
    output: str,
    into: str | None,
    into_credentials: Path | None,
    cluster_id: str,
    selection: Selection,
    timeout: str | None,
    result: Path | None,
    quiet: bool,
) -> int:
    """Copy a cluster's good backups into a secondary target.

    Only backups that are missing or damaged there are copied. Each is verified on the way.
    """
    destination_names: list[str] = []  # `load` appends the name, from another thread
    record_run_targets(destination_names)

    def load() -> CopyRequest:
        # A wrong BAO_BACKUP_IDENTITY must not stop the regular copies, which decrypt nothing.
        identities = load_identities(source.identity_files) if into else ()
        selected = replace(select_backups(source), identities=identities)
        if into is not None and (":" in into or "/" in into or selected.spec is None):
            url = normalize_target_option(into)
            check_same_prefix(selected, url)
            destination = open_destination("copy", source, selected, url, into_credentials)
            return _build_request(source, selected, destination, selection, None)
        reject_encrypt_to(source)
        if into_credentials is not None:
            hint = "give --into URL, or put the target's Secret into the folder of --secrets"
            raise ConfigurationError("copy backups", "--into-credentials needs --into", hint=hint)
        wanted = selection if into else apply_copy_max_age(selected.spec, selection, datetime.now(UTC))
        if wanted != selection and not quiet:
            print_message("spec.backup.copy.maxAge excludes older backups; give --since to copy them, too")
        settings = _copy_settings(selected, into, source)
        if settings is not None and settings.secondary is not None:
            destination_names.append(settings.secondary.name)
        destination = open_copy_destination(settings)
        if destination.name != PRIMARY:  # a stray setting must not block a repair
            destination = with_encryption_requests(destination, source)
        print_warnings(destination.target.warnings)
        rules = settings.secondary if settings else None
        request = _build_request(source, replace(selected, settings=settings), destination, wanted, rules)
        return request.for_cluster(cluster_id)

    with create_reporter(quiet=quiet) as reporter:
        outcome, run_result = run_task(
            COPY,
            load,
            read_timeout=lambda: parse_timeout(timeout),
            read_stall_timeout=lambda: load_stall_timeout(source),
            result_file=result,
            reporter=reporter,
        )
    record_run_result(run_result)
    if not outcome.verdicts and outcome.error is None and not quiet:
        print_message("nothing to copy")
    counted_verdicts = (VerifyVerdict.COPIED, VerifyVerdict.FAILED)
    return print_verdicts(outcome.verdicts, outcome.error, counted_verdicts, output=output, quiet=quiet)


def _build_request(
    source: ClusterSelection,
    selected: SelectedBackups,
    destination: OpenTarget,
    selection: Selection,
    rules: SecondaryRules | None,
) -> CopyRequest:
    """Build the copy request. Its source is the named target, or else the primary and the fallbacks."""
    if source.target_name not in {None, "", PRIMARY}:
        hint = hints_for_current_command(source).with_identity()
        return CopyRequest(selected, destination, selection, rules, SourceRole.SECONDARY, identity_hint=hint)
    if selected.settings is not None and source.config is None:  # a manager's run
        role = SourceRole.FALLBACK if selected.settings.fallback else SourceRole.PRIMARY
        return CopyRequest(selected, destination, selection, rules, role, routine=True)
    if selected.spec is None or source.config is None:
        return CopyRequest(selected, destination, selection, rules)
    fallbacks = fallback_locations(
        selected.spec, selected.prefix, resolve_secrets_folder(source.config, source.secrets)
    )
    fallbacks.pop(rules.name if rules else "", None)
    return CopyRequest(selected, destination, selection, rules, SourceRole.PRIMARY, fallbacks)


def _copy_settings(
    selected: SelectedBackups, name: str | None, source: ClusterSelection
) -> RunSettings | None:
    """Return the settings for a copy to the target `name`, or else to the only secondary target."""
    settings = selected.settings
    spec = selected.spec
    if settings is None or spec is None or source.config is None:
        return settings
    if name is not None:
        # --target-name has left only its own target in the selection.
        spec = load_document(source.config, source.cluster, source.secrets)[1] or spec
        if source.target_name in spec.fallback_names:
            settings = msgspec.structs.replace(settings, fallback=source.target_name)
        return settings_for_copy(settings, spec, name, resolve_secrets_folder(source.config, source.secrets))
    if spec.copy is None and len(spec.secondaries) > 1:
        hint = f"give --into with one of {', '.join(spec.target_names[1:])}"
        raise ConfigurationError("copy backups", "the document has several secondary targets", hint=hint)
    return settings
