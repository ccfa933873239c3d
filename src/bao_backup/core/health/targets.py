"""Computes a cluster's findings from the listings of its targets, for monitoring without a manager.

Start with `assess_targets`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple, NoReturn

from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.plaintext import ENCRYPTION_STOPPED, first_plain_after_encryption
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE, describe_skipped_newer
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.formatting import format_count, format_time, humanize_duration
from bao_backup.core.health.copies import (
    CopyRules,
    OverdueCopy,
    copy_rules,
    overdue_copies,
)
from bao_backup.core.health.finding import Code, Finding, build_finding, worst_first
from bao_backup.core.health.objectives import Subject, evaluate_objectives, evaluate_without_manager
from bao_backup.core.health.remedies import damage_remedy
from bao_backup.core.retention.continuity import fork_hint, loss_hint
from bao_backup.core.targets.copies import offered_by_fallback

#: The findings of `target_findings` that also apply to a target with copies, which may be archived.
_COPY_TARGET_CODES = {Code.SCRUB_FAILED, Code.ENCRYPTION_STOPPED}
_CHECK_MANAGER_REMEDY = (
    "check the manager and its recent runs; bao-backup list shows the backups and their states"
)
_VERIFY_REMEDY = "bao-backup verify --all records the damage, and the next copy repairs a secondary target"


def target_findings(
    backups: Sequence[StoredBackup],
    newest: StoredBackup | None,
    rejections: Sequence[str],
    max_age: timedelta,
    now: datetime,
) -> tuple[Finding, ...]:
    """Return the findings about a cluster's backups in one target.

    Args:
        backups: all backups in the target, newest first.
        newest: the first of the `latest_candidates` that its receipt confirms.
        rejections: why each candidate before it does not count.
        max_age: how old `newest` may be. A copy is as old as its original.
        now: the current time.
    """
    findings = []
    newer = [backup for backup in backups if newest is None or backup.taken > newest.taken]
    broken = [backup for backup in newer if backup.damaged or backup.lost]
    status = BackupStatus(last_backup_time=newest.taken if newest else None)
    if newest is None or evaluate_objectives(max_age, None, status, now)[Subject.BACKUP].is_missed(now):
        findings.append(_backup_overdue_finding(newer, newest, rejections, max_age, now))
    elif rejections or broken:
        why = rejections[0] if rejections else f"{broken[0].key} is damaged or lost"
        remedy = _CHECK_MANAGER_REMEDY if rejections else damage_remedy(why)
        findings.append(
            build_finding(Code.SCRUB_FAILED, newer[0].taken if newer else now, why, remedy=remedy)
        )
    if newest is not None and newest.archived:
        why = f"the newest backup {newest.key} is in an archive tier: a restore can take hours to start"
        findings.append(build_finding(Code.BACKUP_ARCHIVED, newest.taken, why))
    if unencrypted := first_plain_after_encryption(backups):
        findings.append(build_finding(Code.ENCRYPTION_STOPPED, unencrypted.taken, ENCRYPTION_STOPPED))
    return worst_first(findings)


class ObservedTarget(NamedTuple):
    """The contents of one target. The first three fields are the arguments of `target_findings`."""

    backups: Sequence[StoredBackup]
    newest: StoredBackup | None
    rejections: Sequence[str]
    #: A message for each older backup whose size differs from its receipt.
    wrong_sizes: Sequence[str] = ()
    #: Describes both sides of the newest fork that waits for `accept`.
    fork: str = ""
    #: Describes the inventory loss that waits for `accept`.
    loss: str = ""
    #: Whether only signed backups count.
    signed: bool = False
    #: Whether its history records a deletion.
    pruned: bool = False
    #: The ID of the document's servers, if it is known and backups here have it. `newest` is then theirs.
    cluster_id: str = ""
    #: The ID of another cluster whose backup is newer than `newest`.
    neighbour: str = ""


def assess_targets(
    listings: Mapping[str, ObservedTarget | BaoBackupError],
    spec: BackupSpec | None,
    max_age: timedelta | None,
    now: datetime,
) -> tuple[StoredBackup | None, tuple[Finding, ...]]:
    """Return the newest backup in the trusted (primary and fallback) targets, and all targets' findings.

    Args:
        listings: by target name, its contents or the error from listing it.
        spec: the document's `spec.backup`. None: there is only the primary target.
        max_age: how old the newest backup may be. None: use the document's objective or schedule.
        now: the current time.

    Raises:
        BaoBackupError: a trusted target could not be listed, and no other has a fresh backup. The health
            is unknown then, because that target may have one.
    """
    reachable = {name: listing for name, listing in listings.items() if isinstance(listing, ObservedTarget)}
    trusted, listing_error = _select_trusted(listings, spec)
    # A backup that is known to be the cluster's own wins over a newer one, which may be a neighbour's.
    freshness = {
        name: (bool(target.cluster_id), target.newest.taken)
        for name, target in trusted.items()
        if target.newest
    }
    freshest_name = max(freshness, key=lambda name: freshness[name], default=PRIMARY)
    newest = trusted[freshest_name].newest if freshness else None
    max_age = max_age or _configured_max_age(spec, newest, now)

    findings_by_target = {
        name: target_findings(target.backups, target.newest, target.rejections, max_age, now)
        for name, target in reachable.items()
    }
    fresh_names = {
        name for name in reachable if not _with_code(findings_by_target[name], Code.BACKUP_OVERDUE)
    }
    untrusted_newer = _find_newer_backup(reachable, newest, now)
    if listing_error is not None and freshest_name not in fresh_names:
        _raise_listing_error(listing_error, untrusted_newer)

    # Only the freshest trusted target decides whether a backup is overdue.
    findings = _with_code(findings_by_target[freshest_name], Code.BACKUP_OVERDUE)
    if neighbour := reachable[freshest_name].neighbour:
        findings = _with_remark(
            findings, f"a newer backup there is another cluster's ({shell.quote(neighbour)})"
        )
    if untrusted_newer and findings:
        findings = _with_remark(findings, untrusted_newer.description)
    elif untrusted_newer and listing_error is None:
        findings += _missing_from_primary_findings(untrusted_newer, trusted)

    for name, target in reachable.items():
        rules = copy_rules(spec, name, now) if spec and spec.secondaries else None
        originals = _backups_to_copy(name, target, trusted)
        overdue = overdue_copies(originals, target.backups, rules, max_age, now) if rules else []

        copies_only = name not in {PRIMARY, freshest_name}
        storage_findings = _select_storage_findings(findings_by_target[name], copies_only=copies_only)
        if not _with_code(storage_findings, Code.SCRUB_FAILED):
            storage_findings += _damage_findings(target, overdue, rules, now, copies_only=copies_only)
        findings += (_attribute_to_target(name, finding, spec) for finding in storage_findings)

        copies_every_backup = rules is not None and rules.copy_schedule is None
        lags_behind_primary = PRIMARY in fresh_names and name not in fresh_names
        if overdue:
            findings.append(_copy_overdue_finding(name, overdue))
        elif copies_every_backup and lags_behind_primary:
            why = f"the target {name} has no good backup from the last {humanize_duration(max_age)}"
            findings.append(build_finding(Code.COPY_OVERDUE, now, why, subject=name))
        elif copies_only and _has_lost_all_copies(target, reachable.values()):
            why = f"the target {name} has no good backup"
            findings.append(
                build_finding(Code.COPY_OVERDUE, now, why, remedy=_copy_remedy(name), subject=name)
            )

    findings += _hold_findings(reachable)
    findings += _failing_target_findings(listings, freshest_name, newest, now)
    return newest, worst_first(findings)


def _select_trusted(
    listings: Mapping[str, ObservedTarget | BaoBackupError], spec: BackupSpec | None
) -> tuple[dict[str, ObservedTarget], BaoBackupError | None]:
    """Return the listings of the trusted targets by name, and the first error from listing one of them.

    The trusted targets are the primary target and the fallback targets.
    """
    fallback_names = spec.fallback_names if spec else ()
    trusted: dict[str, ObservedTarget] = {}
    first_error: BaoBackupError | None = None
    for name in (PRIMARY, *fallback_names):
        listing = listings[name]
        if isinstance(listing, ObservedTarget):
            trusted[name] = listing
        elif first_error is None:
            first_error = listing
    return trusted, first_error


def _with_code(findings: Sequence[Finding], code: Code) -> list[Finding]:
    """Return the findings that have this code."""
    return [finding for finding in findings if finding.code is code]


def _with_remark(findings: Sequence[Finding], remark: str) -> list[Finding]:
    return [replace(finding, message=f"{finding.message}; {remark}") for finding in findings]


def _has_lost_all_copies(target: ObservedTarget, all_targets: Iterable[ObservedTarget]) -> bool:
    """Whether a secondary target has no good backup, and is not known to be waiting for its first copy.

    Retention may have deleted the originals whose copies would be overdue.
    """
    return target.newest is None and (bool(target.backups) or any(other.pruned for other in all_targets))


def _select_storage_findings(findings: Sequence[Finding], *, copies_only: bool) -> list[Finding]:
    """Return those of a target's findings that concern its stored backups: all but `BackupOverdue`.

    With `copies_only`, for a target that only receives copies, just `ScrubFailed` and `EncryptionStopped` are
    returned.
    """
    if copies_only:
        return [finding for finding in findings if finding.code in _COPY_TARGET_CODES]
    return [finding for finding in findings if finding.code is not Code.BACKUP_OVERDUE]


class _NewerBackup(NamedTuple):
    """A good backup in a secondary target that is newer than `latest`."""

    target: str
    backup: StoredBackup

    @property
    def description(self) -> str:
        option = f"--target-name {shell.quote(self.target)}"
        return f"the target {self.target} has {self.backup.key}: read it with {option}"

    @property
    def remedy(self) -> str:
        slot = f"{self.backup.taken:%Y-%m-%dT%H:%M:%SZ}"
        options = ["--target-name", self.target, "--into", PRIMARY, "--since", slot, "--until", slot]
        return (
            "take a new backup, or, if you trust this one, copy it back using the cluster's document: "
            f"bao-backup copy {shell.join(options)}"
        )


def _find_newer_backup(
    targets: Mapping[str, ObservedTarget], newest: StoredBackup | None, now: datetime
) -> _NewerBackup | None:
    """Return the newest backup of all targets if it is newer than `newest`, or else None."""
    newer = (
        _NewerBackup(name, target.newest)
        for name, target in targets.items()
        if target.newest and (newest is None or target.newest.taken > newest.taken)
        # Skip a backup that arrived during the listings: the primary target may have it by now.
        if target.newest.modified <= now
    )
    return max(newer, key=lambda candidate: candidate.backup.taken, default=None)


def _raise_listing_error(error: BaoBackupError, newer: _NewerBackup | None) -> NoReturn:
    """Raise a target's listing error. If another target has a newer backup, the hint points to it."""
    if newer is None:
        raise error
    raise type(error)(error.doing, error.why, hint=f"{error.hint}; {newer.description}") from error


def _missing_from_primary_findings(
    newer: _NewerBackup, trusted: Mapping[str, ObservedTarget]
) -> Iterator[Finding]:
    """Yield `PrimaryTargetFailing` if no trusted target lists this backup."""
    if not _is_listed(newer.backup, list(trusted.values())):
        why = f"the primary target lacks the newest backup; {newer.description}"
        yield build_finding(Code.PRIMARY_TARGET_FAILING, newer.backup.taken, why, remedy=newer.remedy)


def _is_listed(backup: StoredBackup, targets: Sequence[ObservedTarget]) -> bool:
    """Whether one of the targets lists the backup, even as damaged or lost.

    A damaged or lost backup is reported by a separate finding.
    """
    return any(
        plain_key(listed.key) == plain_key(backup.key) for target in targets for listed in target.backups
    )


def _attribute_to_target(name: str, finding: Finding, spec: BackupSpec | None) -> Finding:
    """Return the finding with the target `name` added to its subject, message and remedy.

    Users need to know the target, because the same backup may be intact in another one. The subject of the
    primary target is empty.
    """
    subject = "" if name == PRIMARY else name
    secondary_names = spec.target_names[1:] if spec else None
    if finding.remedy == damage_remedy(finding.message):
        finding = replace(finding, remedy=damage_remedy(finding.message, subject, secondary_names, spec))
    prefix = f"in the target {name}, " if secondary_names else ""
    return replace(finding, subject=subject, message=prefix + finding.message)


def _configured_max_age(spec: BackupSpec | None, newest: StoredBackup | None, now: datetime) -> timedelta:
    """Return the maximum age of the newest backup, derived from the document as a manager would."""
    assert spec is not None  # noqa: S101 - without a document, the caller has an age
    status = BackupStatus(last_backup_time=newest.taken if newest else None)
    return evaluate_without_manager(spec, status, now)[Subject.BACKUP].deadline.max_age


def _backups_to_copy(
    name: str, target: ObservedTarget, trusted: Mapping[str, ObservedTarget]
) -> list[StoredBackup]:
    """Return the backups of the other trusted targets that are copied to the target `name`, newest first."""
    originals: dict[str, StoredBackup] = {}
    for source_name, source_target in trusted.items():
        if source_name == name:
            continue
        offered = (
            source_target.backups
            if source_name == PRIMARY
            else offered_by_fallback(source_target.backups, target.backups, signed=target.signed)
        )
        unsigned = unsigned_keys(source_target.backups) if target.signed else frozenset()
        for backup in offered:
            if backup.key in unsigned:
                continue
            if backup.good or plain_key(backup.key) not in originals:
                originals[plain_key(backup.key)] = backup
    return sorted(originals.values(), key=age_sort_key, reverse=True)


def _hold_findings(targets: Mapping[str, ObservedTarget]) -> Iterator[Finding]:
    """Yield `InventoryDropped` and `ClusterForked` for backups that are marked `shrunk` or `forked`.

    Only the newest backup with each mark in a target is reported. If several targets have the same marked
    backup, it is reported only for the first target.
    """
    reported: set[tuple[Code, str]] = set()
    forks = [target.fork for target in targets.values()]
    for name, target in targets.items():
        shrunk = [backup for backup in target.backups if backup.shrunk]
        forked = [backup for backup in target.backups if backup.forked]
        for code, marked, why, remedy in (
            (Code.INVENTORY_DROPPED, shrunk, target.loss, loss_hint(target.loss, *forks)),
            (Code.CLUSTER_FORKED, forked, target.fork, fork_hint(target.fork)),
        ):
            if marked and (code, plain_key(marked[0].key)) not in reported:
                prefix = "" if name == PRIMARY else f"in the target {name}, "
                subject = "" if name == PRIMARY else name
                yield build_finding(code, marked[0].taken, prefix + why, remedy=remedy, subject=subject)
            reported.update((code, plain_key(backup.key)) for backup in marked)


def _damage_findings(
    target: ObservedTarget,
    overdue: Sequence[OverdueCopy],
    rules: CopyRules | None,
    now: datetime,
    *,
    copies_only: bool,
) -> Iterator[Finding]:
    """Yield a finding if a target has damaged or lost backups, or else backups of the wrong size.

    Damaged or lost backups that an overdue copy will replace are not counted. With `copies_only`, the
    rejected backups after the newest good one are reported, too, since no `BackupOverdue` names them.
    """
    overdue_keys = {plain_key(copy.backup.key) for copy in overdue}
    window = rules.window if rules else None
    broken = []
    for backup in target.backups:
        # Beyond `maxAge`, a target deletes by its own rules, and may leave receipts behind.
        is_lost = backup.lost and (window is None or now - backup.taken <= window)
        if (backup.damaged or is_lost) and plain_key(backup.key) not in overdue_keys:
            broken.append(backup)
    if broken:
        more = f"; so are {len(broken) - 1} more" if len(broken) > 1 else ""
        why = f"{broken[0].key} is damaged or lost{more}"
        yield build_finding(Code.SCRUB_FAILED, broken[0].taken, why, remedy=damage_remedy(why))
    elif target.wrong_sizes:
        yield build_finding(Code.SCRUB_FAILED, now, target.wrong_sizes[0], remedy=_VERIFY_REMEDY)
    elif copies_only and target.newest and target.rejections:
        yield build_finding(Code.SCRUB_FAILED, now, target.rejections[0], remedy=_VERIFY_REMEDY)


def _copy_overdue_finding(name: str, overdue: Sequence[OverdueCopy]) -> Finding:
    names = [copy.backup.key.rpartition("/")[2] for copy in overdue]
    detail = names[0] if len(names) == 1 else f"the newest is {names[0]}"
    why = f"the target {name} has no good copy of {format_count(len(names), 'backup')}: {detail}"
    since = min(copy.since for copy in overdue)
    return build_finding(Code.COPY_OVERDUE, since, why, remedy=_copy_remedy(name), subject=name, causes=names)


def _copy_remedy(name: str) -> str:
    return f"run bao-backup copy --into {shell.quote(name)} with the cluster's document, and check its output"


def _failing_target_findings(
    listings: Mapping[str, ObservedTarget | BaoBackupError],
    freshest_name: str,
    newest: StoredBackup | None,
    now: datetime,
) -> Iterator[Finding]:
    """Yield findings for targets that could not be listed, and for a primary without the newest backup."""
    primary = listings[PRIMARY]
    if isinstance(primary, BaoBackupError):
        why = f"the primary target could not be listed; {primary.reason}: {primary.message}"
        yield build_finding(Code.PRIMARY_TARGET_FAILING, now, why, reason=primary.reason)
    elif newest is not None and plain_key(newest.key) not in {
        plain_key(backup.key) for backup in primary.backups
    }:
        why = f"the last backup is in the target {freshest_name}, and not in the primary one"
        yield build_finding(Code.PRIMARY_TARGET_FAILING, newest.taken, why, remedy=_CHECK_MANAGER_REMEDY)
    for name, error in listings.items():
        if name != PRIMARY and isinstance(error, BaoBackupError):
            why = f"the target {name} could not be listed; {error.reason}: {error.message}"
            yield build_finding(Code.COPY_FAILED, now, why, reason=error.reason, subject=name)


def _backup_overdue_finding(
    newer: Sequence[StoredBackup],
    newest: StoredBackup | None,
    rejections: Sequence[str],
    max_age: timedelta,
    now: datetime,
) -> Finding:
    """Build the `BackupOverdue` finding. `newer` holds the unusable backups that are newer than `newest`."""
    future_dated = [
        f"{backup.key} is dated in the future" for backup in newer if backup.taken > now + CLOCK_TOLERANCE
    ]
    if newest is None:
        since = now
        parts = ["the target has no good backup"]
        if newer:
            parts.append(f"none of its {format_count(len(newer), 'backup')} can be used")
    else:
        limit = humanize_duration(max_age)
        since = newest.taken + max_age
        parts = [f"the last good backup was taken at {format_time(newest.taken)}, more than {limit} ago"]
        parts += describe_skipped_newer(newest, newer, now + CLOCK_TOLERANCE)
    return build_finding(
        Code.BACKUP_OVERDUE,
        since,
        "; ".join((*parts, *rejections[:1], *future_dated[:1])),
        remedy=_CHECK_MANAGER_REMEDY,
    )
