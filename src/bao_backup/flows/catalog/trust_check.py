"""Checks the signatures during a search for a backup, such as "latest", and judges the untrusted ones."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import dropwhile, islice

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.catalog.untrusted import (
    UntrustedBackup,
    describe_untrusted,
    no_trusted_backup_error,
    require_current_keys,
)
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.storage.read import CONCURRENCY, Readable, map_concurrently, read_receipt

#: How many backups are checked at most before the search asks for them.
_MAX_READ_AHEAD = 8 * CONCURRENCY


class TrustCheck:
    """Reads the receipts for one search, in one target or several, and remembers the untrusted backups.

    Without `trusted` keys, every receipt is trusted.
    """

    def __init__(self, trusted: Sequence[PublicKey]) -> None:
        self._trusted = trusted
        #: By the identity of the store, since two targets may have the same location, and by key.
        self._untrusted: dict[tuple[int, str], UntrustedBackup] = {}
        #: The untrusted backups that the search asked for, in that order, by plain key.
        self.skipped: dict[str, UntrustedBackup] = {}

    def read_trusted_receipt(
        self,
        store: Readable,
        backup: StoredBackup,
        backups: Iterable[StoredBackup],
        *,
        verify_moved: bool = True,
    ) -> Receipt:
        """Read a backup's receipt, and verify its signature. Raises like `verify_receipt_signature`.

        `backups` are those of `store`, in the order of the search. Outdated keys reject hundreds in a row. So
        the more backups were skipped, the more of the following ones are checked concurrently. Without
        `verify_moved`, the receipt of a moved backup is returned unverified.
        """
        entry = (id(store), backup.key)
        known = self._untrusted.get(entry)
        receipt = known.receipt if known else read_receipt(store, backup.key)
        if receipt.moved and not verify_moved:
            return receipt
        if known is None:
            if self._is_trusted(store, backup, receipt):
                return receipt
            following = islice(dropwhile(lambda other: other.key != backup.key, backups), 1, None)
            count = min(len(self.skipped), _MAX_READ_AHEAD)
            self._read_ahead(store, islice(good_backups(following), count))
        untrusted = self._untrusted[entry]
        self.skipped.setdefault(plain_key(backup.key), untrusted)
        raise untrusted.error.detached()

    def confirm(
        self, chosen: StoredBackup, receipt: Receipt, warn: Callable[[str], None], latest_at: datetime | None
    ) -> None:
        """End a search that found `chosen`, with one warning if it skipped untrusted backups.

        `latest_at` is the current time if the user asked for "latest", and None for "oldest" or "random".
        Raises like `require_current_keys`.
        """
        self.skipped.pop(plain_key(chosen.key), None)  # its copy in another target is trusted
        skipped = list(self.skipped.values())
        if not skipped:
            return
        if latest_at is not None:
            require_current_keys(chosen, receipt, skipped, latest_at)
        warn(describe_untrusted(chosen, skipped))

    def raise_if_skipped(self, location_hint: str = "") -> None:
        """End a search that found nothing. Raises UntrustedBackupError if it skipped untrusted backups."""
        if self.skipped:
            raise no_trusted_backup_error(list(self.skipped.values()), location_hint)

    def _is_trusted(self, store: Readable, backup: StoredBackup, receipt: Receipt) -> bool:
        """Verify the signature, and remember the backup if it is untrusted. Raises StorageError."""
        if not self._trusted:
            return True
        try:
            verify_receipt_signature(store, receipt, self._trusted)
        except UntrustedBackupError as error:
            self._untrusted[id(store), backup.key] = UntrustedBackup(backup, receipt, error.detached())
            return False
        return True

    def _read_ahead(self, store: Readable, backups: Iterable[StoredBackup]) -> None:
        by_key = {backup.key: backup for backup in backups}

        def check(key: str) -> None:
            # If the search gets as far as this backup, it reads it again, and handles the error.
            with suppress(StorageError, VerificationError):
                self._is_trusted(store, by_key[key], read_receipt(store, key))

        map_concurrently(check, list(by_key))
