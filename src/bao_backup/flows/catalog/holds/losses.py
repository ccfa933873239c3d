"""Lets the mark of a shrunk backup hold retention back in a second target, too.

Later backups lack the same data, but have no mark. Without the marked one, they would push out the copies
that still hold the data.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bao_backup.core.catalog.attestation import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.evidence import ShrunkBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import named_statements, plain_key
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.catalog.attestations import attest, read_statement
from bao_backup.flows.catalog.read import read_receipt
from bao_backup.ports import Store


def with_shrunk(
    wanted: Sequence[StoredBackup], backups: Sequence[StoredBackup], copies: Sequence[StoredBackup]
) -> list[StoredBackup]:
    """The wanted backups, and the shrunk ones between the oldest copy and them. All are newest first."""
    if not wanted or not copies:
        return list(wanted)
    keys = {backup.key for backup in wanted}
    oldest, newest = copies[-1].taken, wanted[0].taken
    return [each for each in backups if each.key in keys or (each.shrunk and oldest < each.taken < newest)]


def pass_on_marks(
    source: Store, second: Store, prefix: str, backups: Sequence[StoredBackup]
) -> Iterator[str]:
    """Mark the next copy in place of a shrunk backup that has none, as a damaged one. Yields warnings.

    Raises StorageError if the LIST fails.
    """
    shrunk = [backup for backup in backups if backup.shrunk]
    copies = catalogue(second.list(prefix), prefix) if shrunk else ()
    for backup in shrunk:
        newer = [copy for copy in copies if copy.taken > backup.taken and copy.good]
        older = any(copy.taken < backup.taken for copy in copies)
        copied = any(plain_key(copy.key) == plain_key(backup.key) for copy in copies)
        if copied or not newer or not older or _is_settled(newer[-1]):
            continue
        heir = newer[-1].key
        why = f"{backup.key} has shrunk, and has no copy in {second.location}"
        try:
            *_, name = named_statements(backup.attestations, {AttestationKind.SHRUNK})
            mark = read_statement(source, name, ShrunkBackup).predicate
            attest(second, AttestationKind.SHRUNK, heir, read_receipt(second, heir).sha256, mark)
        except (StorageError, VerificationError) as error:
            yield f"{why}; retention may delete the copies that still hold the data, so pin them: {error.why}"
        else:
            yield f"{why}: old copies stay until `bao-backup accept {heir.rpartition('/')[2]}` runs there"


def _is_settled(copy: StoredBackup) -> bool:
    """Whether it has the mark, or somebody accepted it there."""
    return copy.shrunk or bool(named_statements(copy.attestations, {AttestationKind.ACCEPTED}))
