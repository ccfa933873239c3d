"""Lists the targets that `serve` has not backed up to yet, beside its loop: new clusters', and moved ones."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import datetime
from itertools import count

import msgspec

from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.core.catalog.last_good import TargetListing
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import TARGET_MOVED, BackupStatus
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.storage import StorageUnreachableError
from bao_backup.core.health.first_listing import begin_listing, needs_listing, record_listings
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.notify.ledger import retry_delay
from bao_backup.core.reconcile.backup.last_backup import with_listing, with_target_move
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.flows.catalog.observe import list_newest, observe_target
from bao_backup.host.blocking import BackgroundCall
from bao_backup.ports import Clock
from bao_backup.wiring import open_run_store, parse_trusted_keys

#: How long one target may take, in seconds.
LISTING_TIMEOUT = 15.0
#: The maximum number of concurrent listings of one store.
MAX_LISTINGS = 8
_POLL_INTERVAL = 0.05


class FirstListings:
    """Lists each such cluster's targets once, and saves the outcome in its status. Failures are retried.

    Args:
        runtime: holds the documents and the statuses.
        secrets: folder with a folder for each Secret.
        clock: the source of time.
        on_error: called with the uid and each error, except those of a listing, which become a finding.
    """

    def __init__(
        self,
        runtime: LocalRuntime,
        secrets: str,
        clock: Clock,
        on_error: Callable[[str, BaoBackupError], None],
    ) -> None:
        self._runtime = runtime
        self._secrets = secrets
        self._clock = clock
        self._on_error = on_error
        self._tasks: dict[str, asyncio.Task[None]] = {}
        #: Each store has its own limit, so that one that hangs delays no other.
        self._limits: dict[bytes, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(MAX_LISTINGS))

    def start(self, uids: Iterable[str]) -> None:
        """Begin with these clusters, whose documents are new, changed or removed."""
        for uid in uids:
            if outdated := self._tasks.get(uid):
                outdated.cancel()
            self._tasks[uid] = asyncio.create_task(self._list_until_known(uid))

    async def wait(self, seconds: float) -> None:
        """Wait up to `seconds` for the listings."""
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=seconds)

    async def _list_until_known(self, uid: str) -> None:
        for attempt in count(1):
            try:
                if await self._try_listing(uid):
                    return
            except Exception as error:  # noqa: BLE001 - such as a state that cannot be written yet
                self._on_error(uid, _as_known_error(error))
            await asyncio.sleep(retry_delay(attempt))

    async def _try_listing(self, uid: str) -> bool:
        """List the cluster's targets if that is needed. Returns whether nothing is left to do."""
        clusters = self._runtime.clusters
        entry = self._runtime.documents.entries.get(uid)
        document = entry.document if entry else None
        row = clusters.get(uid)
        if document is None or document.spec.backup is None or row is None:
            return True
        generation = row.generation
        if not needs_listing(row.status, generation):
            return await self._list_if_moved(uid, document, document.spec.backup, row.status)
        clusters.save(uid, row.version, begin_listing(row.status, generation, self._clock.now()), row.lock)
        names = document.spec.backup.target_names
        results = await asyncio.gather(*(self._list_target(document, name, _observe) for name in names))
        row = clusters.get(uid)
        if row is None or not needs_listing(row.status, generation):  # a backup has succeeded meanwhile
            return True
        listings = dict(zip(names, results, strict=True))
        status = record_listings(row.status, generation, document.spec.backup, listings, self._clock.now())
        return clusters.save(uid, row.version, status, row.lock) and not needs_listing(status, generation)

    async def _list_if_moved(
        self, uid: str, document: OpenBaoCluster, spec: BackupSpec, status: BackupStatus
    ) -> bool:
        """List the primary target if it was moved, since the backups may have moved with it.

        Returns whether nothing is left to do. Raises the listing's error: the cluster just keeps waiting.
        """
        if not with_target_move(status, spec, self._clock.now()).condition(TARGET_MOVED):
            return True
        listing = await self._list_target(document, PRIMARY, _list_newest)
        if isinstance(listing, BaoBackupError):
            raise listing
        clusters = self._runtime.clusters
        row = clusters.get(uid)
        if row is None or row.status.successful_backups != status.successful_backups:
            return False
        return clusters.save(
            uid, row.version, with_listing(row.status, listing, spec, self._clock.now()), row.lock
        )

    async def _list_target[T](
        self, document: OpenBaoCluster, name: str, read: Callable[[RunSettings, datetime], T]
    ) -> T | BaoBackupError:
        """List one target with `read`, in a thread that is abandoned if it hangs."""
        results: list[T] = []
        try:
            settings = settings_from_document(document_for_target(document, name), self._secrets)
            async with self._limits[msgspec.json.encode(settings.target)], asyncio.timeout(LISTING_TIMEOUT):
                call = BackgroundCall(lambda: results.append(read(settings, self._clock.now())))
                while not call.wait(0):  # noqa: ASYNC110 - waits for a thread
                    await asyncio.sleep(_POLL_INTERVAL)
            call.raise_if_failed()
        except TimeoutError:
            why = f"no response within {LISTING_TIMEOUT:g} s"
            return StorageUnreachableError(f"list the target {name}", why)
        except Exception as error:  # noqa: BLE001 - a defect must not look like an empty target either
            return _as_known_error(error)
        return results[0]


def _observe(settings: RunSettings, now: datetime) -> ObservedTarget:
    store = open_run_store(settings)
    backups = build_catalog(store.list_tiers(settings.prefix), settings.prefix)
    return observe_target(store, backups, parse_trusted_keys(settings.trusted_keys), now)


def _list_newest(settings: RunSettings, now: datetime) -> TargetListing:
    return list_newest(open_run_store(settings), settings, parse_trusted_keys(settings.trusted_keys), now)


def _as_known_error(error: Exception) -> BaoBackupError:
    if isinstance(error, BaoBackupError):
        return error
    return InternalError.from_exception("look for earlier backups", error)
