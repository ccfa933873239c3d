"""`bao-backup secrets diff`: compares the secrets of two backups. Prints values only on request."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from itertools import chain
from typing import Any

import click

from bao_backup.cli.commands.secrets.formatting import format_value
from bao_backup.cli.selection.secrets import report_gaps, warning_printer
from bao_backup.cli.selection.snapshot import OpenSnapshot, SnapshotOpener, opening_options
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.revoked import find_revoked, incomplete_list_error
from bao_backup.flows.restore.past_restores import check_restores_between
from bao_backup.flows.secrets.diff import ComparedBackup, Difference, SecretSummary, compare_secrets
from bao_backup.flows.secrets.diff_structure import StructuralChange, Subject, compare_structure, has_path
from bao_backup.flows.secrets.logins import read_logins
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.terminal.long_output import print_json_list, print_long_table, write_lines
from bao_backup.terminal.output import output_option

EPILOG = """\b
Examples:
  bao-backup secrets diff ./monday.snap ./tuesday.snap --unseal-keys -
  bao-backup secrets diff --config clusters.yaml 5c7ad90e latest secret/app \\
    --unseal-keys keys.txt --values
  bao-backup secrets diff restored.snap safety.snap --revoked --unseal-keys -
"""
COLUMNS = ("CHANGE", "PATH", "VERSION", "STATE", "NOTE")
REVOKED_COLUMNS = ("ACTION", "PATH", "ACCESSOR", "OWNER", "CAUSE")


@click.command("diff", epilog=EPILOG)
@opening_options
@output_option
@click.argument("old", metavar="OLD")
@click.argument("new", metavar="NEW")
@click.argument("path", default="")
@click.option("--values", is_flag=True, help="Also print the secret values of changed fields.")
@click.option(
    "--revoked", is_flag=True, help="Instead, list the tokens and secret IDs that OLD has and NEW lacks."
)
def diff_command(
    *, opening: SnapshotOpener, output: str, old: str, new: str, path: str, values: bool, revoked: bool
) -> None:
    """Show which secrets were added, removed, changed or moved between two backups.

    OLD and NEW are local files or stored backups. Without --values, only names and versions are printed. The
    values of keys, CAs, connections and roles are never printed.

    Namespaces, engines, auth methods and audit devices of every type are compared too. For everything else,
    such as users, groups, MFA rules and quotas, the command names the area that changed. It ignores data that
    changes in normal use, such as tokens, leases, secret IDs and issued certificates.

    --revoked lists the accessors of the tokens and AppRole secret IDs that a restore of OLD makes valid
    again. It revokes nothing. NEW must be from before that restore, normally its safety backup: a later
    backup shows none of the undone revocations. No other restore may lie between OLD and NEW: after several
    attempts, use the first one's safety backup. A row says "review" where revoking could do harm.
    """
    path = path.lstrip("/")
    if revoked and (path or values):
        raise click.UsageError("--revoked cannot be combined with PATH or --values")
    with opening.open_all(old, new, listing=True) as opened:
        if revoked:
            _print_revoked(opened[0], opened[1], output)
            return
        sides = [ComparedBackup(snapshot.source, snapshot.unsealed.keyrings) for snapshot in opened]
        differences, compared = compare_secrets(sides[0], sides[1], path, values=values)
        structure = [
            _structure_row(change, values=values) for change in compare_structure(sides[0], sides[1], path)
        ]
        now = opened[0].source.context.clock.now()
        rows = Repeatable(
            lambda: chain(
                (_item_row(difference, now, values=values) for difference in differences), structure
            )
        )
        path_exists = compared or not path or any(has_path(side, path) for side in sides)
        with opened[0].reporter.hide_progress():
            if path_exists and output == "json":
                print_json_list(rows)
            elif path_exists:
                columns = COLUMNS if structure else COLUMNS[:-1]
                print_long_table(
                    columns,
                    rows,
                    lambda row: _table_cells(row)[: len(columns)],
                    text="NOTE",
                    empty="no differences found",
                )
                write_lines(_field_lines(rows if values else ()))
        report_gaps([(snapshot, side.gaps) for snapshot, side in zip(opened, sides, strict=True)])
        if not path_exists:
            raise SecretNotInBackupError(f"compare {path}", "neither backup has a secret at this path")


def _print_revoked(old: OpenSnapshot, new: OpenSnapshot, output: str) -> None:
    """Print the logins that `old` has and `new` lacks. Fail afterwards if the list may be incomplete."""
    before = read_logins(old.source, old.unsealed.keyrings)
    after = read_logins(new.source, new.unsealed.keyrings)
    rows = find_revoked(before, after)
    complete = before.is_complete and after.is_complete
    with old.reporter.hide_progress():
        if output == "json":
            print_json_list(rows)
        elif rows or complete:
            print_long_table(
                REVOKED_COLUMNS,
                rows,
                lambda row: (row.action, row.path, row.accessor, row.owner, row.cause or ""),
                text="CAUSE",
                empty="no token or secret ID of OLD was revoked in NEW",
            )
    selected = new.snapshot.selected
    if selected and (warning := check_restores_between(selected.store, selected.backups, before, after)):
        warning_printer(new)(f"warning: {warning}")
    report_gaps([(old, before.gaps), (new, after.gaps)])
    if not complete:
        raise incomplete_list_error()


def _structure_row(change: StructuralChange, *, values: bool) -> dict[str, Any]:
    """Return the JSON row for a structural change. It has all the fields of an item's row."""
    row: dict[str, Any] = {
        "change": change.change,
        "kind": change.subject,
        "namespace": change.location.namespace,
        "path": change.location.path,
        **dict.fromkeys(("oldVersion", "newVersion", "newState")),
        "note": change.note,
    }
    if change.moved_from:
        row["oldNamespace"], row["oldPath"] = change.moved_from
    if values:
        row["fields"] = {}
    return row


def _item_row(difference: Difference, now: datetime, *, values: bool) -> dict[str, Any]:
    """Return the JSON row for a changed item. With `values`, it includes the changed fields."""
    secret = difference.secret
    new = difference.new
    value = difference.new_value
    versioned = new is not None and new.mount.unversioned_name(new.storage_path) is None
    row: dict[str, Any] = {
        "change": difference.change,
        "kind": Subject.ITEM,
        "namespace": secret.mount.namespace,
        "path": secret.mount.path + secret.name,
        "oldVersion": _version(difference.old),
        "newVersion": _version(new),
        "newState": value.status.describe(secret.state, now) if versioned else None,
    }
    if difference.old is not None and difference.old.path != secret.path:
        row["oldNamespace"] = difference.old.mount.namespace
        row["oldPath"] = difference.old.mount.path + difference.old.name
    if values:
        row["fields"] = _changed_fields(difference.old_value.fields, value.fields)
    return row


def _table_cells(row: Mapping[str, Any]) -> tuple[str, ...]:
    versions = " to ".join(str(row[side]) for side in ("oldVersion", "newVersion") if row[side])
    moved = f"{row['oldNamespace']}{row['oldPath']} to " if "oldPath" in row else ""
    path = moved + row["namespace"] + row["path"]
    return row["change"], path, versions or "-", row["newState"] or "-", row.get("note", "")


def _field_lines(rows: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    for row in rows:
        for field, sides in row["fields"].items():
            old = format_value(sides["old"])
            new = format_value(sides["new"])
            yield f"\n{row['namespace']}{row['path']} {field}\n- {old}\n+ {new}"


def _changed_fields(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Map each changed field to its old and new value. None means that side does not have the field."""
    return {
        field: {"old": old.get(field), "new": new.get(field)}
        for field in sorted({*old, *new})
        if old.get(field) != new.get(field) or (field in old) != (field in new)
    }


def _version(secret: SecretSummary | None) -> int | None:
    if secret is None:
        return None
    return secret.version or None
