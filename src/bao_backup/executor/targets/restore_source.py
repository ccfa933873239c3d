"""Decides which of a cluster's targets a restore reads, and which one takes its safety backup."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import folder_of
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.catalog.hints import DocumentLookupHints, LookupHints
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.failover import FailoverCopies
from bao_backup.flows.targets.listings import NamedTarget, TargetListings
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.ports import Store
from bao_backup.wiring import credentials_for_commands, load_signing_key, parse_trusted_keys

#: Seconds to wait for the primary target's response before a fallback takes the safety backup.
SAFETY_GRACE_SECONDS = 10.0
#: Seconds that a restore waits for the listing of a target that it can do without.
LISTING_TIMEOUT = 10.0


class LocatedRestore(NamedTuple):
    """A restore with the targets that it uses."""

    #: Its source is the target of the first copy to read.
    settings: RestoreSettings
    #: None if there is no failover: the source alone yields the backup, or the error that explains why not.
    copies: FailoverCopies | None = None
    #: The lookup's warnings. The list grows while the copies are read.
    warnings: Sequence[str] = ()
    #: The name of the target for the safety backup, if it differs from the configured one.
    safety_target: str = ""
    #: For an OpenBaoRestore: the backups in all targets. Any of them may have its earlier safety backup.
    listed: Sequence[StoredBackup] = ()

    def add_target_names(self, result: Result) -> Result:
        """Return the result with the targets that supplied the backup and took the safety backup."""
        source = self.copies.current.target.name if self.copies else ""
        return replace(result, source_target=source, target=self.safety_target)

    def settings_with_key(self) -> RestoreSettings:
        """Return settings that select the found backup by its key, for work that needs no failover."""
        if self.copies is None:
            return self.settings
        key = self.copies.current.backup.key
        return replace(
            self.settings, choice=replace(self.settings.choice, key=key, latest=False, before=None)
        )


def locate_restore(
    settings: RestoreSettings,
    open_store: Callable[[BackupLocation], Store],
    context: RunContext,
    hints: LookupHints,
    safety_key: str = "",
    *,
    compare_only: bool = False,
) -> LocatedRestore:
    """Find the backup to restore, and an available target for the safety backup.

    `safety_key` names an existing safety backup, whose target is then used for safety backups. With
    `compare_only`, nothing will be restored, so slow targets are awaited only as long as by other commands.

    Raises like `Lookup.find`. An unattended restore also raises the error of an unavailable target that may
    have a newer backup.
    """
    primary = settings.source
    if primary is None or not settings.other_sources:
        return LocatedRestore(settings)
    unmounted = _unmounted_targets(settings)
    others = {other.name: other.location for other in settings.other_sources if other.name not in unmounted}
    locations = {PRIMARY: primary} | others
    authoritative = {PRIMARY, *(other.name for other in settings.other_sources if other.fallback)}
    named_targets = [
        NamedTarget(
            name,
            location.target,
            partial(open_store, location),
            name in authoritative,
            DamageRecorder(
                location.target,
                partial(load_signing_key, settings),
                credentials=credentials_for_commands(location.credentials),
                target_name=name,
            ),
        )
        for name, location in locations.items()
    ]
    warnings: list[str] = []
    targets = TargetListings(named_targets, primary.prefix, context, warn=warnings.append)
    lookup = Lookup(targets, parse_trusted_keys(settings.trusted_keys), hints)
    try:
        copies = _find_backup_to_restore(settings, lookup, compare_only=compare_only)
    except BaoBackupError:
        for warning in warnings:  # there will be no proposal to show them
            context.reporter.report(f"warning: {warning}")
        raise
    listed = _list_all_backups(targets) if settings.accepted and settings.safety else []
    if copies is None:
        return LocatedRestore(settings, None, warnings, listed=listed)
    if copies.current.target.name != PRIMARY:
        context.reporter.report(f"the backup is in the target {copies.current.target.name}")
    safety = settings.safety
    safety_target = ""
    if safety_key:
        safety_copies = lookup.find_by_name(safety_key.removeprefix(f"{primary.prefix}/"))
        if safety_copies:
            safety = locations[safety_copies.current.target.name]
    elif safety == primary and not targets.wait_briefly([PRIMARY], SAFETY_GRACE_SECONDS):
        fallback = next(targets.as_completed(targets.authoritative), None)
        if fallback is not None:
            safety = locations[fallback.name]
            safety_target = fallback.name
    source = locations[copies.current.target.name]
    settings = replace(settings, source=source, safety=safety)
    return LocatedRestore(settings, copies, warnings, safety_target, listed)


def _list_all_backups(targets: TargetListings) -> list[StoredBackup]:
    """Return the backups of the targets that respond in time. The others cause a warning."""
    targets.wait_or_warn(targets.names, LISTING_TIMEOUT)
    return [backup for target in targets.wait_briefly(targets.names, 0) for backup in target.backups]


@contextmanager
def hint_at_unmounted_targets(settings: RestoreSettings) -> Iterator[None]:
    """If the backup is missing or damaged, add the targets that a Job could not search to the hint."""
    try:
        yield
    except (StorageError, ArchiveError, StoredDiffersError) as error:
        if not (names := _unmounted_targets(settings)):
            raise
        hint = (
            f"{error.hint}; the target {' or '.join(names)} may have the backup, on a volume that this Job "
            f"does not mount: {DocumentLookupHints().read_from(names[0])}"
        )
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error


def _unmounted_targets(settings: RestoreSettings) -> list[str]:
    """Return the names of the targets on volumes that the Job of an OpenBaoRestore does not mount."""
    return [
        other.name for other in settings.other_sources if settings.restore and not other.is_mounted_in_job
    ]


def _find_backup_to_restore(
    settings: RestoreSettings, lookup: Lookup, *, compare_only: bool
) -> FailoverCopies | None:
    """Find the backup that the settings select. None if the primary target alone must be searched."""
    choice = settings.choice
    targets = lookup.targets
    if choice.key:
        if folder_of(choice.key) not in {"", targets.prefix}:
            return None  # another cluster's backup, or another tool's: the targets' listings do not cover it
        return lookup.find(choice.key.rpartition("/")[2])
    targets.wait_for(targets.authoritative)
    unavailable = [name for name in targets.authoritative if name in targets.errors]
    if unavailable and settings.unattended:
        error = targets.errors[unavailable[0]]
        why = f"the target {unavailable[0]} may have a newer backup, but did not respond: {error.why}"
        hint = "name a target with --target-name, or a backup with --key"
        location_hint = lookup.describe_other_location(LATEST, unavailable[0], choice.before)
        raise type(error)(
            "find the newest backup", why, hint="; ".join(filter(None, (hint, location_hint)))
        ) from error
    if not compare_only:
        # If a disaster has emptied the primary target, only another target shows that data is missing.
        targets.wait_or_warn(targets.copy_only, LISTING_TIMEOUT)
    return lookup.find(LATEST, choice.before)
