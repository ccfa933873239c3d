"""Selects backups for `discard` by their time, their class, and what their receipts say."""

from collections.abc import Sequence
from datetime import datetime

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.values import Value
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.catalog.latest import find_newest
from bao_backup.flows.catalog.unmanaged import read_cluster_id
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable, map_concurrently, read_receipt
from bao_backup.flows.storage.real_times import with_real_times


class DiscardFilter(Value, frozen=True, kw_only=True):
    """The conditions that a backup must all meet."""

    selection: Selection = Selection()
    #: It belongs to one of these clusters.
    cluster_ids: tuple[str, ...] = ()
    #: It was moved here from another path prefix.
    moved: bool = False
    #: It belongs to the document's cluster, and no trusted key signed it.
    untrusted: bool = False

    @property
    def has_period(self) -> bool:
        """Whether the filter limits the time."""
        return bool(self.selection.since or self.selection.until)


def select_by_filter(
    store: Readable,
    backups: Sequence[StoredBackup],
    wanted: DiscardFilter,
    trusted: Sequence[PublicKey],
    context: RunContext,
    own_id: str = "",
) -> list[StoredBackup]:
    """Return the backups that match.

    `own_id` is the ID of the document's cluster, by default that of the newest backup. Raises a transient
    StorageError, and ConfigurationError if untrusted backups are wanted and the newest one is among them.
    """
    if wanted.untrusted:
        _require_newest_trusted(store, backups, trusted, context.clock.now())
    own_cluster_ids = {"", own_id or read_cluster_id(store, backups)}

    def receipt_matches(key: str) -> bool:
        receipt = read_receipt(store, key)
        if wanted.cluster_ids and receipt.cluster.id not in wanted.cluster_ids:
            return False
        if wanted.moved and not receipt.moved:
            return False
        if not wanted.untrusted:
            return True
        try:
            verify_receipt_signature(store, receipt, trusted)
        except UntrustedBackupError:
            # A cluster that shares the folder has its own keys.
            return bool(trusted) and receipt.cluster.id in own_cluster_ids
        return False

    def matches(key: str) -> bool:
        context.cancellation.raise_if_cancelled()
        try:
            return wanted == DiscardFilter(selection=wanted.selection) or receipt_matches(key)
        except ObjectNotFoundError:
            return False
        except (StorageError, VerificationError) as error:
            if error.transient:
                raise
            context.reporter.report(f"warning: skipped {key}: {error.why}")
            return False

    candidates = wanted.selection.apply(with_real_times(store, backups, wanted.selection))
    results = map_concurrently(matches, [backup.key for backup in candidates])
    return [backup for backup in candidates if results.get(backup.key)]


def _require_newest_trusted(
    store: Readable, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> None:
    """Raise unless the newest backup counts. With a wrong or outdated key, current backups look untrusted."""
    _, rejections = find_newest(store, backups, trusted, now)
    if rejections:
        raise ConfigurationError(
            f"select untrusted backups in {store.location}",
            f"the newest backup {rejections[0]}",
            hint="check that the trusted keys are current; if they are, make and copy a new backup first",
        )
