"""Predicts whether the first backup after a restore will have fewer records than the one before it.

Also records the restore in the store, so that the next backup run can name it as the cause of that loss.
"""

from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from bao_backup import __version__
from bao_backup.core.attestations.predicates import UndoneBackup
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import display_id, parse_attestation_keys
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.storage import ObjectExistsError
from bao_backup.core.formatting import format_count
from bao_backup.core.restore.compatibility import is_from_other_servers
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.snapshot.inventory_diff import (
    AreaChange,
    losses_since_peaks,
    lost_areas,
    outermost_changes,
)
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.storage.read import read_receipt
from bao_backup.ports import Store


class NewestBackup(NamedTuple):
    """The backup that the cluster's next one will be compared with."""

    backup: StoredBackup
    receipt: Receipt

    def areas_lost_by(self, proposal: Proposal, drop_percent: int) -> tuple[AreaChange, ...]:
        """Return the inventory areas, such as mounts, that lose too many records in the proposed restore.

        The restored data is compared with this backup, and with the earlier peaks in its receipt.
        `drop_percent` is the percentage of its records that an area may lose without being returned.
        """
        restored = proposal.contents.inventory
        since_newest = lost_areas(self.receipt.inventory, restored, drop_percent)
        since_peaks = losses_since_peaks(self.receipt.peaks, restored, drop_percent)
        return outermost_changes((*since_newest, *since_peaks))


def find_newest_backup(store: Store, prefix: str) -> NewestBackup | None:
    """Return the cluster's newest good backup, or None. Raises StorageError and VerificationError."""
    newest = next(good_backups(build_catalog(store.list(prefix), prefix)), None)
    return NewestBackup(newest, read_receipt(store, newest.key)) if newest else None


def inventory_drop_warning(newest: NewestBackup, proposal: Proposal, drop_percent: int) -> str:
    """Return a warning if the first backup after the restore will cause the finding InventoryDropped.

    That happens if an area of the inventory loses more than `drop_percent` percent of its records. Returns ""
    otherwise.
    """
    areas = newest.areas_lost_by(proposal, drop_percent)
    if not areas:
        return ""
    name = display_id(newest.backup.key)
    lost = format_count(sum(area.lost for area in areas), "record")
    from_other_servers = is_from_other_servers(newest.receipt.snapshot.servers, proposal.members)
    condition = ", if that is taken from these servers" if from_other_servers else ""
    return (
        f"the restored data lacks {lost} that the newest backup {name} holds, "
        f"so expect the finding InventoryDropped with the cluster's next backup{condition}; "
        "retention then keeps all older backups until you accept the loss"
    )


def record_restore(
    store: Store, newest: NewestBackup, proposal: Proposal, now: datetime, signing_key: SigningKey | None
) -> None:
    """Record what the restore removed, in an attestation of the newest backup. Raises StorageError."""
    areas = newest.areas_lost_by(proposal, 0)  # the next backup's run applies its own threshold
    # Undoing an earlier restore removes nothing, but must still supersede that restore's attestation.
    if not areas and not parse_attestation_keys(newest.backup.attestations, {AttestationKind.UNDONE}):
        return
    undone = UndoneBackup(
        time=now,
        restored=proposal.stored.key.rpartition("/")[2],
        areas=areas,
        servers=proposal.members or (),
        tool=f"bao-backup {__version__}",
    )
    with suppress(ObjectExistsError):  # another start of the same run
        attest(store, AttestationKind.UNDONE, newest.backup.key, newest.receipt.sha256, undone, signing_key)
