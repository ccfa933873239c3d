"""Plans a copy: opens and lists its targets, and chooses the backups of each route."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from itertools import takewhile
from typing import NamedTuple, Self

import msgspec

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.plaintext import (
    ENCRYPTION_STOPPED,
    PlaintextRule,
    first_plain_after_encryption,
    plaintext_refusal,
)
from bao_backup.core.catalog.selection import Selection, good_backups, newest_good
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.settings import RunSettings, SecondaryRules
from bao_backup.core.snapshot.inventory_diff import DEFAULT_DROP_PERCENT
from bao_backup.core.targets.copies import (
    as_copies,
    as_taken_by_fallback,
    missing_copies,
    new_plain_keys,
    offered_by_fallback,
    wanted_copies,
)
from bao_backup.executor.own_cluster import find_own_cluster_id
from bao_backup.executor.targets.copy_route import (
    Route,
    SourceRole,
    list_backups,
)
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.backup.write_probe import backups_missing_error
from bao_backup.flows.catalog.unmanaged import describe_shared_folder, read_cluster_id, read_newest_receipt
from bao_backup.flows.retention.turns import check_cluster_has_backups
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.copy import is_same_store
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store
from bao_backup.wiring import open_store_at


@dataclass(frozen=True)
class CopyRequest:
    """Which backups to copy, and where to."""

    selected: SelectedBackups
    destination: OpenTarget
    selection: Selection
    #: The destination's rules. None if they are not known here.
    rules: SecondaryRules | None = None
    #: The role of the main source, which is the target of `selected`.
    role: SourceRole = SourceRole.PRIMARY
    #: Further fallback targets, by name, whose own backups are copied too.
    fallbacks: Mapping[str, BackupLocation] = field(default_factory=dict)
    #: The environment, which may hold the fallbacks' credentials. None: that of the process.
    environment: Mapping[str, str] | None = None
    #: The hint that tells the user how to repeat the copy with a private key.
    identity_hint: str = "give the private key of a recipient"
    #: Whether the copy is automatic: after a backup, or on a schedule. Such a copy warns only about the
    #: recipients of new copies.
    routine: bool = False
    #: The cluster's ID, if the user gave it. It may be mistyped.
    given_cluster_id: str | None = None

    def for_cluster(self, cluster_id: str) -> Self:
        """Return the request for the cluster that the user names by its ID. No server is asked then."""
        if not cluster_id or self.selected.settings is None:
            return self
        settings = msgspec.structs.replace(self.selected.settings, cluster_id=cluster_id)
        return replace(self, selected=replace(self.selected, settings=settings), given_cluster_id=cluster_id)

    @property
    def repairs_primary(self) -> bool:
        """Whether this is a manual copy from a secondary target into the primary one."""
        return self.role is SourceRole.SECONDARY and self.rules is not None and self.rules.name == PRIMARY

    @property
    def hands_over_encrypted(self) -> bool:
        """Whether a fallback that the user named gives its encrypted backups to a plain primary target.

        Without a private key, they arrive as they do in the automatic handover.
        """
        settings = self.selected.settings
        from_fallback = settings is not None and bool(settings.fallback)
        lacks_key = not self.destination.target.recipients and not self.selected.identities
        return self.repairs_primary and from_fallback and lacks_key

    @property
    def inventory_drop_percent(self) -> int:
        """The percentage of a mount's entries that may vanish before the backup is marked as shrunk."""
        settings = self.selected.settings
        return settings.inventory_drop_percent if settings else DEFAULT_DROP_PERCENT

    @property
    def into_primary(self) -> bool:
        """Whether the selected primary target is also the destination, leaving the fallbacks as sources."""
        return self.role is SourceRole.PRIMARY and self.rules is not None and self.rules.name == PRIMARY


class CopySource(NamedTuple):
    """A reachable source target, with its backups, newest first."""

    selected: SelectedBackups
    role: SourceRole
    backups: Sequence[StoredBackup]
    #: The keys of the backups that the destination gets even if its retention would keep only newer ones.
    required: Collection[str] = ()


@dataclass(frozen=True)
class CopyPlan:
    """The sources, and the backups that the destination already has."""

    sources: Sequence[CopySource]
    copies: Sequence[StoredBackup]
    #: If the destination is a fallback: the route of its own backups into the primary target.
    handover: Route | None
    #: The error of a source that could not be listed. The remaining fallbacks are still copied.
    error: BaoBackupError | None
    warnings: tuple[str, ...]


def open_copy_destination(
    settings: RunSettings | None, environment: Mapping[str, str] | None = None
) -> OpenTarget:
    """Open the secondary target of these settings. Raises ConfigurationError if there is none."""
    location = settings.copies if settings else None
    if settings is None or location is None:
        hint = "pass --into URL, or set spec.backup.secondaryTargets in the document"
        raise ConfigurationError("copy backups", "there is no secondary target", hint=hint)
    if settings.secondary:
        opened = replace(open_target_fail_fast(location, environment), name=settings.secondary.name)
    else:
        opened = OpenTarget(open_store_at(location, environment), location.target, location.credentials)
    return replace(opened, plaintext=PlaintextRule.ALWAYS)


def open_target_fail_fast(location: BackupLocation, environment: Mapping[str, str] | None) -> OpenTarget:
    """Open a target that times out early if it does not respond, because other targets are waiting."""
    store = open_fail_fast_store(partial(open_store_at, location, environment), location.target)
    return OpenTarget(store, location.target, location.credentials)


def check_same_prefix(selected: SelectedBackups, url: str) -> None:
    """Raise ConfigurationError if the destination URL has a different path prefix from the source."""
    source_prefix = selected.target.path_prefix
    prefix = parse_target_url(url).path_prefix.strip("/")
    if prefix not in ("", source_prefix):
        why = f"a copy keeps its key, which begins with {source_prefix or selected.namespace}/"
        hint = f"remove {prefix} from --into; to move backups under {prefix}, copy their folders with rclone"
        raise ConfigurationError(f"copy to {url}", why, hint=hint)


def plan_copy(request: CopyRequest, context: RunContext) -> CopyPlan:
    """List the backups in the destination and in all sources, and return the plan of the copy.

    Raises ConfigurationError if the destination is the source or another site's folder, and IdentityError if
    backups from a secondary target must be decrypted but there is no private key.
    """
    selected = request.selected
    destination = request.destination
    same_folder = (
        not destination.target.provider.facts.remote and destination.store.location == selected.store.location
    )
    if (same_folder or request.into_primary) and not (request.into_primary and request.fallbacks):
        raise _same_location_error(destination)
    with destination.report_slow_listing(context.reporter):
        copies = list_backups(destination, selected.prefix)
    fallbacks, fallback_errors = _list_fallbacks(request, context)
    if request.into_primary:
        return CopyPlan(fallbacks, copies, None, next(iter(fallback_errors.values()), None), ())
    warnings = tuple(
        f"the fallback target {name} is unavailable, so backups only it has were not copied: {error.why}"
        for name, error in fallback_errors.items()
    )
    try:
        main_source = _list_main_source(request, copies, context)
    except StorageError as error:
        if not fallbacks:
            raise
        return CopyPlan(fallbacks, copies, None, error, warnings)
    if request.role is SourceRole.PRIMARY and request.rules is not None:
        _refuse_neighbours_folder(main_source, destination, copies)
    sources = (
        main_source._replace(required=_find_own_newest(request, main_source, copies, context)),
        *fallbacks,
    )
    route = plan_route(
        main_source,
        destination,
        copies,
        request.selection,
        None,
        context.clock.now(),
        repairs_primary=request.repairs_primary,
    )
    if route.decrypt_keys and request.role is SourceRole.SECONDARY and not selected.identities:
        count = format_count(len(route.decrypt_keys), "backup")
        why = f"that target is not encrypted, so {count} must be decrypted first; nothing was copied"
        raise IdentityError(f"copy to {destination.location}", why, hint=request.identity_hint)
    warnings += tuple(_describe_anomalies(request, sources, route))
    return CopyPlan(
        sources, copies, _plan_handover(request, main_source, copies, context.clock.now()), None, warnings
    )


def _list_main_source(
    request: CopyRequest, copies: Sequence[StoredBackup], context: RunContext
) -> CopySource:
    """List the backups of the main source. `copies` are the backups in the destination.

    Raises StorageError if the listing fails. It also does so if the source is empty although the destination
    has good copies from it, which suggests an unmounted or lost disk.
    """
    selected = request.selected
    backups = selected.backups(context.reporter)
    if is_same_store(selected.store, request.destination.store, backups, copies):
        raise _same_location_error(request.destination)
    if not backups and _destination_is_mirror(request) and (newest := newest_good(copies)):
        error = backups_missing_error(selected.store, selected.prefix, newest[0].key)
        hint = f"{error.hint}; {request.destination.location} has {newest[0].key}"
        if request.rules is not None:
            options = ["--target-name", request.rules.name, "--into", selected.target_name]
            refill = f"bao-backup copy {shell.join(options)}"
            hint += f": if the disk was lost, copy the backups back using the cluster's document: {refill}"
        raise type(error)(error.doing, error.why, hint=hint)
    if request.given_cluster_id and request.given_cluster_id != read_cluster_id(selected.store, backups):
        check_cluster_has_backups(selected.store, backups, {}, context.cancellation, request.given_cluster_id)
    if request.hands_over_encrypted:
        backups = as_taken_by_fallback(backups)
    return CopySource(selected, request.role, backups)


def _refuse_neighbours_folder(
    source: CopySource, destination: OpenTarget, copies: Sequence[StoredBackup]
) -> None:
    """Raise ConfigurationError if the first copy would become another site's `latest`, which it cannot open.

    A set-up cannot see that site's backups while its keys have no permissions. A restore may change a
    cluster's ID, so only an ID and recipients that both differ prove another site.
    """
    recipients = set(destination.target.recipients)
    source_keys = {plain_key(backup.key) for backup in source.backups}
    if not recipients or any(plain_key(copy.key) in source_keys for copy in copies):
        return
    theirs = read_newest_receipt(destination.store, copies)
    if theirs is None or not recipients.isdisjoint(theirs.recipients):
        return
    own_id = read_cluster_id(source.selected.store, source.backups)
    if len({own_id, theirs.cluster.id} - {""}) > 1:
        why = (
            f"it has backups of the cluster {theirs.cluster.id} under this name, with other recipients, but"
            f" this cluster is {own_id}; nothing was copied"
        )
        hint = "give this cluster a name of its own, or this target another bucket or folder"
        raise ConfigurationError(f"copy to {destination.location}", why, hint=hint)


def _find_own_newest(
    request: CopyRequest, source: CopySource, copies: Sequence[StoredBackup], context: RunContext
) -> Collection[str]:
    """Return the key of the newest selected backup of the document's cluster, if a neighbour's may hide it.

    The destination's retention goes by time, so in a shared folder it may want only the neighbour's backups.
    If nobody tells the cluster's ID, this returns the newest backup of each cluster since the last copy.
    """
    policy = request.rules.policy if request.rules else None
    candidates = list(good_backups(request.selection.apply(source.backups)))
    # A fallback's newest backup may be old, and the destination may have pruned it.
    if policy is None or source.role is SourceRole.FALLBACK or not missing_copies(candidates[1:], copies):
        return ()
    own_id = find_own_cluster_id(request.selected.settings, context.reporter.report)
    if not own_id:
        candidates = list(takewhile(lambda backup: missing_copies([backup], copies), candidates))
    newest: dict[str, str] = {}
    for backup in candidates:
        context.cancellation.raise_if_cancelled()
        if cluster_id := read_cluster_id(source.selected.store, [backup]):
            newest.setdefault(cluster_id, backup.key)
        if own_id in newest:
            return (newest[own_id],)
    return () if own_id else tuple(newest.values())


def _list_fallbacks(
    request: CopyRequest, context: RunContext
) -> tuple[list[CopySource], dict[str, BaoBackupError]]:
    """List the fallback targets. Return the reachable ones, and the errors of the others by name."""
    sources = []
    errors: dict[str, BaoBackupError] = {}
    for name, location in request.fallbacks.items():
        try:
            selected = select_in_target(
                request.selected, open_target_fail_fast(location, request.environment)
            )
            sources.append(CopySource(selected, SourceRole.FALLBACK, selected.backups(context.reporter)))
        except (StorageError, ConfigurationError) as error:
            errors[name] = error
    return sources, errors


def _destination_is_mirror(request: CopyRequest) -> bool:
    """Whether every backup in the destination is expected to have come from the main source.

    That is not so if either target is a fallback: a fallback destination also takes backups directly, and a
    fallback source has only some of the cluster's backups.
    """
    return request.role is not SourceRole.FALLBACK and not (request.rules and request.rules.fallback)


def _plan_handover(
    request: CopyRequest, source: CopySource, copies: Sequence[StoredBackup], now: datetime
) -> Route | None:
    """Plan the reverse copy, from a destination that is a fallback into the primary target.

    A fallback takes backups while the primary target fails, and hands them over later. `source` is the
    primary target, and `copies` are the backups in the destination. Return None if there is nothing to hand
    over.
    """
    rules = request.rules
    if request.role is not SourceRole.PRIMARY or rules is None or not rules.fallback:
        return None
    fallback = CopySource(select_in_target(source.selected, request.destination), SourceRole.FALLBACK, copies)
    policy = rules.primary_policy or source.selected.retention
    primary = replace(source.selected.target, name=PRIMARY, plaintext=PlaintextRule.ALWAYS)
    route = plan_route(fallback, primary, source.backups, Selection(), policy, now)
    return route if route.missing else None


def plan_route(
    source: CopySource,
    destination: OpenTarget,
    copies: Sequence[StoredBackup],
    selection: Selection,
    policy: RetentionPolicy | None,
    now: datetime,
    *,
    repairs_primary: bool = False,
) -> Route:
    """Decide which backups to copy from one source to the destination.

    `copies` are the backups that the destination already has, and `policy` is its retention policy.
    """
    signed = bool(source.selected.trusted)
    offered = source.backups
    if source.role is SourceRole.FALLBACK:
        offered = offered_by_fallback(offered, copies, signed=signed)
    backups = as_copies(offered, signed=signed, encrypts=bool(destination.target.recipients))
    unsigned = unsigned_keys(source.backups) if signed else frozenset()
    copyable = [backup for backup in backups if backup.key not in unsigned]
    wanted = wanted_copies(copyable, copies, selection, policy, now, source.required)
    return _without_refused_plaintext(
        Route(source.selected, source.role, destination, backups, wanted, copies, repairs_primary, unsigned)
    )


def _without_refused_plaintext(route: Route) -> Route:
    """Leave out the plain backups if the destination was meant to be encrypted. The route then fails."""
    destination = route.destination
    plain_keys = new_plain_keys(route.missing, route.copies)
    if destination.target.recipients or not plain_keys:
        return route
    refusal = plaintext_refusal(destination.plaintext, route.copies, destination.encryption_requests)
    if refusal is None:
        return route
    wanted = [backup for backup in route.wanted if backup.key not in plain_keys]
    return replace(route, wanted=wanted, refusal=refusal)


def select_in_target(selected: SelectedBackups, target: OpenTarget) -> SelectedBackups:
    """Select the same cluster's backups in another target."""
    return SelectedBackups(
        target,
        selected.namespace,
        selected.name,
        trusted=selected.trusted,
        signing_file=selected.signing_file,
    )


def _describe_anomalies(request: CopyRequest, sources: Sequence[CopySource], route: Route) -> Iterator[str]:
    """Yield warnings about an unexpected state of the destination.

    One is for a backup that is newer than all backups of the main source. The other is for unencrypted copies
    that would follow encrypted ones. `route` is the route from the main source.
    """
    main_source, *fallbacks = sources
    copies = route.copies
    decrypted = route.decrypt_keys
    if _destination_is_mirror(request):
        fallback_keys = {
            plain_key(backup.key)
            for source in fallbacks
            for backup in source.backups
            if backup.taken_by_fallback
        }
        direct_copies = [
            copy for copy in copies if not copy.relayed and plain_key(copy.key) not in fallback_keys
        ]
        yield from _describe_newer_copy(
            main_source.selected, request.destination, main_source.backups, direct_copies
        )
    new_plain_copies = (
        ()
        if request.destination.target.recipients
        else [backup for backup in route.missing if backup.key not in decrypted]
    )
    if new_plain_copies and first_plain_after_encryption(
        sorted((*new_plain_copies, *copies), key=age_sort_key, reverse=True)
    ):
        yield describe_plain_copies(request.destination)


def describe_plain_copies(destination: OpenTarget) -> str:
    """Return the warning that unencrypted copies follow encrypted ones."""
    return f"in {destination.location}, {ENCRYPTION_STOPPED}"


def _describe_newer_copy(
    selected: SelectedBackups,
    destination: OpenTarget,
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
) -> Iterator[str]:
    """Yield a warning if the destination's newest good copy is newer than all of the source's `backups`.

    Retention never deletes the newest backup. So that copy either belongs to another cluster of the same
    name, or somebody deleted its original from the source.
    """
    source_keys = {plain_key(backup.key) for backup in backups}
    shared_copy = next((copy for copy in copies if copy.good and plain_key(copy.key) in source_keys), None)
    for newest in newest_good(copies):
        if shared_copy is not None and newest.taken > backups[0].taken:
            deleted_message = (
                f"{newest.key} is missing from {selected.store.location}, and retention did not delete it"
            )
            yield describe_shared_folder(destination.store, (newest, shared_copy)) or deleted_message


def _same_location_error(destination: OpenTarget) -> ConfigurationError:
    hint = "choose a different bucket or folder"
    return ConfigurationError(
        f"copy to {destination.location}", "source and destination are the same", hint=hint
    )
