"""Opens the selected target, and finds the cluster in it."""

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import islice
from typing import TYPE_CHECKING

import msgspec

from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_option_conflicts,
    load_all_settings,
    load_document,
    load_settings,
    split_cluster_name,
)
from bao_backup.cli.selection.lookup import open_document_lookup, open_lookup
from bao_backup.cli.selection.prune_credentials import deleting_as_prune, prune_location
from bao_backup.cli.selection.target_root import open_target_url, resolve_target_root, warn_of_nesting
from bao_backup.cli.selection.without_document import cluster_name_for_target
from bao_backup.core import shell
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.listing import ClusterBackups, build_cluster_catalogs
from bao_backup.core.catalog.name_matching import find_backups
from bao_backup.core.catalog.names import Task, is_object_name, parse_key
from bao_backup.core.catalog.old_latest import old_latest_warnings
from bao_backup.core.catalog.unmanaged import foreign_snapshots
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError, StorageError
from bao_backup.core.formatting import format_names
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.storage.objects import Stored
from bao_backup.executor.targets.enclosing import find_enclosing_target, infer_original_target
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM, find_foreign_object
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.terminal.output import print_message, print_warnings
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import open_run_store, parse_trusted_keys, read_trusted_keys

if TYPE_CHECKING:
    from bao_backup.flows.targets.failover import FailoverCopies
    from bao_backup.flows.targets.listings import ListedTarget
    from bao_backup.flows.targets.lookup import Lookup

__all__ = [
    "OpenTarget",
    "SelectedBackups",
    "find_copies",
    "foreign_snapshots_hint",
    "nested_target_urls",
    "open_target",
    "readable_signing_file",
    "select_all_clusters",
    "select_backups",
    "select_in_target",
    "trusted_keys_by_cluster",
]

#: How many cluster names an error lists.
MAX_LISTED_NAMES = 20
#: How many objects are searched for snapshots of other tools. A shared bucket may hold millions.
_MAX_SEARCHED_OBJECTS = 5000


def select_backups(
    source: ClusterSelection,
    task: Task | None = None,
    *,
    key: str = "",
    tiers: bool = False,
    failover: bool = True,
    allow_foreign: bool = True,
) -> SelectedBackups:
    """Select one cluster's backups in one target.

    With --target, one LIST checks that the cluster has backups. Otherwise no request is sent yet, except to
    search several targets for `key`.

    Args:
        source: the options that select the cluster and the target.
        task: the task whose credentials to use, since a prune may have its own.
        key: the backup that the command needs. Among several targets, the one that has it is selected.
        tiers: whether listings show which backups are archived.
        failover: whether to select a target with a good copy if the backup `key` is broken.
        allow_foreign: whether `key` may name another tool's snapshot. The target then needs no cluster.

    Raises:
        ConfigurationError: the options contradict each other, or several clusters match.
        ObjectNotFoundError: the target has no backup of the cluster, or of any.
    """
    check_option_conflicts(source)
    tiers = tiers or key in {OLDEST, RANDOM}
    if source.target is None:
        selected = _select_from_configuration(source, task, tiers=tiers)
        lookup = open_lookup(source, selected, tiers=tiers) if key not in {"", OLDEST, RANDOM} else None
        return (
            _select_target_with_backup(source, selected, lookup, key, failover=failover)
            if lookup
            else selected
        )
    trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
    target = replace(open_target(source), tiers=tiers)
    try:
        with report_long_wait(LogReporter(quiet=not key), lambda: f"{target.location} to list the backups"):
            return replace(_find_in_target(source, target, key), trusted=trusted)
    except (StorageError, ConfigurationError) as error:
        if error.transient:
            raise
        if (
            key
            and allow_foreign
            and isinstance(error, ObjectNotFoundError | StorageDeniedError | ConfigurationError)
        ):
            namespace, name = split_cluster_name(source.cluster or "unnamed")
            empty = SelectedBackups(target, namespace, name, trusted=trusted, listed=())
            if _is_cluster_name(source.cluster or name):
                foreign = find_foreign_object(target.store, empty.prefix, key)
                if foreign and not _is_in_cluster_folder(target, foreign):
                    return empty
        resolved = resolve_target_root(source)
        if resolved == source:
            raise
    return replace(
        _find_in_target(resolved, replace(open_target_url(resolved), tiers=tiers), key), trusted=trusted
    )


def _is_in_cluster_folder(target: OpenTarget, stored: Stored) -> bool:
    """Whether the object is a backup of ours in a target that points at its cluster's folder.

    Such a target is too deep in the bucket, so its backups look like the snapshots of another tool.
    """
    if parse_key(stored.key, stored.key.rpartition("/")[0]) is None:
        return False
    enclosing = find_enclosing_target(target)
    return enclosing is not None and enclosing.confirmed


def _select_from_configuration(
    source: ClusterSelection, task: Task | None, *, tiers: bool
) -> SelectedBackups:
    """Select the configured cluster in its primary target, or in the one given by --target-name."""
    trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
    if source.config is None:
        settings = load_settings(None, source.cluster, source.secrets)
        spec = None
    else:
        settings, spec = load_document(
            source.config, source.cluster, source.secrets, task, source.target_name
        )
    target = _open_run_target(settings)
    store = deleting_as_prune(target.store, prune_location(source, spec, settings.prefix))
    selected = SelectedBackups(
        replace(target, store=store, tiers=tiers),
        settings.namespace,
        settings.name,
        spec.policy if spec else settings.retention,
        trusted or parse_trusted_keys(settings.trusted_keys),
        readable_signing_file(settings),
        settings,
        spec=spec,
        target_name=source.target_name or PRIMARY,
    )
    return replace(selected, lookup=cache(partial(open_document_lookup, source, selected)))


def _select_target_with_backup(
    source: ClusterSelection, primary: SelectedBackups, lookup: Lookup, key: str, *, failover: bool
) -> SelectedBackups:
    """Select the cluster in the target that has the backup `key`, or in the primary one if none has."""
    copies = lookup.find(key, failover=failover)
    targets = lookup.targets
    if copies is None:
        return replace(primary, lookup=lambda: lookup)
    _report_source_target(copies)
    authoritative_targets = targets.wait_for(targets.authoritative) if key == LATEST else ()
    return replace(
        select_in_target(source, primary, copies.current.target),
        resolved={key: copies.current.backup},
        damaged=tuple(
            backup.key for target in authoritative_targets for backup in target.backups if backup.damaged
        ),
        lookup=lambda: lookup,
    )


def select_in_target(
    source: ClusterSelection, primary: SelectedBackups, target: ListedTarget
) -> SelectedBackups:
    """Select the cluster in one of a lookup's targets, reusing the lookup's listing."""
    if target.name != primary.target_name:
        primary = select_backups(replace(source, target_name=target.name), tiers=primary.target.tiers)
    return replace(primary, listed=target.backups)


def _report_source_target(copies: FailoverCopies) -> None:
    if copies.current is copies.original and copies.current.target.name != PRIMARY:
        print_message(f"the backup is in the target {copies.current.target.name}")


def find_copies(
    source: ClusterSelection, key: str, context: RunContext
) -> tuple[SelectedBackups, FailoverCopies]:
    """Find the backup `key`, or another tool's snapshot, and the copies that it can fail over to.

    Return the cluster's backups in the primary or the selected target, and the copies. Raises the same errors
    as `select_backups`.
    """
    selected, copies = _search_targets(source, key, context)
    # A secondary target's own schedule may explain an old copy.
    if key == LATEST and selected.spec and not source.target_name:
        schedule = (selected.spec.schedule, selected.spec.time_zone)
        print_warnings(old_latest_warnings(copies.current.backup.taken, schedule, context.clock.now()))
    return selected, copies


def _search_targets(
    source: ClusterSelection, key: str, context: RunContext
) -> tuple[SelectedBackups, FailoverCopies]:
    if source.target is not None or key in {OLDEST, RANDOM}:
        selected = select_backups(source, key=key)
    else:
        selected = select_backups(source)
        if lookup := open_lookup(source, selected, context):
            if copies := lookup.find(key):
                _report_source_target(copies)
                return selected, copies
            selected = replace(selected, lookup=lambda: lookup)
    return selected, selected.without_failover(selected.find_backup_or_foreign(key))


def select_all_clusters(source: ClusterSelection) -> list[SelectedBackups]:
    """Select the named cluster, or else all clusters in the target. A cluster may have no backups.

    For an empty target, return the cluster that `backup` would write there. Listings include storage tiers.
    """
    check_option_conflicts(source)
    if source.target is None:
        return [select_backups(source, tiers=True)]
    trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
    source = resolve_target_root(source)
    target = replace(open_target(source), tiers=True)
    clusters = [] if source.cluster else _direct_clusters(target, _list_all_clusters(target))
    if not clusters:
        return [SelectedBackups(target, *cluster_name_for_target(source), trusted=trusted)]
    return [
        SelectedBackups(target, cluster.namespace, cluster.cluster, trusted=trusted, listed=cluster.backups)
        for cluster in clusters
    ]


def _find_in_target(source: ClusterSelection, target: OpenTarget, key: str) -> SelectedBackups:
    """Select the cluster named by --cluster, the target's only one, or the one with the backup `key`."""
    if source.cluster:
        return _select_named_cluster(target, source.cluster)
    clusters = _list_all_clusters(target)
    candidates = _direct_clusters(target, clusters)
    if not candidates:
        why, hint = _describe_available_clusters(target, clusters)
        raise ObjectNotFoundError(f"find a cluster in {target.location}", why, hint=hint)
    if len(candidates) > 1:
        with_backup = [cluster for cluster in candidates if find_backups(cluster.backups, key)]
        if len(with_backup) == 1:
            candidates = with_backup
    if len(candidates) > 1:
        why, hint = _describe_available_clusters(target, clusters)
        raise ConfigurationError(f"choose a cluster of {target.location}", why, hint=hint)
    (match,) = candidates
    return SelectedBackups(target, match.namespace, match.cluster, listed=match.backups)


def open_target(source: ClusterSelection) -> OpenTarget:
    """Open the selected target, whatever clusters it holds. The store gets no request yet.

    Raises:
        ConfigurationError: the options contradict each other, or the configuration has several targets.
    """
    check_option_conflicts(source)
    if source.target is None:
        return _open_run_target(_load_target_settings(source))
    opened = open_target_url(source)
    print_warnings(opened.target.warnings)
    return opened


def trusted_keys_by_cluster(
    source: ClusterSelection, names: Iterable[str]
) -> dict[str, tuple[PublicKey, ...]]:
    """Return the trusted keys by NAMESPACE/NAME: those of --trusted-key, or else each document's."""
    if given := parse_trusted_keys(read_trusted_keys(source.trusted_keys)):
        return dict.fromkeys(names, given)
    if source.config is None or source.target is not None:
        return {}
    all_settings = load_all_settings(source.config, source.secrets)
    return {f"{run.namespace}/{run.name}": parse_trusted_keys(run.trusted_keys) for run in all_settings}


def readable_signing_file(run: RunSettings) -> str:
    """Return the signing key's path, or "" if it is not readable: users need not have the key."""
    return run.signing_key if run.signing_key and os.access(run.signing_key, os.R_OK) else ""


def _open_run_target(settings: RunSettings) -> OpenTarget:
    print_warnings(settings.target.warnings)
    return OpenTarget(open_run_store(settings), settings.target, settings.credentials)


def _load_target_settings(source: ClusterSelection) -> RunSettings:
    """Load settings that describe the selected target. Without --cluster, all clusters must share it."""
    if source.config is not None and source.target_name:
        return load_document(source.config, source.cluster, source.secrets, None, source.target_name)[0]
    if source.config is None or source.cluster is not None:
        return load_settings(source.config, source.cluster, source.secrets)
    all_settings = load_all_settings(source.config, source.secrets)
    targets = {_target_identity(settings): settings for settings in all_settings}
    if len(targets) > 1:
        why = f"its clusters have {len(targets)} different targets"
        hint = "select one cluster with --cluster, or give --target"
        raise ConfigurationError(f"choose a target of {source.config}", why, hint=hint)
    return all_settings[0]


def _target_identity(settings: RunSettings) -> tuple[str, ...]:
    target = settings.target
    path_prefix = target.path_prefix.strip("/")
    return (target.provider, target.account, target.endpoint, target.bucket, target.path, path_prefix)


def _list_all_clusters(target: OpenTarget) -> tuple[ClusterBackups, ...]:
    """List all clusters in the target. The least-privilege permissions from `policy` do not allow this."""
    top_level_backups: list[Stored] = []

    def objects() -> Iterator[Stored]:
        for stored in target.objects(target.path_prefix):
            if not top_level_backups and parse_key(stored.key, target.path_prefix):
                top_level_backups.append(stored)
            yield stored

    try:
        clusters = build_cluster_catalogs(objects(), target.path_prefix)
    except StorageDeniedError as error:
        hint = f"name the cluster with --cluster, so that only its folder is listed; or {error.hint}"
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error
    if (
        top_level_backups
        and _direct_clusters(target, clusters)
        and (enclosing := find_enclosing_target(target))
    ):
        warn_of_nesting(enclosing)
    return clusters


def _select_named_cluster(target: OpenTarget, cluster: str) -> SelectedBackups:
    """Select a cluster by name. An unknown name is an error: a typo must not look like an empty catalog."""
    namespace, name = split_cluster_name(cluster)
    selected = SelectedBackups(target, namespace, name)
    listed = selected.backups() if _is_cluster_name(cluster) else ()
    if not listed:
        doing = f"find the cluster {selected.namespace}/{name} in {target.location}"
        try:
            why, hint = _explain_missing_cluster(target, target.clusters(), name)
        except StorageDeniedError:
            why = "the cluster has no backups, and the credentials lack permission to list other clusters"
            hint = "check the cluster's name and the prefix"
        raise ObjectNotFoundError(doing, why, hint=hint)
    return replace(selected, listed=listed)


def _is_cluster_name(cluster: str) -> bool:
    namespace, name = split_cluster_name(cluster)
    return is_object_name(namespace) and is_object_name(name)


def nested_target_urls(target: OpenTarget, clusters: Sequence[ClusterBackups]) -> tuple[str, ...]:
    """Return quoted --target URLs for the clusters that were found under a longer path prefix.

    The URLs are percent-encoded, so a shell expands nothing between their double quotes.
    """

    def nested_target(cluster: ClusterBackups) -> Target:
        folder = cluster.backups[0].key.rpartition("/")[0]
        original_target = infer_original_target(target, folder, cluster.backups)
        return original_target or msgspec.structs.replace(target.target, path_prefix=cluster.path_prefix)

    by_prefix = {
        cluster.path_prefix: cluster for cluster in clusters if cluster.path_prefix != target.path_prefix
    }
    return tuple(f'"{format_target_url(nested_target(by_prefix[prefix]))}"' for prefix in sorted(by_prefix))


def _direct_clusters(target: OpenTarget, clusters: Sequence[ClusterBackups]) -> list[ClusterBackups]:
    """Return the clusters directly under the target's path prefix."""
    return [cluster for cluster in clusters if cluster.path_prefix == target.path_prefix]


def _explain_missing_cluster(
    target: OpenTarget, clusters: Sequence[ClusterBackups], name: str
) -> tuple[str, str]:
    """Return (why, hint) for a missing cluster. Suggest a namesake in another namespace or prefix."""
    namesakes = [cluster for cluster in clusters if cluster.cluster == name.lower()]
    if len(namesakes) != 1:
        return _describe_available_clusters(target, clusters)
    other = f"{namesakes[0].namespace}/{namesakes[0].cluster}"
    urls = nested_target_urls(target, namesakes)
    if urls:
        why = f"the backups of {other} are below a longer prefix"
        return why, f"give --target {urls[0]} --cluster {shell.quote(other)}"
    return _describe_available_clusters(target, clusters)[0], f"did you mean --cluster {shell.quote(other)}?"


def _describe_available_clusters(target: OpenTarget, clusters: Sequence[ClusterBackups]) -> tuple[str, str]:
    """Return (why, hint) that describe what the target holds, when no cluster could be selected."""
    names = [f"{cluster.namespace}/{cluster.cluster}" for cluster in _direct_clusters(target, clusters)]
    if names:
        if len(names) == 1:
            return f"there is {names[0]}", f"select it with --cluster {shell.quote(names[0])}"
        return f"there are {format_names(names, MAX_LISTED_NAMES)}", "name one of them with --cluster"
    urls = nested_target_urls(target, clusters)
    if urls:
        nested = format_names(urls, MAX_LISTED_NAMES)
        return "the target itself has no backups", f"backups are below {nested}: give that as --target"
    hint = foreign_snapshots_hint(target) or "check the bucket and the prefix"
    return "the target has no backups of any cluster", hint


def foreign_snapshots_hint(target: OpenTarget) -> str:
    """Return a hint about other tools' snapshots, or "" if the start of the listing has none."""
    try:
        first = next(
            foreign_snapshots(islice(target.store.list(target.path_prefix), _MAX_SEARCHED_OBJECTS)), None
        )
    except StorageDeniedError:
        return ""  # least-privilege credentials list only the cluster's folder
    if first is None:
        return ""
    return (
        f"there are snapshots with other names, such as {first.key}: list --others shows them, "
        "inspect and download take their keys, and retention never deletes them"
    )
