"""The clusters of the embedded manager, for its board of findings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing

from bao_backup.adapters.local.clusters import ClusterRow, Clusters
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.documents import ClusterEntry
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.finding import Finding
from bao_backup.managers.health import KnownCluster


class LocalClusters:
    """The `ClusterSource` of the embedded manager. Each call has its own connection, for any thread."""

    complete = True

    def __init__(self, runtime: LocalRuntime) -> None:
        self._documents = runtime.documents
        self._file = runtime.database.file

    def versions(self) -> Mapping[str, object]:
        """As `ClusterSource.versions`."""
        entries = self._documents.entries
        with closing(Database(self._file, Access.READ)) as database:
            versions = Clusters(database).versions()
        return {uid: (versions.get(uid), entry) for uid, entry in entries.items()}

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """As `ClusterSource.read`."""
        entries = self._documents.entries
        with closing(Database(self._file, Access.READ)) as database:
            for uid in uids:
                if entry := entries.get(uid):
                    yield uid, _known(entry, Clusters(database).get(uid))

    def findings(self) -> tuple[Finding, ...]:
        """None: the manager reports the problems of its files and its state when it meets them."""
        return ()


def _known(entry: ClusterEntry, row: ClusterRow | None) -> KnownCluster:
    """The cluster. It has no row while the state cannot be written."""
    generation, status = (row.generation, row.status) if row else (0, BackupStatus())
    return KnownCluster(
        entry.namespace, entry.name, generation, status, entry.problems, lambda: entry.document
    )
