"""Detects that "latest" selects a backup with less data than an earlier cluster had.

This needs no `shrunk` mark: a small cluster loses too little to get one, and `accept` removes it.
"""

from collections.abc import Container, Iterable, Sequence
from typing import Literal, NamedTuple

from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.earlier_clusters import RECENT, find_fuller_earlier_clusters, is_recent_loss
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import folder_of, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.catalog.unsigned import is_signed
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.retention.continuity import ContinuityBreak, is_same_event
from bao_backup.core.snapshot.inventory_diff import count_engine_entries
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.catalog.latest_checks import ClusterReplacement
from bao_backup.flows.retention.holds import read_acceptances
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.storage.read import Readable, find_concurrently
from bao_backup.flows.transfer.fail_fast import with_own_timeout
from bao_backup.host.blocking import call_with_timeout

#: How many of a target's newest backups are searched, however old they are. All recent ones are searched.
MIN_BACKUPS = 200
#: Seconds of stalls and failures after which the search gives up on a target.
SEARCH_TIMEOUT = 10.0


class SearchedTarget(NamedTuple):
    """A target to search for an earlier cluster's backups."""

    store: Readable
    #: The newest first. None if the folder has not been listed yet.
    backups: Sequence[StoredBackup] | None = None


class EarlierClusters(NamedTuple):
    """The result of the search for earlier clusters."""

    #: One for each earlier cluster with more data, and one for each gap in the search of a target.
    warnings: tuple[str, ...]
    #: The loss that stops an unattended restore, if there is one.
    replacement: ClusterReplacement | None


def search_earlier_clusters(
    targets: Sequence[SearchedTarget],
    selected: Receipt,
    trusted: Sequence[PublicKey],
    hints: LookupHints,
    context: RunContext,
) -> EarlierClusters:
    """Find each earlier cluster whose newest backup has more data than `selected`.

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
        fuller = find_fuller_earlier_clusters(selected, reversed(receipts.values()))
        losses = (earlier for earlier in fuller if is_recent_loss(earlier, selected, context.clock.now()))
        replacement = _first_unaccepted(losses, selected, searches)
    warnings = (
        f"{receipt.key} is from an earlier cluster, and holds more data than the selected backup; "
        f"if this server replaces that cluster, {hints.restore_key(receipt.key)}"
        for receipt in fuller
    )
    gaps = (warning for search in searches for warning in search.gaps.values())
    return EarlierClusters((*warnings, *gaps), replacement)


def _first_unaccepted(
    losses: Iterable[Receipt], selected: Receipt, searches: Sequence[_Search]
) -> ClusterReplacement | None:
    """Return the first of the earlier clusters' last backups whose loss nobody has accepted in any target."""
    for earlier in losses:
        loss = ContinuityBreak(AttestationKind.SHRUNK, selected.key, earlier.key)
        if not any(search.is_accepted(loss) for search in searches):
            why = (
                f"{selected.key} is from a new cluster, whose secrets engines hold only "
                f"{count_engine_entries(selected.inventory)} of the "
                f"{count_engine_entries(earlier.inventory)} records in {earlier.key}"
            )
            return ClusterReplacement(selected.key, selected.cluster.id, selected.key, earlier.key, why)
    return None


class _Search:
    """Reads the receipts of one target's newest backups, with a timeout of its own."""

    def __init__(
        self, target: SearchedTarget, prefix: str, trusted: Sequence[PublicKey], context: RunContext
    ) -> None:
        self._store = with_own_timeout(target.store, SEARCH_TIMEOUT)
        self._prefix = prefix
        self._trusted = trusted
        self._cancellation = context.cancellation
        #: Why the search is incomplete: one warning for failed requests, and one for untrusted backups.
        self.gaps: dict[Literal["failed", "untrusted"], str] = {}
        backups = self._list() if target.backups is None else target.backups
        good = list(good_backups(backups))
        since = context.clock.now() - RECENT
        newest = good[: max(MIN_BACKUPS, sum(backup.taken >= since for backup in good))]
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

    def is_accepted(self, loss: ContinuityBreak) -> bool:
        """Whether a user has accepted a `shrunk` mark between the two backups. False if the store fails."""
        self._cancellation.raise_if_cancelled()
        try:
            acceptances = list(read_acceptances(self._store, self._prefix, self._trusted))
        except BaoBackupError as error:
            self._record_failure(error)
            return False
        # The successor may have filled a missed slot, which is before that of the previous backup.
        return any(
            is_same_event(loss, accepted) or plain_key(accepted.previous) == plain_key(loss.previous)
            for accepted, *_ in acceptances
        )

    def _list(self) -> Sequence[StoredBackup]:
        try:
            return build_catalog(self._store.list(self._prefix), self._prefix)
        except BaoBackupError as error:
            self._record_failure(error)
            return ()

    def _read_receipt(self, key: str) -> Receipt | None:
        """Return the backup's trusted receipt. None if it has none, or if the store fails."""
        self._cancellation.raise_if_cancelled()
        try:
            return read_trusted_receipt(self._store, key, self._trusted)
        except UntrustedBackupError:
            # The warning names no backup: anybody who can write to the store could have made it.
            self.gaps["untrusted"] = (
                f"{self._store.location} has untrusted backups, which may be from an earlier cluster with "
                "more data; if you changed the signing key, add the old public key to the trusted keys, and "
                "never take a key from the store"
            )
            return None
        except ObjectNotFoundError, ObjectArchivedError, VerificationError:
            return None
        except BaoBackupError as error:
            self._record_failure(error)
            return None

    def _record_failure(self, error: BaoBackupError) -> None:
        location = self._store.location
        self.gaps["failed"] = f"cannot check {location} for an earlier cluster's backups: {error.why}"
