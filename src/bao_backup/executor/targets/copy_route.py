"""Copies backups from one target into another. A copy task has a route for each source."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import chain

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog, count_damaged, is_broken
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.selection import newest_good
from bao_backup.core.documents.target_url import target_options
from bao_backup.core.errors.base import BaoBackupError, DeadlineError, InterruptedRunError
from bao_backup.core.errors.storage import (
    CopiesMissingError,
    ObjectArchivedError,
    StorageError,
)
from bao_backup.core.formatting import format_count
from bao_backup.core.targets.copies import keys_to_decrypt, missing_copies
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks.verdicts import collect_verdicts
from bao_backup.flows.retention.copy_continuity import CopyContinuity
from bao_backup.flows.retention.exemptions import (
    ListedTarget,
    Unexempted,
    exempt_all_pinned,
    remove_exemption,
    was_ever_pinned,
)
from bao_backup.flows.retention.release import propagate_acceptances, propagate_releases
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.printed_target import target_for_commands
from bao_backup.flows.targets.copy import CopyFlow, missing_attestations
from bao_backup.flows.targets.recipients import recipient_warnings
from bao_backup.flows.transfer.pipeline import create_throttle
from bao_backup.flows.verify.verdicts import VerifiedBackup
from bao_backup.wiring import credentials_for_commands


class SourceRole(Enum):
    """The role of a route's source, which limits what it may change in the destination."""

    #: Everything propagates from it, including `accept` and `unpin`.
    PRIMARY = auto()
    #: The user named it as the source. It releases no hold.
    SECONDARY = auto()
    #: It only adds the backups that it took itself.
    FALLBACK = auto()


@dataclass(frozen=True)
class Route:
    """A source, a destination, and what each of them holds, newest first."""

    source: SelectedBackups
    role: SourceRole
    destination: OpenTarget
    backups: Sequence[StoredBackup]
    #: Those of `backups` that the destination should have.
    wanted: Sequence[StoredBackup]
    copies: Sequence[StoredBackup]
    #: Whether the user is copying from a secondary target into the primary one.
    repairs_primary: bool = False
    #: The keys of the backups that are not wanted because they have no signature.
    unsigned: frozenset[str] = frozenset()
    #: Why the plain backups that the destination lacks are left out of `wanted`.
    refusal: BaoBackupError | None = None

    @property
    def decrypt_keys(self) -> frozenset[str]:
        """The keys of the encrypted backups that the destination gets as plain ones."""
        if self.destination.target.recipients or self.role is SourceRole.FALLBACK:
            return frozenset()
        return keys_to_decrypt(self.missing, self.copies, repairs_primary=self.repairs_primary)

    @property
    def missing(self) -> tuple[StoredBackup, ...]:
        """The wanted backups that have no good copy."""
        return missing_copies(self.wanted, self.copies)


@dataclass(frozen=True)
class RouteOutcome:
    """The result of copying along one route."""

    verdicts: list[VerifiedBackup]
    #: Why not all backups were copied: an interruption, or the route's refusal.
    error: BaoBackupError | None
    warnings: tuple[str, ...]
    #: How many of the wanted backups have no copy because they are not good.
    skipped: int
    #: How many were not copied completely, because they are in an archive tier.
    archived: int
    #: How many of `skipped` are damaged or lost.
    broken: int
    #: How many backups have no copy because they have no signature.
    unsigned: int
    #: What failed when the pinned copies were exempted from lifecycle rules.
    unexempted: Unexempted


def execute_route(route: Route, percent: int, context: RunContext, *, routine: bool) -> RouteOutcome:
    """Copy the missing backups from the route's source to its destination, and collect the warnings.

    A copy is marked as shrunk if one of its mounts has lost more than `percent` of its entries, compared with
    the backups in the destination.

    `routine` means an automatic copy. It omits the warning that a new recipient cannot decrypt earlier
    copies, which would otherwise repeat for months.
    """
    source = route.source
    destination = route.destination
    target = destination.target
    good_copy_keys = {plain_key(copy.key) for copy in route.copies if copy.good}
    skipped = [
        backup for backup in route.wanted if not backup.good and plain_key(backup.key) not in good_copy_keys
    ]
    # An object without a receipt never was a backup, and may stay for ever.
    broken = count_damaged(skipped)
    warnings = []
    if broken:
        warnings.append(f"skipped: {format_count(broken, 'damaged or lost backup')} (see bao-backup list)")
    if len(skipped) > broken:
        context.reporter.report(describe_skipped(len(skipped)))
    unsigned = sum(backup.key in route.unsigned for backup in missing_copies(route.backups, route.copies))
    if unsigned and not routine:
        context.reporter.report(f"skipped: {format_count(unsigned, 'unsigned backup')}")
    acceptance_source = None if route.role is SourceRole.FALLBACK else source.store
    flow = CopyFlow(
        source.store,
        destination.store,
        context._replace(identities=source.identities),
        source.trusted,
        create_throttle(
            target.max_bytes_per_second or 0, target.part_size, context.clock, context.cancellation.wait
        ),
        source.recorder,
        target.recipients,
        CopyContinuity(
            destination.store,
            source.prefix,
            route.copies,
            percent,
            source.trusted,
            context.reporter,
            acceptance_source,
        ),
        decrypt_keys=route.decrypt_keys,
        copies=route.copies,
        destination_name=destination.name,
    )
    missing = route.missing
    if missing:
        flow.sweep(source.prefix)
        warnings += filter(None, _release_broken_copies(route))
    unexempted = Unexempted()
    verdicts, interrupted = collect_verdicts(_run_copy_steps(flow, route))
    if interrupted is None:
        if route.role is SourceRole.PRIMARY:
            warnings += _propagate_releases(route, percent, context)
        # After the releases, so that a copy that was just unpinned is not exempted.
        if flow.may_have_copied_pin or any(map(was_ever_pinned, route.copies)):
            unexempted = _exempt_pinned_copies(route, context, has_new_pin=flow.may_have_copied_pin)
            warnings += unexempted.warnings
    copied = dict(flow.recipients_by_key)
    earlier_copies = () if routine and target.recipients else route.copies
    warnings += recipient_warnings(
        destination.store, target.recipients, route.wanted, earlier_copies, copied, context
    )
    warnings += _describe_broken_plain_copies(route, copied)
    attempted = {verified.key for verified in verdicts}
    error = _interruption_error(
        interrupted, destination, sum(backup.key not in attempted for backup in missing)
    )
    # Old backups are archived by design. Without a copy of the newest one, the copy has failed.
    uncopied_newest = {
        backup.key for backup in newest_good(route.wanted) if plain_key(backup.key) not in good_copy_keys
    }
    archived = {verified.key for verified in verdicts if verified.reason == ObjectArchivedError.reason}
    archived -= uncopied_newest
    if archived:
        count = format_count(len(archived), "archived backup")
        warnings.append(
            f"skipped: {count}, such as {max(archived)}; bao-backup verify KEY prints how to thaw one"
        )
    verdicts = [verified for verified in verdicts if verified.key not in archived]
    return RouteOutcome(
        verdicts,
        error or route.refusal,
        tuple(warnings),
        len(skipped),
        len(archived),
        broken,
        unsigned,
        unexempted,
    )


def list_backups(target: OpenTarget, prefix: str) -> tuple[StoredBackup, ...]:
    """List the cluster's backups in a target, newest first. Raises StorageError."""
    return build_catalog(target.store.list(prefix), prefix)


def describe_skipped(count: int) -> str:
    """Return the message that `count` unusable backups are not copied."""
    return f"skipped: {format_count(count, 'unusable backup')} (see bao-backup list)"


def _describe_broken_plain_copies(route: Route, copied: Iterable[str]) -> Iterator[str]:
    """Yield a warning for each broken plaintext backup that remains next to its new encrypted copy.

    A target with recipients gets no plaintext, so the copy cannot replace it.
    """
    replaced = set(map(plain_key, copied)) if route.destination.target.recipients else set()
    place: list[str] = []
    if not route.repairs_primary:  # without options, `discard` means the primary target
        credentials = credentials_for_commands(route.destination.credentials)
        cluster = f"{route.source.namespace}/{route.source.name}"
        target = target_for_commands(route.destination.target)
        place = [*target_options(target, credentials), "--cluster", cluster]
    for broken in route.copies:
        if broken.key in replaced and is_broken(broken):
            name = broken.key.rpartition("/")[2]
            yield (
                f"{route.destination.location} received an encrypted copy of {name}, but still "
                "has the damaged unencrypted one; remove it from that target with "
                f"bao-backup discard {shell.join([*place, name])}"
            )


def _release_broken_copies(route: Route) -> Iterator[str]:
    """Lift the object holds that would block a repair. Yields warnings, which may be empty.

    The holds are set again after the copy, whether or not the repair succeeds.
    """
    destination = route.destination
    if not destination.target.provider.facts.traits.exempts_by_hold:
        return
    to_replace = {plain_key(backup.key) for backup in route.missing}
    for copy in route.copies:
        if plain_key(copy.key) in to_replace:
            yield remove_exemption(destination.store, destination.target, copy, except_pins=True)


def _run_copy_steps(flow: CopyFlow, route: Route) -> Iterator[VerifiedBackup]:
    """Copy the missing backups, and yield the verdicts.

    Unless the source is a fallback target, existing copies are also checked for their size, and get their
    originals' new attestations and `damaged` marks.
    """
    if route.role is SourceRole.FALLBACK:
        return flow.copy_all(route.missing)
    return chain(
        flow.find_size_mismatches(route.wanted, route.copies),
        flow.copy_all(route.missing),
        # A pin reaches its copy however old the backup is.
        flow.copy_attestations(missing_attestations(route.backups, route.copies), route.copies),
        flow.propagate_damage(route.backups, route.copies),
    )


def _propagate_releases(route: Route, percent: int, context: RunContext) -> list[str]:
    """Repeat the source's `accept` and `unpin` in the destination. Returns warnings.

    `percent` is the share of its entries that a mount may lose without a `shrunk` mark.
    """
    source = route.source
    store = route.destination.store
    warnings = list(propagate_releases(source.store, store, route.copies, source.trusted, context))
    if any(copy.marked for copy in route.copies):
        # The remaining marks were either written by the destination, or are still in force in the source.
        marked_in_source = {plain_key(backup.key) for backup in route.backups if backup.marked}
        copies = list_backups(route.destination, source.prefix)
        locally_marked = [
            copy for copy in copies if copy.marked and plain_key(copy.key) not in marked_in_source
        ]
        warnings += propagate_acceptances(
            source.store, store, source.prefix, locally_marked, percent, source.trusted, context
        )
    return list(dict.fromkeys(warnings))


def _exempt_pinned_copies(route: Route, context: RunContext, *, has_new_pin: bool) -> Unexempted:
    """Exempt the destination's pinned backups. If it cannot be listed, judge their originals."""
    source = ListedTarget(route.source.store, route.source.target.target, route.backups)
    destination = route.destination
    copies: Sequence[StoredBackup]
    try:
        copies, failure = list_backups(destination, route.source.prefix), None
    except StorageError as error:
        copies, failure = route.backups, error
    option = ("--target-name", destination.name) if destination.name else ("--target", "URL")
    listed = ListedTarget(destination.store, destination.target, copies, has_new_pin, failure, option)
    return exempt_all_pinned(listed, context, source)


def _interruption_error(
    interrupted: InterruptedRunError | None, destination: OpenTarget, remaining: int
) -> BaoBackupError | None:
    """Convert a timeout with backups left to copy into CopiesMissingError. Return anything else as it is."""
    if not isinstance(interrupted, DeadlineError) or remaining <= 0:
        return interrupted
    why = f"{interrupted.why}, with {format_count(remaining, 'backup')} left to copy"
    return CopiesMissingError(f"copy to {destination.location}", why)
