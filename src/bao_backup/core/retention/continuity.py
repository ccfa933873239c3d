"""Decides whether a backup continues the previous one, and whether an accepted break explains a new one.

A backup that lost much data has shrunk. One whose Raft index is behind has forked: within one cluster the
index never falls, not even across a restore, so it comes from other servers with the same cluster id.

Each target compares with its own backups. So one event may leave marks on different backups in different
targets. They are matched by the periods in which the event happened.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.attestations.predicates import (
    ForkedBackup,
    ForkSide,
    PastRestore,
    ShrunkBackup,
    UndoneBackup,
)
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import display_id, extract_backup_names, parse_key, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.formatting import format_time
from bao_backup.core.snapshot.inventory_diff import AreaChange, is_loss

type Mark = ShrunkBackup | ForkedBackup

#: Replaces `accept` in the hint for a loss if the backup has also forked, since `accept` clears both marks.
FOLLOW_FORK_STEPS = "follow the steps for this backup's fork (ClusterForked)"
#: The phrase in every message about a loss that a restore accounts for.
RESTORE_CAUSE_PHRASE = "the likely cause is the restore"

#: The longest time between a server's choice of a snapshot's index and the start of its stream.
_MAX_STREAM_DELAY = timedelta(minutes=1)
#: How many servers of each side a fork's mark names.
_MAX_SERVERS = 3


class ContinuityBreak(NamedTuple):
    """A loss or a fork that happened between two backups."""

    kind: AttestationKind
    #: The key of the marked backup.
    backup: str
    #: The key of the backup that it was compared with. Empty if unknown.
    previous: str = ""
    #: What was lost. Empty for a fork, and if it is unknown.
    areas: tuple[AreaChange, ...] = ()


def break_from_mark(key: str, mark: Mark) -> ContinuityBreak:
    """Return the break that a mark on the backup `key` records."""
    if isinstance(mark, ForkedBackup):
        return ContinuityBreak(AttestationKind.FORKED, key, mark.previous)
    return ContinuityBreak(AttestationKind.SHRUNK, key, mark.previous, mark.areas)


def is_certainly_earlier(before: Receipt, after: Receipt) -> bool:
    """Whether the snapshot of `before` was certainly created earlier than the snapshot of `after`.

    A server fixes a snapshot's Raft index some time before the stream starts. If two runs overlap, their
    streams may therefore start in the opposite order to their indexes. Returns False if a needed time is
    unknown.
    """
    index_chosen_by = before.stream_started or before.finished
    if index_chosen_by is None or after.started is None:
        return False
    stream_started = after.stream_started or after.started
    return index_chosen_by <= max(after.started, stream_started - _MAX_STREAM_DELAY)


def has_forked(before: Receipt, after: Receipt) -> bool:
    """Whether a later backup of the same cluster has a lower Raft index than an earlier one."""
    same_cluster = bool(after.cluster.id) and after.cluster.id == before.cluster.id
    return same_cluster and after.snapshot.index < before.snapshot.index


def fork_side(receipt: Receipt) -> ForkSide:
    """Return the Raft position and servers that identify this backup's side of a fork."""
    snapshot = receipt.snapshot
    addresses = tuple(server.address for server in snapshot.servers[:_MAX_SERVERS])
    return ForkSide(index=snapshot.index, term=snapshot.term, servers=addresses)


def describe_break(mark: Mark) -> str:
    """Describe what a shrunk backup lost, or both sides of a fork."""
    previous = mark.previous.rpartition("/")[2]
    if isinstance(mark, ForkedBackup):
        before = mark.before
        after = mark.after
        behind = f"its Raft index {after.index} is behind {before.index} in {previous}"
        if after.servers == before.servers:
            return behind
        return f"{behind} (its servers: {', '.join(after.servers)}; before: {', '.join(before.servers)})"
    loss = f"{', '.join(area.loss_description for area in mark.areas)} since {previous}"
    return f"{loss}; {describe_restore_cause(mark.restore)}" if mark.restore else loss


def describe_restore_cause(restore: PastRestore) -> str:
    """Return the clause that names this restore as the likely cause of a loss."""
    return f"{RESTORE_CAUSE_PHRASE} of {restore.restored} at {format_time(restore.time)}"


def loss_hint(loss: str, *forks: str) -> str:
    """Return the hint for a message of the form "NAME has shrunk since NAME".

    Messages from earlier releases name only the first backup. `forks` describe the unaccepted forks.
    """
    backup_ids = _backup_ids(loss.partition(";")[0]) or ["ID"]
    also_forked = any(_backup_ids(fork)[:1] == backup_ids[:1] for fork in forks)
    shrunk_id, *other_ids = (shell.operands(backup_id) for backup_id in backup_ids)
    last_step = FOLLOW_FORK_STEPS if also_forked else f"run bao-backup accept {shrunk_id}"
    review = f"bao-backup diff {other_ids[0]} {shrunk_id}" if other_ids else f"bao-backup show {shrunk_id}"
    if RESTORE_CAUSE_PHRASE in loss:
        return f"do not undo the restore if it was intended: check with {review}, and {last_step}"
    return (
        f"review the loss with {review}; if the cluster came back empty, restore the earlier backup before "
        f"you accept; restore any data deleted by mistake, and {last_step}"
    )


def describe_loss_hold(loss: str, fork: str) -> str:
    """Extend a message of the form "NAME has shrunk since NAME" with its hold, and how to end that.

    `fork` is the message about the target's unaccepted fork, or empty.
    """
    return f"{loss}; retention keeps all older backups; {loss_hint(loss, fork)}"


def fork_hint(fork: str) -> str:
    """Return the hint for a message of the form "NAME has forked: ... in NAME".

    With its options, the hint must fit a notification of 1,024 characters.
    """
    forked_id = shell.operands(next(iter(_backup_ids(fork)), "ID"))
    return (
        "the backup before the fork may hold newer data, so compare old and new with secrets diff; "
        "if a restored clone writes to this target, give it its own target and back up the original; "
        f"then run bao-backup accept {forked_id}, which pins the earlier backup for 30 days"
    )


def _backup_ids(message: str) -> list[str]:
    """Return the IDs of the backups that a message names."""
    return [display_id(name) for name in extract_backup_names(message)]


def is_caused_by_restore(mark: ShrunkBackup, undone: UndoneBackup, after: Receipt, percent: int) -> bool:
    """Whether a restore explains the whole loss that a `shrunk` mark records.

    `undone` records what the restore removed, and from which servers. `after` is the receipt of the marked
    backup. A remaining loss of up to `percent` of an area's entries is ignored.
    """
    servers = {server.address for server in after.snapshot.servers}
    if undone.servers and servers and servers.isdisjoint(undone.servers):
        return False  # a trial restore into other servers
    restore_break = ContinuityBreak(AttestationKind.SHRUNK, after.key, mark.previous, undone.areas)
    return bool(undone.areas) and is_explained(break_from_mark(after.key, mark), [restore_break], percent)


def is_explained(detected: ContinuityBreak, known_breaks: Iterable[ContinuityBreak], percent: int) -> bool:
    """Whether a detected loss or fork is only a repetition of `known_breaks`.

    At least one known break must be the same event. If the sizes of all losses are on record, the known
    losses must also cover the detected loss. A remainder of up to `percent` of an area's entries is ignored,
    since it would not be marked on its own.
    """
    related = [other for other in known_breaks if is_same_event(detected, other)]
    if not detected.areas or not all(other.areas for other in related):
        return bool(related)
    has_unexplained_loss = any(
        is_loss(_subtract_explained_losses(area, related), percent) for area in detected.areas
    )
    return bool(related) and not has_unexplained_loss


def _subtract_explained_losses(area: AreaChange, related: Sequence[ContinuityBreak]) -> AreaChange:
    """Return the area's change as if the losses of the related breaks had not happened."""
    explained = 0
    # Several targets' marks of one event start at the same backup, and count once.
    by_previous_backup = {plain_key(other.previous): other for other in related}
    for other in by_previous_backup.values():
        for other_area in other.areas:
            if f"{area.name}/".startswith(f"{other_area.name}/") or other_area.name.startswith(
                f"{area.name}/"
            ):
                explained += other_area.lost
    return replace(area, entries_after=area.entries_after + explained)


def is_same_event(first: ContinuityBreak, second: ContinuityBreak) -> bool:
    """Whether two breaks may be the same event: they have the same kind, and their periods overlap.

    A break's period runs from the slot of the previous backup to the slot of the marked backup.
    """
    if first.kind != second.kind:
        return False
    if plain_key(first.backup) == plain_key(second.backup):
        return True
    start = _parse_slot(first.previous)
    end = _parse_slot(first.backup)
    other_start = _parse_slot(second.previous)
    other_end = _parse_slot(second.backup)
    if start is None or end is None or other_end is None:
        return False
    if other_start is None:
        return start < other_end <= end
    return max(start, other_start) < min(end, other_end)


def _parse_slot(key: str) -> datetime | None:
    name = parse_key(key, key.rpartition("/")[0])
    return name.taken if name else None
