"""`bao-backup discard`: deletes damaged or lost backups, and good ones that retention never would."""

import functools
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.retention.pin import reason_option
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.drill import DrillOptions, server_binary_option
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.keys import KeySource, keys_options
from bao_backup.cli.selection.lookup import open_lookup
from bao_backup.cli.selection.snapshot import SelectedSnapshot
from bao_backup.cli.selection.target import SelectedBackups, select_backups, select_in_target
from bao_backup.core.catalog.names import display_id, plain_key
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count
from bao_backup.executor.discard import (
    NOT_NEEDED,
    Deletion,
    DiscardOutcome,
    DiscardRequest,
    discard_backups,
    find_deleted_versions,
    names_only_never_pruned,
    plan_discard,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.discard_filter import DiscardFilter
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.confirm import is_terminal, prompt_confirmation
from bao_backup.terminal.output import (
    output_option,
    print_message,
    print_result,
    print_warnings,
    quiet_option,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals, load_identities

EPILOG = """\b
Examples:
  bao-backup discard --config clusters.yaml 5c7ad90e --reason "bad disk"
  bao-backup discard --config clusters.yaml --good 5c7ad90e 3879de12
  bao-backup discard --config clusters.yaml --good --dry-run --moved
  bao-backup discard --target s3://backups --cluster default/vault \\
    5c7ad90e --unseal-keys keys.txt --yes
If a secondary target has a good copy, repair it with bao-backup copy instead.
In place of BACKUP, --good takes filters, and a backup must match them all.
They skip safety backups and break-glass copies unless --class names them or is
"all", and pinned backups unless you give --since or --until. A refused backup
or copy makes the command fail, after it has deleted the others.
"""


@click.command("discard", epilog=EPILOG)
@selection_options
@identity_option
@click.argument("key", metavar="[BACKUP]", required=False)
@click.argument("more_keys", metavar="[BACKUP]...", nargs=-1)
@reason_option
@click.option("--good", is_flag=True, help="Delete good backups too, and from every target.")
@click.option(
    "--cluster-id",
    multiple=True,
    metavar="ID",
    help="Only backups of the cluster with this ID, as after a rebuild. Repeatable.",
)
@click.option("--moved", is_flag=True, help="Only backups that were moved here from another path prefix.")
@click.option("--untrusted", is_flag=True, help="Only backups that no trusted key signed.")
@time_options
@click.option("--dry-run", is_flag=True, help="Show what would be deleted, without deleting.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@functools.partial(keys_options, required=False)
@server_binary_option
@output_option
@quiet_option
def discard_command(  # noqa: PLR0913 - one for each option
    *,
    source: ClusterSelection,
    key: str | None,
    more_keys: tuple[str, ...],
    reason: str,
    good: bool,
    cluster_id: tuple[str, ...],
    moved: bool,
    untrusted: bool,
    selection: Selection,
    dry_run: bool,
    yes: bool,
    keys: KeySource | None,
    server_binary: Path | None,
    output: str,
    quiet: bool,
    key_details: dict[str, Any] | None = None,
) -> None:
    """Delete damaged or lost backups, or with --good any that you do not need.

    Without --good, it deletes from one target, and first repeats the failed check: verify, prove (give the
    keys), or a drill. Intact safety backups and break-glass copies need no --good, and go from every target.
    Pinned, held and locked backups and a target's last good one are always refused. report shows who
    discarded a backup, and why.
    """
    names = () if key is None else (key, *more_keys)
    wanted = DiscardFilter(selection=selection, cluster_ids=cluster_id, moved=moved, untrusted=untrusted)
    _check_arguments(names, wanted, good=good)
    selected = select_backups(source, key=key if key and source.target else "", allow_foreign=False)
    options = DrillOptions(server_binary, keys, key_details=key_details or {})
    with cancel_on_signals() as stop, create_reporter(quiet=quiet) as reporter:
        context = RunContext(SystemClock(), stop, reporter, load_identities(source.identity_files))
        if not good:
            selected = replace(selected, listed=selected.backups(reporter))
            good = names_only_never_pruned(selected.backups(), names)
        targets, listing_errors = _list_targets(source, selected, context, everywhere=good)
        request = DiscardRequest(
            targets,
            names,
            by=current_user(),
            reason=one_line(reason),
            drill_request_for=lambda snapshot: options.build_request(
                SelectedSnapshot(snapshot.store, snapshot.stored, selected), reporter
            ),
            filter=wanted,
            allow_good=good,
        )

        def confirm(deletions: Sequence[Deletion]) -> None:
            with reporter.hide_progress():
                _warn_of_repairable(deletions)
                if not (yes and quiet):
                    for deletion in deletions:
                        print_message(_describe(deletion))
                if not yes:
                    _ask(deletions, stop)

        if dry_run:
            outcome = plan_discard(request, context)
            print_outcome = _print_plan
        else:
            outcome = discard_backups(request, context, confirm)
            print_outcome = functools.partial(_print_deleted, single=len(names) == 1)
        for note in find_deleted_versions(outcome.deletions):
            print_message(note)
    errors = outcome.errors + listing_errors
    if outcome.deletions or not errors:
        print_outcome(outcome, output)
    if errors:
        _warn_of_other_errors(errors)
        raise errors[0]


def _warn_of_other_errors(errors: Sequence[BaoBackupError]) -> None:
    """Print one error for each remedy that the first error, which ends the command, does not have."""
    messages = {error.hint: error.message for error in errors}
    del messages[errors[0].hint]
    print_warnings(messages.values())


def _check_arguments(names: Sequence[str], wanted: DiscardFilter, *, good: bool) -> None:
    """Require either backups or filters, and --good with filters."""
    has_filter = wanted != DiscardFilter()
    if bool(names) == has_filter:
        hint = "give the IDs that bao-backup list shows, or --good with a filter such as --cluster-id"
        raise ConfigurationError("select backups", "expected either backups or filters", hint=hint)
    if has_filter and not good:
        raise ConfigurationError("select backups", "filters select good backups, too", hint="add --good")


def _list_targets(
    source: ClusterSelection, selected: SelectedBackups, context: RunContext, *, everywhere: bool
) -> tuple[list[SelectedBackups], list[BaoBackupError]]:
    """List the targets to delete from. Also return the errors of unavailable secondary targets."""
    lookup = open_lookup(source, selected, context) if everywhere else None
    if lookup is None:
        return [replace(selected, listed=selected.backups(context.reporter))], []
    available = list(lookup.targets.reject_empty(lookup.targets.wait_for(lookup.targets.names)))
    if PRIMARY in lookup.targets.errors:
        raise lookup.targets.errors[PRIMARY]
    targets = [select_in_target(source, selected, target) for target in available]
    return targets, list(lookup.targets.errors.values())


def _warn_of_repairable(deletions: Sequence[Deletion]) -> None:
    """Name the damaged backups that a copy in another target can repair."""
    for target, backup, _, _, cause in deletions:
        if cause.reason != NOT_NEEDED and (repair := target.describe_repair(backup.key)):
            print_message(f"warning: {backup.key} need not be discarded: {repair}")


def _describe(deletion: Deletion) -> str:
    line = one_line(f"{deletion.target.store.location}/{deletion.backup.key}: {deletion.cause.why}")
    return f"{line}, but discard deletes it" if deletion.cause.wanted else line


def _count_backups(deletions: Sequence[Deletion]) -> str:
    return format_count(len({plain_key(deletion.backup.key) for deletion in deletions}), "backup")


def _mention_wanted(deletions: Sequence[Deletion]) -> str:
    """Return a clause that counts the backups that a policy still wants, or "" if there are none."""
    wanted = [deletion for deletion in deletions if deletion.cause.wanted]
    return f", including {_count_backups(wanted)} that the policy still wants" if wanted else ""


def _ask(deletions: Sequence[Deletion], stop: Cancellation) -> None:
    """Raise ConfigurationError unless the user confirms the deletions."""
    count = _count_backups(deletions)
    doing = f"discard {count}"
    if not is_terminal():
        why = "there is no terminal to ask for confirmation"
        raise ConfigurationError(doing, why, hint="confirm with --yes")
    question = f"Delete {count} permanently{_mention_wanted(deletions)}? (yes/no)"
    if not prompt_confirmation(question, {"yes", "y"}, stop):
        raise ConfigurationError(doing, "the deletion was not confirmed", hint="nothing was deleted")


def _json_entries(deletions: Sequence[Deletion]) -> list[dict[str, str]]:
    return [
        {"target": target.target_name, "key": backup.key, "damage": cause.reason, "message": cause.why}
        for target, backup, _, _, cause in deletions
    ]


def _print_plan(plan: DiscardOutcome, output: str) -> None:
    """Print the result of a dry run."""
    deletions = plan.deletions
    _warn_of_repairable(deletions)
    summary = f"nothing was deleted; without --dry-run, this deletes {_count_backups(deletions)}"
    text = "\n".join((*map(_describe, deletions), summary + _mention_wanted(deletions)))
    _print_with_skipped(
        plan, output, text, {"dryRun": True, "plan": _json_entries(deletions), "discarded": []}
    )


def _print_deleted(outcome: DiscardOutcome, output: str, *, single: bool) -> None:
    """Print the result. For a `single` name, the fields of its first deletion are at the top level, too."""
    deleted = outcome.deletions
    entries = _json_entries(deleted)
    keys = dict.fromkeys(deletion.backup.key for deletion in deleted)
    text = "\n".join((*keys, "discarded" if deleted else "nothing was discarded"))
    if damage := next((deletion.cause for deletion in deleted if deletion.cause.reason != NOT_NEEDED), None):
        text += f" ({damage.why}); its finding ends after the next backup or scrub"
    text += _mention_wanted(deleted)
    _print_with_skipped(outcome, output, text, {**(entries[0] if single else {}), "discarded": entries})


def _print_with_skipped(outcome: DiscardOutcome, output: str, text: str, fields: dict[str, object]) -> None:
    """Print a result, together with the backups that the filter left out because of their class."""
    if ids := dict.fromkeys(display_id(key) for _, key in outcome.skipped):
        text += f"; these safety backups or break-glass copies match, but stay: {' '.join(ids)}"
    skipped = [{"target": target, "key": key} for target, key in outcome.skipped]
    print_result(output, text, {**fields, "skipped": skipped})
