"""Finds the backup of a restore among its cluster's targets."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.names import folder_of
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.catalog.hints import Advice, DocumentAdvice
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.failover import Copies
from bao_backup.flows.targets.listings import NamedTarget, Targets
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.flows.verify.source import Recorder
from bao_backup.ports import Store
from bao_backup.wiring import credentials_for_commands, signing_key_of, trusted_keys_of

#: Seconds that the primary target has to answer, before a fallback takes the safety backup.
SAFETY_GRACE_SECONDS = 10.0


class LocatedRestore(NamedTuple):
    """A restore with the targets that it uses."""

    #: Its source is the target of the first copy to read.
    settings: RestoreSettings
    #: None: the source alone has the backup, or the error that says why not.
    copies: Copies | None = None
    #: Those of the lookup. The list grows while the copies are read.
    warnings: Sequence[str] = ()
    #: The name of the target for the safety backup, if that is not the one that the settings asked for.
    safety_target: str = ""

    def naming_targets(self, result: Result) -> Result:
        """The result with the targets that supplied the backup and took the safety backup."""
        source = self.copies.current.target.name if self.copies else ""
        return replace(result, source_target=source, target=self.safety_target)

    def by_key(self) -> RestoreSettings:
        """The settings that name the backup in its target, for work that needs no other copy."""
        if self.copies is None:
            return self.settings
        key = self.copies.current.backup.key
        return replace(
            self.settings, choice=replace(self.settings.choice, key=key, latest=False, before=None)
        )


def locate(
    settings: RestoreSettings,
    open_store: Callable[[BackupLocation], Store],
    context: RunContext,
    advice: Advice,
    former: str = "",
) -> LocatedRestore:
    """Find the backup, and a target that answers for the safety backup.

    `former` is the key of a safety backup that exists already: its target becomes that of safety backups.
    Raises as `Lookup.find`, and the error of a silent target that may have a newer backup, if nobody is there
    to judge that.
    """
    first = settings.source
    if first is None or not settings.other_sources:
        return LocatedRestore(settings)
    unmounted = _unmounted(settings)
    others = {other.name: other.location for other in settings.other_sources if other.name not in unmounted}
    places = {PRIMARY: first} | others
    deciding = {PRIMARY, *(other.name for other in settings.other_sources if other.fallback)}
    named = [
        NamedTarget(
            name,
            place.target,
            partial(open_store, place),
            name in deciding,
            Recorder(
                place.target,
                partial(signing_key_of, settings),
                credentials=credentials_for_commands(place.credentials),
                target_name=name,
            ),
        )
        for name, place in places.items()
    ]
    warnings: list[str] = []
    targets = Targets(named, first.prefix, context, warn=warnings.append)
    lookup = Lookup(targets, trusted_keys_of(settings.trusted_keys), advice)
    try:
        copies = _find(settings, lookup)
    except BaoBackupError:
        for warning in warnings:  # there will be no proposal to show them
            context.reporter.report(f"warning: {warning}")
        raise
    if copies is None:
        return LocatedRestore(settings, None, warnings)
    if copies.current.target.name != PRIMARY:
        context.reporter.report(f"the backup is in the target {copies.current.target.name}")
    safety, safety_target = settings.safety, ""
    if former:
        holder = lookup.named(former.removeprefix(f"{first.prefix}/"))
        safety = places[holder.current.target.name] if holder else safety
    elif safety == first and not targets.within_grace([PRIMARY], SAFETY_GRACE_SECONDS):
        fallback = next(targets.as_they_answer(targets.deciding), None)
        if fallback is not None:
            safety, safety_target = places[fallback.name], fallback.name
    source = places[copies.current.target.name]
    return LocatedRestore(replace(settings, source=source, safety=safety), copies, warnings, safety_target)


@contextmanager
def naming_unmounted(settings: RestoreSettings) -> Iterator[None]:
    """Add to the error for a missing or damaged backup the targets that a Job could not search."""
    try:
        yield
    except (StorageError, ArchiveError, StoredDiffersError) as error:
        if not (names := _unmounted(settings)):
            raise
        hint = (
            f"{error.hint}; the target {' or '.join(names)} may have the backup, on a volume that this Job "
            f"does not mount: {DocumentAdvice().read_from(names[0])}"
        )
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error


def _unmounted(settings: RestoreSettings) -> list[str]:
    return [
        other.name for other in settings.other_sources if settings.restore and not other.is_mounted_in_job
    ]


def _find(settings: RestoreSettings, lookup: Lookup) -> Copies | None:
    choice, targets = settings.choice, lookup.targets
    if choice.key:
        if folder_of(choice.key) not in {"", targets.prefix}:
            return None  # another cluster's backup, or another tool's: the targets' listings do not cover it
        return lookup.find(choice.key.rpartition("/")[2])
    targets.wait_for(targets.deciding)
    silent = [name for name in targets.deciding if name in targets.silent]
    if silent and settings.unattended:
        error = targets.silent[silent[0]]
        why = f"the target {silent[0]} may have a newer backup, but did not respond: {error.why}"
        hint = "name a target with --target-name, or a backup with --key"
        holder = lookup.describe_holder(LATEST, silent[0], choice.before)
        raise type(error)(
            "find the newest backup", why, hint="; ".join(filter(None, (hint, holder)))
        ) from error
    return lookup.find(LATEST, choice.before)
