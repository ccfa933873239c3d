"""Pins the backups from before a fork that may hold newer data, before `accept` releases them.

Times come from receipts. A key has only the slot, and a slot that was missed during an outage is backed up
after the recovery.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.attestations.predicates import ForkedBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import display_id, folder_of, parse_attestation_keys, parse_key
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageFullError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.retention.automatic_pins import (
    PIN_ERRORS,
    PIN_OPTIONS,
    Copy,
    PinNotes,
    TargetBackups,
    backup_name,
    copies_by_name,
    ensure_pinned,
)
from bao_backup.flows.retention.holds import read_break_mark
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.flows.storage.real_times import read_backup_time

_PIN_REASON = "a backup from before the fork"


class MarkedFork(NamedTuple):
    """A `forked` mark, and when the stream of its backup started."""

    #: None if the mark is invalid or archived.
    mark: ForkedBackup | None
    streamed: datetime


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


def pin_before_forks(
    key: str, forks: Sequence[MarkedFork], targets: Sequence[TargetBackups], *, by: str, now: datetime
) -> PinNotes:
    """Pin the backups that may hold newer data than the `forks`, which accepting the backup `key` releases.

    Those are each mark's previous backup, and the last one that a fallback target took between that and the
    fork. The primary target misses the latter if it was down. `targets` start with the primary one.

    Raises StorageError or ConfigurationError if one of them stays without a pin, or cannot be found.
    """
    notes = PinNotes([], [])
    if not forks:
        return notes
    marks = [fork.mark for fork in forks if fork.mark]
    if not marks:
        why = "the fork's mark is unreadable, so the backup before the fork is unknown"
        hint = f"find that backup with bao-backup list, and pin it; then run {_accept_command(key)} --no-pin"
        raise ConfigurationError(f"accept {key}", why, hint=hint)
    copies = copies_by_name(targets)
    streams, doubtful = _read_fallback_streams(copies, marks, min(fork.streamed for fork in forks))
    names = [name for mark in marks for name in _names_to_pin(mark, copies, streams)]
    failures = []
    for name in dict.fromkeys((*names, *doubtful)):
        try:
            ensure_pinned(copies[name], notes, by=by, reason=_PIN_REASON, now=now)
        except PIN_ERRORS as error:
            if any(copy.backup.is_pinned(now) for copy in copies[name]):
                notes.warnings.append(f"the pin of {display_id(name)} was not extended: {error.why}")
            else:
                failures.append((copies[name][0], error))
    if failures:
        raise _explain_failures(key, failures)
    return notes


def _explain_failures(key: str, failures: Sequence[tuple[Copy, BaoBackupError]]) -> BaoBackupError:
    """Return the error of `accept` for the backups that could not be pinned, with the steps that end it."""
    _, cause = failures[0]
    ids = " and ".join(copy.backup.id for copy, _ in failures)
    why = f"{ids} from before the fork may hold newer data, and cannot be pinned: {cause.why}"
    pins = [f"run {_pin_command(copy)}" for copy, _ in failures]
    accept = _accept_command(key)
    if isinstance(cause, StorageDeniedError):
        # Naming the option keeps the denied keys out of the completed command.
        other_keys = "with the access keys for backups, not for pruning, in the environment or --credentials"
        steps = (*(f"{pin}, {other_keys}" for pin in pins), f"then run {accept}")
    else:
        # A lower retention, which a full target's hint suggests, frees nothing during the hold.
        mend = cause.relief if isinstance(cause, StorageFullError) else cause.hint
        give_up = f"if no pin is possible, as on a full disk, download {ids} and run {accept} --no-pin"
        steps = (mend, *pins, f"then run {accept}", give_up)
    error = type(cause)(f"accept {key}", why, hint="; ".join(steps), details=cause.details)
    error.steps = steps
    return error


def _pin_command(copy: Copy) -> str:
    in_target = () if copy.target.name == PRIMARY else ("--target-name", copy.target.name)
    return shell.join(("bao-backup", "pin", copy.backup.id, *PIN_OPTIONS, *in_target))


def _accept_command(key: str) -> str:
    return shell.join(("bao-backup", "accept", display_id(key)))


def _read_fallback_streams(
    copies: Mapping[str, Sequence[Copy]], marks: Sequence[ForkedBackup], forked_at: datetime
) -> tuple[list[_FallbackStream], list[str]]:
    """Return what fallback targets took before `forked_at`, and the names of those that may be such, too."""
    previous_names = filter(None, (parse_key(mark.previous, folder_of(mark.previous)) for mark in marks))
    previous_slot = min((name.taken for name in previous_names), default=forked_at)
    streams = []
    doubtful = []
    for name, (first, *others) in copies.items():
        is_from_fallback = any(
            copy.backup.taken_by_fallback or copy.backup.relayed for copy in (first, *others)
        )
        if not (is_from_fallback or _may_be_unseen(first, previous_slot, forked_at)):
            continue
        try:
            receipt = read_receipt(first.target.store, first.backup.key)
        except StorageError, VerificationError:
            doubtful.append(name)
            continue
        streamed = receipt.taken or first.backup.taken
        if streamed < forked_at:
            streams.append(_FallbackStream(streamed, receipt.snapshot.index, name))
    return streams, doubtful


def _may_be_unseen(copy: Copy, previous_slot: datetime, forked_at: datetime) -> bool:
    """Whether a backup may lie between a mark's previous one and the fork, although the mark omits it.

    It then reached the primary target after the fork, or is only in other targets. Nothing else reveals the
    copy of a fallback's signed backup, which has no `relayed` record.
    """
    backup = copy.backup
    stored_since = forked_at if copy.target.name == PRIMARY else previous_slot
    is_between = backup.taken <= forked_at and stored_since <= backup.modified + CLOCK_TOLERANCE
    return is_between and backup.good and not backup.forked


def _names_to_pin(
    mark: ForkedBackup, copies: Mapping[str, Sequence[Copy]], streams: Sequence[_FallbackStream]
) -> Iterator[str]:
    """Yield the mark's previous backup unless it is gone, and the last of the `streams` that continues it."""
    # A fallback that never had the previous backup does not mark the fork, so only the index reveals it.
    later = [stream for stream in streams if stream.raft_index >= mark.before.index]
    previous = backup_name(mark.previous)
    if previous in copies:
        yield previous
        target, backup = copies[previous][0]
        previous_streamed = read_backup_time(target.store, backup.key, backup.taken)
        later = [stream for stream in later if stream.streamed > previous_streamed]
    if later:
        yield max(later).name
