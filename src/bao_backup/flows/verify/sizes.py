"""Compares the sizes of stored backups with their receipts. It reads no snapshot."""

from collections.abc import Iterable

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import ReceiptVersionError, VerificationError
from bao_backup.flows.storage.read import Readable, read_receipt


def find_wrong_sizes(store: Readable, backups: Iterable[StoredBackup]) -> list[str]:
    """Return a message for each backup whose receipt is invalid or has another size. Raises StorageError."""
    problems = []
    for backup in backups:
        try:
            size = read_receipt(store, backup.key).size
        except ObjectNotFoundError, ObjectArchivedError, ReceiptVersionError:
            continue  # deleted by retention since the listing, or impossible to check
        except VerificationError as error:
            problems.append(f"{backup.key} is not usable: {error.why}")
        else:
            if size != backup.size:
                problems.append(f"{backup.key} has {backup.size} bytes, but its receipt says {size}")
    return problems
