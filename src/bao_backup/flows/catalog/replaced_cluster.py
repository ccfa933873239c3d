"""Tells when "latest" would choose the backup of a new, emptier cluster, as after a disaster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from bao_backup.core.catalog.attestation import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.restore import BackupUnexpectedError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.snapshot.inventory_change import DEFAULT_DROP_PERCENT, lost_areas
from bao_backup.core.text import count_in_words
from bao_backup.flows.catalog.advice import Advice
from bao_backup.flows.catalog.read import Readable, read_receipt
from bao_backup.flows.catalog.signatures import signer_of


class Replacement(NamedTuple):
    """A loss that came with another cluster id, and that nobody has accepted."""

    #: The cluster id of the backup that "latest" chose. Empty if it is unknown.
    cluster_id: str
    #: The key of the backup that is marked as shrunk.
    marked: str
    #: The key of the last backup before the loss.
    fuller: str
    #: How the two differ, for people.
    description: str

    def refusal(self, advice: Advice) -> BackupUnexpectedError:
        """The error of a restore that no person confirms."""
        hint = (
            "nothing was restored; if the newest backup is the right one, name its key; "
            f"for the one with more data, {advice.restore_key(self.fuller)}"
        )
        return BackupUnexpectedError("choose the newest backup", self.description, hint=hint)


def find_replacement(
    store: Readable,
    chosen: StoredBackup,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    receipt: Receipt | None = None,
) -> Replacement | None:
    """The replacement among one target's `backups`, which are newest first. Reads nothing without a mark.

    `receipt` is that of the `chosen` backup, which may be in another target. There is no replacement once a
    restore has brought the data back.
    """
    losses = list(_losses(chosen, backups))
    if not losses:
        return None
    found: Replacement | None = None
    fullest: Receipt | None = None
    for marked, earlier in losses:
        try:
            receipt = receipt or read_receipt(store, chosen.key)
            before = _first_receipt(store, earlier, trusted)
            if before is None or before.cluster.id == receipt.cluster.id:
                continue
            after = _first_receipt(store, [marked], ()) or receipt
        except (StorageError, VerificationError) as error:
            why = f"{marked.key} has shrunk, and may be from a new, empty cluster: {error.why}"
            return found or Replacement("", marked.key, earlier[0].key, why)
        # After several new clusters, an older loss counts only if the fuller backup so far has it, too.
        if before.cluster.id == after.cluster.id or _is_back(before, after, fullest or receipt):
            continue
        fullest, lost = before, _count_lost(before, receipt)
        lacking = count_in_words(lost, "record") if lost else "data"
        why = f"{chosen.key} is from a new cluster, and lacks {lacking} that {before.key} holds"
        found = Replacement(receipt.cluster.id, marked.key, before.key, why)
    return found


def _losses(
    chosen: StoredBackup, backups: Sequence[StoredBackup]
) -> Iterator[tuple[StoredBackup, list[StoredBackup]]]:
    """Each shrunk backup up to the chosen one, with the good backups before it. All are newest first."""
    for position, backup in enumerate(backups):
        if not backup.shrunk or backup.taken > chosen.taken:
            continue
        if earlier := list(good_backups(backups[position + 1 :])):
            yield backup, earlier


def _first_receipt(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> Receipt | None:
    """The first receipt that is whole and trusted. Raises StorageError."""
    for backup in backups:
        with suppress(ObjectNotFoundError, VerificationError):
            receipt = read_receipt(store, backup.key)
            if trusted:
                signer_of(store, receipt, trusted)
            return receipt
    return None


def _is_back(before: Receipt, shrunk: Receipt, later: Receipt) -> bool:
    """Whether the inventories show the loss, and show that a later backup has the data again."""
    return later.inventory.complete and _count_lost(before, shrunk) > 0 and not _count_lost(before, later)


def _count_lost(before: Receipt, after: Receipt) -> int:
    return sum(area.lost for area in lost_areas(before.inventory, after.inventory, DEFAULT_DROP_PERCENT))
