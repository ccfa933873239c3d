"""Marks a run's new backup if it has shrunk or forked, until somebody accepts that.

Somebody may have deleted a mount, or a restored copy of the cluster may write to its target. Such a backup is
good, but retention must not drop the others, which still hold what it lacks.
"""

from __future__ import annotations

from collections.abc import Sequence
from shlex import join

from msgspec.structs import replace

from bao_backup.core.catalog.attestation import PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.continuity import Mark, break_of, describe_restore, is_explained
from bao_backup.core.catalog.evidence import PastRestore, ShrunkBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import short_name
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.run.outcome import SHRUNK
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.snapshot.inventory_change import AreaChange
from bao_backup.flows.catalog.continuity import Comparison, compare_with_predecessors, write_mark
from bao_backup.flows.catalog.holds.accepted import known_breaks
from bao_backup.ports import Store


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
        #: The restore that probably caused the loss.
        self.restore: PastRestore | None = None
        #: Why it was not compared. Empty: it was.
        self.fault = ""
        #: The cluster's backups at the comparison. None: they could not be listed.
        self.backups: tuple[StoredBackup, ...] | None = None

    def describe_loss(self, settings: RunSettings, key: str, credentials: str) -> tuple[str, ...]:
        """Each loss of the new backup `key`, and the commands that show and accept it."""
        if not self.lost:
            return ()
        where = [
            "--target",
            format_target_url(settings.target),
            "--cluster",
            f"{settings.namespace}/{settings.name}",
            *(["--credentials", credentials] if credentials else []),
        ]
        command = f"bao-backup secrets list {join(where)} {short_name(self.previous)} --raw --unseal-keys -"
        losses = (area.loss_in_words for area in self.lost)
        accept = f"bao-backup accept {short_name(key)}"
        hold = f"retention keeps all older backups until you accept this loss with {accept}"
        if self.restore is not None:
            # The cause comes first: a result keeps only a few warnings.
            lines = (f"{describe_restore(self.restore)}; {hold}", *losses)
        else:
            lines = (*losses, f"to list the paths of these mounts, run: {command}", hold)
        return tuple(SHRUNK + line for line in lines)

    def compare(self, receipt: Receipt) -> Receipt:
        """Mark the backup if it has shrunk or forked. Returns the receipt, which notes that it was compared.

        Call this before the receipt is written: a run that is killed in between leaves no backup that counts
        without its mark. A fault does not raise. Then the next run compares with an older backup, too.
        """
        self.lost, self.fault, self.backups = (), "", None
        found = Comparison()
        try:
            self.backups = catalogue(self._store.list(self._prefix), self._prefix)
            found = compare_with_predecessors(
                self._store, receipt, self.backups, self._percent, self._trusted
            )
            for mark in self._new_marks(receipt.key, found.marks, self.backups):
                write_mark(self._store, receipt.key, receipt.sha256, mark, self._signing_key)
                if isinstance(mark, ShrunkBackup):
                    self.lost, self.previous, self.restore = mark.areas, mark.previous, mark.restore
        except Exception as error:  # noqa: BLE001 - a defect here must not fail the backup
            known = error if isinstance(error, BaoBackupError) else InternalError.unforeseen("compare", error)
            self.fault = f"cannot compare with the previous backup: {known.why}"
        return replace(receipt, compared=not self.fault, peaks=found.peaks)

    def _new_marks(self, key: str, marks: Sequence[Mark], backups: Sequence[StoredBackup]) -> list[Mark]:
        """The marks without those of events that another backup is marked for, or that were accepted."""
        if not marks:
            return []
        others = (backup for backup in backups if backup.key != key)
        known = known_breaks(self._store, self._prefix, others, self._trusted)
        return [mark for mark in marks if not is_explained(break_of(key, mark), known, self._percent)]
