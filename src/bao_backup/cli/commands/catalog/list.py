"""`bao-backup list`: prints the catalog of backups from the store. It needs no manager."""

import dataclasses
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from typing import Any, NamedTuple

import click
import msgspec
from msgspec.structs import replace

from bao_backup.cli.commands.catalog.foreign_snapshots import print_foreign_snapshots
from bao_backup.cli.commands.catalog.key_generations import print_key_generations
from bao_backup.cli.selection.backups import time_options
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    selection_options,
)
from bao_backup.cli.selection.lookup import open_lookup
from bao_backup.cli.selection.target import (
    SelectedBackups,
    foreign_snapshots_hint,
    nested_target_urls,
    open_target,
    select_backups,
    trusted_keys_by_cluster,
)
from bao_backup.cli.selection.target_root import resolve_target_root
from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key, build_cluster_catalogs
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, display_id, parse_attestation_keys, plain_key
from bao_backup.core.catalog.selection import Selection, find_slot_duplicates
from bao_backup.core.catalog.unsigned import is_signed
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_age, format_count, format_size, format_time
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE
from bao_backup.core.verify.levels import Level
from bao_backup.executor.targets.enclosing import location_url
from bao_backup.flows.catalog.find import LATEST, describe_nearby_folders
from bao_backup.flows.catalog.latest import find_latest
from bao_backup.flows.catalog.unmanaged import describe_shared_folder
from bao_backup.flows.retention.holds import describe_loss
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.storage.read import map_concurrently
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.targets.failover import BackupCopy
from bao_backup.flows.targets.listings import ListedTarget
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.ports import Store
from bao_backup.terminal.output import (
    output_option,
    print_json,
    print_message,
    print_table,
    print_warnings,
)
from bao_backup.terminal.progress import LogReporter


def format_backup_state(backup: StoredBackup, now: datetime, *, signed_only: bool) -> str:
    """Return the most important state of a backup, for the STATE column.

    "stored", "pinned", "archived", "shrunk" and "forked" backups count as good. With `signed_only`, a backup
    without any signature is "unsigned". Signatures are not verified.
    """
    states = {
        "lost": backup.lost,
        "damaged": backup.damaged,
        "unproven": not backup.proven,
        "misdated": backup.misdated,
        "unsigned": signed_only and not is_signed(backup),
        "forked": backup.forked,
        "shrunk": backup.shrunk,
        "archived": backup.archived,
        "pinned": backup.is_pinned(now),
    }
    return next((state for state, applies in states.items() if applies), Level.STORED)


LIST_EPILOG = """\b
Examples:
  bao-backup list --config clusters.yaml
  bao-backup list --config clusters.yaml --state unproven --output json
  bao-backup list --target s3://backups/team-a --all-clusters --since 36h
  bao-backup list --cluster default/vault --latest \\
    --target "s3://backups?endpoint=https://s3.example&pathStyle=true"
Other commands take a backup's ID, any unique prefix of it, or its key.
With --target, credentials come from the environment (AWS_ACCESS_KEY_ID, ...)
or from --credentials.
"""


class ListedBackup(NamedTuple):
    """A backup with its cluster's name."""

    namespace: str
    cluster: str
    backup: StoredBackup


@click.command("list", epilog=LIST_EPILOG)
@selection_options
@output_option
@click.option("--all-clusters", is_flag=True, help="List the backups of every cluster in the target.")
@time_options
@click.option(
    "--state",
    "backup_state",  # in other commands, and in their hints, `state` is a folder
    type=click.Choice([Level.STORED.value, "unproven"]),
    help="Only backups with a valid receipt (stored), or only the others (unproven).",
)
@click.option("--limit", type=click.IntRange(min=1), metavar="N", help="Only the newest N of each cluster.")
@click.option("--latest", is_flag=True, help="Only the newest good backup of each cluster.")
@click.option("--keys", is_flag=True, help="Show which unseal keys open each backup. Reads every receipt.")
@click.option("--others", is_flag=True, help="List the snapshots of other tools in the target instead.")
def list_command(  # noqa: PLR0913 - one for each option
    *,
    source: ClusterSelection,
    output: str,
    all_clusters: bool,
    selection: Selection,
    backup_state: str | None,
    limit: int | None,
    latest: bool,
    keys: bool,
    others: bool,
) -> None:
    """List backups, newest first."""
    if latest and backup_state == "unproven":
        why = "--latest always selects a stored backup"
        raise ConfigurationError("select backups", why, hint="omit --state, or use --limit 1")
    selection = replace(
        selection,
        proven=None if latest or backup_state is None else backup_state != "unproven",
        limit=limit,
    )
    if others:
        if keys or latest or not selection.is_all:
            why = "--others cannot be combined with filters or --keys"
            raise ConfigurationError("select backups", why, hint="omit the other options")
        print_foreign_snapshots(open_target(source), output)
    elif all_clusters:
        if keys:
            hint = "name one with --cluster"
            raise ConfigurationError("select backups", "--keys works for one cluster only", hint=hint)
        _list_all_clusters(source, selection, output, latest=latest)
    elif keys:
        _list_keys(source, selection, output, latest=latest)
    else:
        _list_cluster(source, selection, output, latest=latest)


def _list_keys(source: ClusterSelection, selection: Selection, output: str, *, latest: bool) -> None:
    selected = select_backups(source)
    lookup = open_lookup(source, selected) if latest else None
    if lookup and (newest := _find_latest_across_targets(lookup, selection)):
        print_key_generations(selected, newest.target.store, [newest.backup], output)
        return
    selected = dataclasses.replace(
        selected, listed=with_real_times(selected.store, selected.backups(), selection)
    )
    print_key_generations(
        selected, selected.store, _apply_selection(selected, selection, latest=latest), output
    )


def _list_cluster(source: ClusterSelection, selection: Selection, output: str, *, latest: bool) -> None:
    selected = select_backups(source, tiers=True)
    if lookup := open_lookup(source, selected, tiers=True):
        _list_across_targets(lookup, selected, selection, output, latest=latest)
        return
    with report_long_wait(LogReporter(), lambda: f"{selected.target.location} to list the backups"):
        all_backups = with_real_times(selected.store, selected.backups(), selection)
    backups = _apply_selection(dataclasses.replace(selected, listed=all_backups), selection, latest=latest)
    if sharing := describe_shared_folder(selected.store, find_slot_duplicates(all_backups)):
        print_message(f"warning: {sharing}")
    if not all_backups:
        hints = (
            describe_nearby_folders(selected.store, selected.prefix),
            foreign_snapshots_hint(selected.target),
        )
        for hint in filter(None, hints):
            print_message(hint)
    if output == "json":
        print_json(
            _json_listing(selected.store.location, selected.prefix, backups, list(map(_json_entry, backups)))
        )
        return
    rows = _table_rows(backups, signed_only=bool(selected.trusted))
    print_table(COLUMNS, rows, right=("SIZE",), optional=OPTIONAL_COLUMNS)
    _print_total(backups, shell.quote(location_url(selected.target.target, selected.prefix)))
    _print_excluded_count(len(all_backups) - len(backups))
    _print_restore_note(selected.store, all_backups)
    if count := sum(backup.archived for backup in backups):
        print_message(f"{count} archived: bao-backup download ID FILE prints the command that thaws one")


def _apply_selection(
    selected: SelectedBackups, selection: Selection, *, latest: bool
) -> Sequence[StoredBackup]:
    """Return the cluster's backups in one target that match, or only the "latest" of them."""
    if not latest:
        return selection.apply(selected.backups())
    found = find_latest(
        selected.store,
        _matching_for_latest(selected.backups(), selection),
        selected.trusted,
        lambda warning: print_warnings([warning]),
        datetime.now(UTC),
        any_class=True,
    )
    return [found.backup] if found else []


def _matching_for_latest(backups: Iterable[StoredBackup], selection: Selection) -> list[StoredBackup]:
    """Return the backups that --latest chooses from. Safety backups and break-glass copies need --class."""
    matching = filter(selection.matches, backups)
    return [backup for backup in matching if selection.kind or backup.kind not in EXPLICIT_ONLY_KINDS]


def _find_latest_across_targets(lookup: Lookup, selection: Selection) -> BackupCopy | None:
    """Return the copy that other commands read for "latest", among the backups that match."""
    among = None
    if not selection.is_all:
        among = {
            plain_key(backup.key)
            for target in lookup.targets.wait_for(lookup.targets.authoritative)
            for backup in _matching_for_latest(
                with_real_times(target.store, target.backups, selection), selection
            )
        }
    copies = lookup.find_latest(among=among)
    return copies.current if copies else None


def _list_across_targets(
    lookup: Lookup, selected: SelectedBackups, selection: Selection, output: str, *, latest: bool
) -> None:
    """Print one cluster's backups in all of its targets.

    Each backup gets one row, with the details from the first target that has it, and the names of all targets
    that have a copy.
    """
    targets = lookup.targets
    # --latest waits only for the targets that other commands do.
    newest = _find_latest_across_targets(lookup, selection) if latest else None
    available = targets.wait_for(targets.authoritative if newest else targets.names)
    if newest:
        available += targets.wait_briefly(targets.copy_only)
    if not available:
        raise targets.errors[PRIMARY]
    is_missing = latest and selection.is_all and newest is None
    if is_missing and (hint := lookup.describe_other_location(LATEST, PRIMARY)):
        print_message(f"neither the primary target nor a fallback has a good backup, but {hint}")
    now = datetime.now(UTC)
    copies = _group_copies(available)
    if latest:
        authoritative = {target.name for target in available if target.authoritative}
        copies = {key: by_target for key, by_target in copies.items() if authoritative & by_target.keys()}
    all_backups = sorted(_first_copies(copies, available, selection), key=age_sort_key, reverse=True)
    if not latest:
        backups = selection.apply(all_backups)
    elif newest:
        backups = with_real_times(newest.target.store, [newest.backup], selection)
    else:
        backups = ()
    if output == "json":
        entries = []
        for backup in backups:
            states = {name: {"good": copy.good} for name, copy in copies[plain_key(backup.key)].items()}
            entries.append(_json_entry(backup) | {"targets": states})
        listing = _json_listing(available[0].store.location, selected.prefix, backups, entries)
        print_json(listing | {"silentTargets": list(targets.errors)})
        return
    rows = [
        (*cells, _format_copies(copies[plain_key(key)], now), key)
        for *cells, key in _table_rows(backups, signed_only=bool(selected.trusted))
    ]
    print_table((*COLUMNS[:-1], "TARGETS", "KEY"), rows, right=("SIZE",), optional=OPTIONAL_COLUMNS)
    _print_total(backups, format_count(len(available), "target"))
    _print_excluded_count(len(all_backups) - len(backups))
    _print_restore_note(available[0].store, available[0].backups)


def _group_copies(targets: Iterable[ListedTarget]) -> dict[str, dict[str, StoredBackup]]:
    """Map each backup's plain key to its copies by target name. Within a target, a good copy wins."""
    copies: dict[str, dict[str, StoredBackup]] = {}
    for target in targets:
        for backup in target.backups:
            by_target = copies.setdefault(plain_key(backup.key), {})
            if backup.good or target.name not in by_target:
                by_target[target.name] = backup
    return copies


def _first_copies(
    copies: dict[str, dict[str, StoredBackup]], targets: Iterable[ListedTarget], selection: Selection
) -> Iterator[StoredBackup]:
    """Yield each backup's copy in the first target that has it, with its real time."""
    firsts = [next(iter(by_target.items())) for by_target in copies.values()]
    for target in targets:
        backups = [backup for name, backup in firsts if name == target.name]
        yield from with_real_times(target.store, backups, selection)


def _format_copies(by_target: dict[str, StoredBackup], now: datetime) -> str:
    """Format the TARGETS column: each target's name, with the copy's state if it is not good."""
    return ", ".join(
        name if copy.good else f"{name} ({format_backup_state(copy, now, signed_only=False)})"
        for name, copy in by_target.items()
    )


def _print_restore_note(store: Store, backups: Sequence[StoredBackup]) -> None:
    """Print a note if a backup is marked as shrunk because a restore removed data.

    The store is read only if the listing shows that there was a restore.
    """
    undone = any(parse_attestation_keys(backup.attestations, {AttestationKind.UNDONE}) for backup in backups)
    if undone and RESTORE_CAUSE_PHRASE in (loss := describe_loss(store, backups)):
        print_message(loss)


def _list_all_clusters(source: ClusterSelection, selection: Selection, output: str, *, latest: bool) -> None:
    if source.target is not None and source.cluster is not None:
        why = "--cluster names one cluster, and --all-clusters means all"
        raise ConfigurationError("choose clusters", why, hint="omit one of them")
    target = dataclasses.replace(open_target(source), tiers=True)
    clusters = target.clusters()
    if not clusters and (root_source := resolve_target_root(source)) != source:
        target = dataclasses.replace(open_target(root_source), tiers=True)
        # Credentials for a cluster's folder may not list the whole target.
        clusters = build_cluster_catalogs(
            target.objects(select_backups(root_source).prefix), target.path_prefix
        )
    by_name = {
        f"{cluster.namespace}/{cluster.cluster}": cluster
        for cluster in clusters
        if cluster.path_prefix == target.path_prefix
    }
    trusted = trusted_keys_by_cluster(source, by_name) if latest else {}

    def select(name: str) -> list[ListedBackup]:
        cluster = by_name[name]
        backups = with_real_times(target.store, cluster.backups, selection)
        selected = SelectedBackups(
            target, cluster.namespace, cluster.cluster, trusted=trusted.get(name, ()), listed=backups
        )
        try:
            chosen = _apply_selection(selected, selection, latest=latest)
        except VerificationError as error:  # it concerns only this cluster
            print_warnings([f"{name} has no latest backup: {error.why}"])
            return []
        return [ListedBackup(cluster.namespace, cluster.cluster, backup) for backup in chosen]

    listed = [entry for entries in map_concurrently(select, list(by_name)).values() for entry in entries]
    backups = [entry.backup for entry in listed]
    if output == "json":
        print_json(
            _json_listing(
                target.store.location, target.path_prefix, backups, _json_entries_with_cluster(listed)
            )
        )
    else:
        rows = [
            (entry.namespace, entry.cluster, *row)
            for entry, row in zip(listed, _table_rows(backups, signed_only=False), strict=True)
        ]
        print_table(("NAMESPACE", "CLUSTER", *COLUMNS), rows, right=("SIZE",), optional=OPTIONAL_COLUMNS)
        cluster_count = format_count(len({(entry.namespace, entry.cluster) for entry in listed}), "cluster")
        _print_total(backups, shell.quote(format_target_url(target.target)), f" of {cluster_count}")
        total = sum(len(cluster.backups) for cluster in clusters if cluster.path_prefix == target.path_prefix)
        _print_excluded_count(total - len(backups))
    if not clusters and (hint := foreign_snapshots_hint(target)):
        print_message(hint)
    for url in nested_target_urls(target, clusters):
        print_message(f"there are more backups below {url}: give that as --target to list them")


def _print_total(backups: Sequence[StoredBackup], location: str, qualifier: str = "") -> None:
    total = f"{_format_backup_count(backups)}{qualifier} in {location}, {_format_total_size(backups)}"
    print_message(total if backups else f"no backups found in {location}")


def _json_entry(backup: StoredBackup) -> dict[str, Any]:
    return {**msgspec.to_builtins(backup), "id": display_id(backup.key)}


def _print_excluded_count(count: int) -> None:
    if count:
        print_message(f"the filters exclude {format_count(count, 'backup')}")


COLUMNS = ("ID", "TAKEN", "AGE", "SIZE", "STATE", "CLASS", "KEY")
#: The columns that a narrow terminal omits. The ID identifies a backup without its key.
OPTIONAL_COLUMNS = ("KEY", "AGE", "CLASS", "TAKEN")


def _table_rows(backups: Iterable[StoredBackup], *, signed_only: bool) -> list[tuple[str, ...]]:
    now = datetime.now(UTC)
    return [
        (
            display_id(backup.key),
            format_time(backup.real_time),
            format_age(backup.real_time, now),
            format_size(backup.size),
            format_backup_state(backup, now, signed_only=signed_only),
            backup.kind or "-",
            backup.key,
        )
        for backup in backups
    ]


def _json_listing(
    location: str, prefix: str, backups: Sequence[StoredBackup], entries: object
) -> dict[str, object]:
    size = sum(backup.size for backup in backups)
    head = {"location": location, "prefix": prefix, "count": len(backups), "size": size}
    return {**head, "backups": entries}


def _json_entries_with_cluster(listed: Iterable[ListedBackup]) -> list[dict[str, Any]]:
    return [
        {"namespace": namespace, "cluster": cluster, **_json_entry(backup)}
        for namespace, cluster, backup in listed
    ]


def _format_backup_count(backups: Sequence[StoredBackup]) -> str:
    return format_count(len(backups), "backup")


def _format_total_size(backups: Iterable[StoredBackup]) -> str:
    return format_size(sum(backup.size for backup in backups))
