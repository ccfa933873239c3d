"""Tells when "latest" would choose between two histories of a cluster, and names the newest of each."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.evidence import ForkedBackup
from bao_backup.core.catalog.names import named_statements
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.restore import BackupUnexpectedError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.catalog.advice import Advice
from bao_backup.flows.catalog.attestations import read_statement
from bao_backup.flows.catalog.holds.read import describe_fork
from bao_backup.flows.catalog.read import Readable, read_receipt

#: So many receipts are read to find the newest backup of each side.
_MAX_RECEIPTS = 50


class Fork(NamedTuple):
    """A fork that nobody has accepted, at or before the backup that "latest" chose."""

    #: The key of that backup.
    chosen: str
    #: Both sides, for people.
    description: str
    #: The newest key of each side that could be told, by the side's name.
    sides: dict[str, str]

    @property
    def warning(self) -> str:
        """For a reader of "latest"."""
        return f"{self.chosen} may be from either side of a fork: {self.description}"

    def refusal(self, advice: Advice) -> BackupUnexpectedError:
        """The error of a restore that no person confirms."""
        sides = self.sides or {"the newest backup": self.chosen}
        ways = "; ".join(f"for {side}, {advice.restore_key(key)}" for side, key in sides.items())
        why = f"the cluster's history has forked, and you must choose a side: {self.description}"
        return BackupUnexpectedError("choose the newest backup", why, hint=f"nothing was restored; {ways}")


def find_fork(store: Readable, chosen: StoredBackup, backups: Sequence[StoredBackup]) -> Fork | None:
    """The fork among one target's `backups`, which are newest first. Reads nothing if there is none."""
    earlier = [backup for backup in backups if backup.taken <= chosen.taken]
    forked = next((backup for backup in earlier if backup.forked), None)
    if forked is None:
        return None
    return Fork(chosen.key, describe_fork(store, [forked]), _sides(store, forked, earlier))


def _sides(store: Readable, forked: StoredBackup, backups: Sequence[StoredBackup]) -> dict[str, str]:
    """Both servers may have gone on. The index tells their backups apart, until the second one catches up."""
    *_, name = named_statements(forked.attestations, {AttestationKind.FORKED})
    try:
        index = read_statement(store, name, ForkedBackup).predicate.before.index
    except (StorageError, VerificationError):
        return {}
    sides: dict[str, str] = {}
    for backup in islice(good_backups(backups), _MAX_RECEIPTS):
        with suppress(StorageError, VerificationError):
            is_behind = read_receipt(store, backup.key).snapshot.index < index
            if not is_behind or backup.taken >= forked.taken:
                sides.setdefault(f"the side with the {'lower' if is_behind else 'higher'} index", backup.key)
        if len(sides) > 1:
            break
    return sides
