"""Warns if "latest" selects a backup with less data than an earlier cluster had.

This needs no `shrunk` mark: a small cluster loses too little to get one, and `accept` removes it.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from itertools import islice
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.earlier_clusters import find_fuller_earlier_clusters
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import folder_of, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.catalog.unsigned import is_signed
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.storage.read import Readable, find_concurrently
from bao_backup.flows.transfer.fail_fast import with_own_timeout
from bao_backup.host.blocking import call_with_timeout

#: How many of a target's newest backups are searched.
MAX_BACKUPS = 200
#: Seconds of stalls and failures after which the search gives up on a target.
SEARCH_TIMEOUT = 10.0


class SearchedTarget(NamedTuple):
    """A target to search for an earlier cluster's backups."""

    store: Readable
    #: The newest first. None if the folder has not been listed yet.
    backups: Sequence[StoredBackup] | None = None


def describe_earlier_clusters(
    targets: Sequence[SearchedTarget],
    selected: Receipt,
    trusted: Sequence[PublicKey],
    hints: LookupHints,
    context: RunContext,
) -> tuple[str, ...]:
    """Return a warning for each earlier cluster whose newest backup has more data than `selected`.

    `targets` are the cluster's, in order of preference. A target that fails only adds a warning. Raises the
    cancellation's error.
    """
    locations = " and ".join(target.store.location for target in targets)
    waiting_for = f"{locations} to send receipts, to check for an earlier cluster's backups"
    receipts: dict[str, Receipt] = {}
    with report_long_wait(context.reporter, lambda: waiting_for):
        searches = [_Search(target, folder_of(selected.key), trusted, context) for target in targets]
        # No target is skipped on its own: a later backup in any of them shows that a neighbour is alive.
        if not all(search.starts_with_cluster(selected.cluster.id) for search in searches):
            for search in searches:
                receipts |= search.read_receipts(known=receipts)
    warnings = (
        f"{receipt.key} is from an earlier cluster, and holds more data than the selected backup; "
        f"if this server replaces that cluster, {hints.restore_key(receipt.key)}"
        for receipt in find_fuller_earlier_clusters(selected, reversed(receipts.values()))
    )
    return (*warnings, *(search.failure for search in searches if search.failure))


class _Search:
    """Reads the receipts of one target's newest backups, with a timeout of its own."""

    def __init__(
        self, target: SearchedTarget, prefix: str, trusted: Sequence[PublicKey], context: RunContext
    ) -> None:
        self._store = with_own_timeout(target.store, SEARCH_TIMEOUT)
        self._trusted = trusted
        self._cancellation = context.cancellation
        #: The warning about a request that failed.
        self.failure: str | None = None
        backups = self._list(prefix) if target.backups is None else target.backups
        newest = islice(good_backups(backups), MAX_BACKUPS)
        self._keys = [backup.key for backup in newest if not trusted or is_signed(backup)]

    def starts_with_cluster(self, cluster_id: str) -> bool:
        """Whether the oldest backup is known to be from this cluster, or there is no backup."""
        if not self._keys:
            return True
        try:
            # If this receipt hangs, the other half of the time is left for the newer ones.
            oldest = call_with_timeout(SEARCH_TIMEOUT / 2, lambda: self._read_receipt(self._keys[-1]))
        except TimeoutError:
            return False
        return oldest is not None and oldest.cluster.id == cluster_id

    def read_receipts(self, known: Container[str]) -> dict[str, Receipt]:
        """Return the readable receipts by plain key, newest first, except those whose key is `known`."""
        keys = [key for key in self._keys if plain_key(key) not in known]
        return {plain_key(key): found for key, found in find_concurrently(self._read_receipt, keys).items()}

    def _list(self, prefix: str) -> Sequence[StoredBackup]:
        try:
            return build_catalog(self._store.list(prefix), prefix)
        except BaoBackupError as error:
            self._record_failure(error)
            return ()

    def _read_receipt(self, key: str) -> Receipt | None:
        """Return the backup's trusted receipt. None if it has none, or if the store fails."""
        self._cancellation.raise_if_cancelled()
        try:
            return read_trusted_receipt(self._store, key, self._trusted)
        except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return None
        except BaoBackupError as error:
            self._record_failure(error)
            return None

    def _record_failure(self, error: BaoBackupError) -> None:
        self.failure = f"cannot check {self._store.location} for an earlier cluster's backups: {error.why}"
