"""The rule for "latest", which every command and the API follow.

Callers differ only in how they check one backup: in one target, or with its copies in several.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import islice
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE

#: How many backups that are dated ahead are compared by their Raft index. Each costs a request.
_MAX_COMPARED = 20


class Candidate(NamedTuple):
    """A backup that may be "latest"."""

    backup: StoredBackup
    #: None if it is archived or may not be read. The backup's reader then says so.
    receipt: Receipt | None


#: Returns the backup with its receipt, or None if it is not good. Unless the second argument is true, a moved
#: backup will not be chosen, and needs no further check. In a moved bucket, that is every backup.
type CheckBackup = Callable[[StoredBackup, bool], Candidate | None]


def choose_latest(
    backups: Sequence[StoredBackup],
    check: CheckBackup,
    warn: Callable[[str], None],
    now: datetime,
    before: datetime | None = None,
    *,
    any_class: bool = False,
) -> Candidate | None:
    """Return the newest of the `backups` that passes `check`, or None.

    A backup that is dated ahead counts only if all are, or if its cluster's Raft index shows that it is
    newer: either its own clock was wrong, or this machine's is. A backup that was moved here from another
    folder is the last resort, since it may be another cluster's.

    Args:
        backups: newest first.
        check: called for as few of them as possible.
        warn: receives the warnings about the backups that these rules skip.
        now: the current time.
        before: if given, only a backup that was taken by then counts.
        any_class: whether safety backups and break-glass copies count, too.
    """
    eligible = [
        backup
        for backup in backups
        if (any_class or backup.kind not in EXPLICIT_ONLY_KINDS) and not backup.misdated
        if before is None or backup.taken <= before
    ]
    ahead = [backup for backup in eligible if backup.taken > now + CLOCK_TOLERANCE]
    moved: dict[StoredBackup, Receipt] = {}

    def candidates(among: Iterable[StoredBackup], *, last_resort: bool = False) -> Iterator[Candidate]:
        for candidate in filter(None, (check(backup, last_resort) for backup in among)):
            backup, receipt = candidate
            if receipt and is_taken_after(receipt, before):
                continue
            if receipt and receipt.moved and not last_resort:
                moved[backup] = receipt
            else:
                yield candidate

    chosen = next(candidates(eligible[len(ahead) :]), None)
    if chosen is None:
        chosen = next(candidates(ahead), None)
    else:
        chosen = _newest_by_index(chosen, islice(candidates(ahead), _MAX_COMPARED))
        if ahead and ahead[0].taken > chosen.backup.taken:
            warn(f"{ahead[0].key} was skipped: its date is in the future, and nothing shows that it is newer")
    if chosen and moved:
        newest = next(iter(moved.values()))
        warn(f"{newest.key} is newer, but was skipped: {_describe_move(newest)}; give its ID to select it")
    elif moved and (chosen := next(candidates(moved, last_resort=True), None)):
        why = _describe_move(moved[chosen.backup])
        warn(f"{chosen.backup.key} is the latest only because no good backup was made in this folder: {why}")
    return chosen


def is_taken_after(receipt: Receipt, moment: datetime | None) -> bool:
    """Whether the snapshot is from after that time. A run may wait for a leader, long after its slot."""
    return moment is not None and receipt.taken is not None and receipt.taken > moment


def _newest_by_index(first: Candidate, others: Iterable[Candidate]) -> Candidate:
    """Return the backup of the first one's cluster with the highest Raft index. A tie goes to the first."""
    newest = first
    for other in others:
        known, receipt = newest.receipt, other.receipt
        if known and receipt and receipt.cluster.id == known.cluster.id:
            newest = other if receipt.snapshot.index > known.snapshot.index else newest
    return newest


def _describe_move(receipt: Receipt) -> str:
    return f"it was moved here from {receipt.moved_from}, so it may be another cluster's"
