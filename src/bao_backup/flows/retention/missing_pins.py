"""Finds the backups from before an accepted fork that may hold newer data, and are not pinned.

Times come from receipts. A key has only the slot, and a slot that was missed during an outage is backed up
after the recovery.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.attestations.predicates import ForkedBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    EXPLICIT_ONLY_KINDS,
    folder_of,
    parse_attestation_keys,
    parse_key,
    plain_key,
)
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.retention.holds import read_break_mark
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.flows.storage.real_times import read_backup_time


class MarkedFork(NamedTuple):
    """A `forked` mark, and when the stream of its backup started."""

    #: None if the mark is invalid or archived.
    mark: ForkedBackup | None
    streamed: datetime


class _Copy(NamedTuple):
    """A backup in one target."""

    target: str
    store: Readable
    backup: StoredBackup


class _FallbackStream(NamedTuple):
    """When a fallback target took a backup, and at which Raft index."""

    streamed: datetime
    raft_index: int
    name: str


def read_forks(store: Readable, backup: StoredBackup) -> list[MarkedFork]:
    """Read the backup's `forked` marks. Sends no request if it has none. Raises StorageError."""
    forks = []
    for name in parse_attestation_keys(backup.attestations, {AttestationKind.FORKED}):
        mark = read_break_mark(store, name)
        streamed = read_backup_time(store, backup.key, name.moment)
        forks.append(MarkedFork(mark if isinstance(mark, ForkedBackup) else None, streamed))
    return forks


def describe_missing_pins(
    forks: Sequence[MarkedFork],
    targets: Mapping[str, tuple[Readable, Sequence[StoredBackup]]],
    now: datetime,
) -> list[str]:
    """Return a warning for each backup that should have been pinned before the `forks` were accepted.

    Those are each mark's previous backup, and the last one that a fallback target took between that and the
    fork. The primary target misses the latter if it was down. What cannot be read only causes a warning.

    `targets` has the store and the backups of each target, the primary one first.
    """
    if not forks:
        return []
    copies = _copies_by_name(targets)
    marks = [fork.mark for fork in forks if fork.mark]
    streams, warnings = _read_fallback_streams(copies, marks, min(fork.streamed for fork in forks))
    if not marks:
        warnings.append("the fork's mark was unreadable, so find the last backup before the fork, and pin it")
    names = dict.fromkeys(name for mark in marks for name in _names_to_pin(mark, copies, streams))
    for name in names:
        if not any(copy.backup.is_pinned(now) for copy in copies[name]):
            warnings.append(_describe_missing_pin(copies[name][0]))
    return warnings


def _copies_by_name(
    targets: Mapping[str, tuple[Readable, Sequence[StoredBackup]]],
) -> dict[str, list[_Copy]]:
    """Return the copies of each backup that retention may delete: good ones first, in the targets' order."""
    stored = (
        _Copy(target, store, backup)
        for target, (store, backups) in targets.items()
        for backup in backups
        if not backup.lost and backup.kind not in EXPLICIT_ONLY_KINDS
    )
    copies: dict[str, list[_Copy]] = {}
    for copy in sorted(stored, key=lambda copy: not copy.backup.good):
        copies.setdefault(_name(copy.backup.key), []).append(copy)
    return copies


def _read_fallback_streams(
    copies: Mapping[str, Sequence[_Copy]], marks: Sequence[ForkedBackup], forked_at: datetime
) -> tuple[list[_FallbackStream], list[str]]:
    """Return what fallback targets took before `forked_at`, and a warning for each unreadable receipt."""
    previous_names = filter(None, (parse_key(mark.previous, folder_of(mark.previous)) for mark in marks))
    previous_slot = min((name.taken for name in previous_names), default=forked_at)
    streams = []
    warnings = []
    for name, (first, *others) in copies.items():
        is_from_fallback = any(
            copy.backup.taken_by_fallback or copy.backup.relayed for copy in (first, *others)
        )
        if not (is_from_fallback or _may_be_unseen(first, previous_slot, forked_at)):
            continue
        try:
            receipt = read_receipt(first.store, first.backup.key)
        except (StorageError, VerificationError) as error:
            doubt = f"cannot tell whether {name} holds newer data from before the fork: {error.why}"
            warnings.append(f"{doubt}; if in doubt, pin it")
            continue
        streamed = receipt.taken or first.backup.taken
        if streamed < forked_at:
            streams.append(_FallbackStream(streamed, receipt.snapshot.index, name))
    return streams, warnings


def _may_be_unseen(copy: _Copy, previous_slot: datetime, forked_at: datetime) -> bool:
    """Whether a backup may lie between a mark's previous one and the fork, although the mark omits it.

    It then reached the primary target after the fork, or is only in other targets. Nothing else reveals the
    copy of a fallback's signed backup, which has no `relayed` record.
    """
    backup = copy.backup
    stored_since = forked_at if copy.target == PRIMARY else previous_slot
    is_between = backup.taken <= forked_at and stored_since <= backup.modified + CLOCK_TOLERANCE
    return is_between and backup.good and not backup.forked


def _names_to_pin(
    mark: ForkedBackup, copies: Mapping[str, Sequence[_Copy]], streams: Sequence[_FallbackStream]
) -> Iterator[str]:
    """Yield the mark's previous backup unless it is gone, and the last of the `streams` that continues it."""
    # A fallback that never had the previous backup does not mark the fork, so only the index reveals it.
    later = [stream for stream in streams if stream.raft_index >= mark.before.index]
    previous = _name(mark.previous)
    if previous in copies:
        yield previous
        _, store, backup = copies[previous][0]
        previous_streamed = read_backup_time(store, backup.key, backup.taken)
        later = [stream for stream in later if stream.streamed > previous_streamed]
    if later:
        yield max(later).name


def _describe_missing_pin(copy: _Copy) -> str:
    option = "" if copy.target == PRIMARY else f" --target-name {shell.quote(copy.target)}"
    return (
        "a backup from before the fork may hold newer data, and is not pinned; "
        f"to keep it, run bao-backup pin {shell.operands(copy.backup.id)}{option}; "
        "with --target, use the access keys for backups, not those for pruning"
    )


def _name(key: str) -> str:
    """Return the backup's file name without the encryption suffix. It is the same in every target."""
    return plain_key(key).rpartition("/")[2]
