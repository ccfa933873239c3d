"""Marks a backup that holds far less than those before it, until somebody accepts that.

Somebody may have deleted a mount, or a server may have lost its data. Such a backup is good, but retention
must not drop the older ones, which still hold what is missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from shlex import join

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.catalog.attestation import AttestationKind, PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.doubts import doubt_about
from bao_backup.core.catalog.evidence import ShrunkBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.storage import ObjectExistsError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.snapshot.inventory_change import (
    AreaChange,
    Peak,
    follow_peaks,
    lost_areas,
    lost_since,
    outermost,
)
from bao_backup.flows.catalog.attestations import attest
from bao_backup.flows.catalog.read import read_receipt
from bao_backup.flows.catalog.signatures import signer_of
from bao_backup.ports import Store

#: The maximum number of older backups that are tried to find a good one of the same cluster.
_TRIED = 5
#: And if these are all of another cluster: two may share the folder, and one be backed up more often.
_TRIED_OF_OTHERS = 50


class InventoryWatch:
    """Compares the new backup of a run with those before it."""

    def __init__(
        self,
        store: Store,
        prefix: str,
        percent: int,
        *,
        trusted: Sequence[PublicKey] = (),
        signing_key: SigningKey | None = None,
    ) -> None:
        self._store = store
        self._prefix = prefix
        self._percent = percent
        self._trusted = trusted
        self._signing_key = signing_key
        #: What the new backup lost.
        self.lost: tuple[AreaChange, ...] = ()
        #: The key of the last backup that held it.
        self.previous = ""
        #: Why it was not compared. Empty: it was.
        self.fault = ""
        #: The cluster's backups at the comparison. None: they could not be listed.
        self.backups: tuple[StoredBackup, ...] | None = None

    def describe_loss(self, settings: RunSettings) -> tuple[str, ...]:
        """Each loss in words, and how to find the paths of its mounts."""
        if not self.lost:
            return ()
        where = [
            "--target",
            format_target_url(settings.target),
            "--cluster",
            f"{settings.namespace}/{settings.name}",
        ]
        command = (
            f"bao-backup secrets list {join(where)} {self.previous.rpartition('/')[2]} --raw --unseal-keys -"
        )
        return (*(area.loss_in_words for area in self.lost), f"the paths of these mounts: {command}")

    def compare(self, receipt: Receipt) -> Receipt:
        """Mark the backup if it holds far less. Returns the receipt, which notes that it was compared.

        Call this before the receipt is written: a run that is killed in between leaves no backup that counts
        without its mark. A fault does not raise. Then the next run compares with an older backup, too.
        """
        self.lost, self.fault, self.backups = (), "", None
        peaks: tuple[Peak, ...] = ()
        try:
            self.backups = catalogue(self._store.list(self._prefix), self._prefix)
            self.lost, peaks, self.previous = mark_if_shrunk(
                self._store,
                receipt,
                self.backups,
                self._percent,
                trusted=self._trusted,
                signing_key=self._signing_key,
            )
        except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
            known = error if isinstance(error, BaoBackupError) else InternalError.unforeseen("compare", error)
            self.fault = f"not compared with the backup before: {known.why}"
        return replace(receipt, compared=not self.fault, peaks=peaks)


def mark_if_shrunk(
    store: Store,
    receipt: Receipt,
    backups: Iterable[StoredBackup],
    percent: int,
    *,
    trusted: Sequence[PublicKey] = (),
    signing_key: SigningKey | None = None,
) -> tuple[tuple[AreaChange, ...], tuple[Peak, ...], str]:
    """Mark a new backup if a mount lost more than `percent` of its entries, at once or since its peak.

    Returns what was lost, the peaks for the receipt, and the key of the last backup before the loss.
    `backups` are the cluster's, newest first. Raises StorageError.
    """
    now, inventory = receipt.finished, receipt.inventory
    peaks: tuple[Peak, ...] = ()
    if now is None:
        return (), (), ""
    for before in _backups_before(store, receipt, backups, trusted):
        peaks = follow_peaks(before.peaks, before.inventory, before.key, inventory, now)
        at_once = lost_areas(before.inventory, inventory, percent)
        lost = outermost((*at_once, *lost_since(peaks, inventory, percent)))
        if lost:
            previous = before.key if at_once else next(p.key for p in peaks if p.name == lost[0].name)
            shrunk = ShrunkBackup(time=now, previous=previous, areas=lost, tool=f"bao-backup {__version__}")
            with suppress(ObjectExistsError):  # another start of the same run marked it
                attest(store, AttestationKind.SHRUNK, receipt.key, receipt.sha256, shrunk, signing_key)
            # The mark stands for this loss from now on, and so does its acceptance.
            marked = tuple(f"{area.name}/" for area in lost)
            return lost, tuple(peak for peak in peaks if not _overlaps(f"{peak.name}/", marked)), previous
        if before.compared:
            break
    return (), peaks, ""


def _overlaps(name: str, others: Iterable[str]) -> bool:
    return any(name.startswith(other) or other.startswith(name) for other in others)


def _backups_before(
    store: Store, receipt: Receipt, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey]
) -> Iterator[Receipt]:
    """The receipts of older backups that count, newest first.

    Without any of this cluster, the newest one of another: the servers behind the address lost their data,
    and were initialised anew.
    """
    older = [backup for backup in good_backups(backups) if backup.key != receipt.key]
    own, other = False, None
    for number, backup in enumerate(older[:_TRIED_OF_OTHERS]):
        if number >= _TRIED and (own or other is None):
            break
        try:
            found = read_receipt(store, backup.key)
            if trusted:
                signer_of(store, found, trusted)
        except (ObjectNotFoundError, VerificationError):
            continue
        if doubt_about(backup, found, cluster_id=receipt.cluster.id, count_adopted=True) is None:
            own = True
            yield found
        elif other is None and doubt_about(backup, found, count_adopted=True) is None:
            other = found
    if other is not None and not own:
        yield other
