"""Keeps the condition `SafeCurrent` of each cluster that `serve` manages."""

import asyncio
from collections.abc import Callable, Mapping

from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.core.documents.status import SAFE_CURRENT, Condition, with_condition, without_condition
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Finding
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, TimeoutCaller

#: How often the host's files are compared with the records of its safes, in seconds.
CHECK_INTERVAL = 3.0
#: Returns the findings by NAMESPACE/NAME. Raises ConfigurationError if a document cannot be read.
FindOutdatedSafes = Callable[[], Mapping[str, Finding]]


class SafeWatch:
    """Saves an outdated safe in its cluster's status, so that the finding outlasts a restart.

    Args:
        runtime: holds the documents and the statuses.
        find: compares the host's files with the records.
        on_error: called with a uid, which is empty, and each unexpected error.
    """

    def __init__(
        self, runtime: LocalRuntime, find: FindOutdatedSafes, on_error: Callable[[str, BaoBackupError], None]
    ) -> None:
        self._runtime = runtime
        self._find = find
        self._on_error = on_error
        self._disk = TimeoutCaller()
        #: The uids of the clusters that are known to lack the condition. Their statuses need not be read.
        self._current: set[str] = set()

    async def run(self) -> None:
        """Check the safes until cancelled."""
        while True:
            try:
                self._save(await asyncio.to_thread(self._disk.call, SMALL_FILE_TIMEOUT, self._find))
            except ConfigurationError, TimeoutError:
                pass  # another finding reports unreadable files, and not looking ends no condition
            except Exception as error:  # noqa: BLE001 - backups must go on
                self._on_error("", wrap_if_unexpected("check the safe", error))
            await asyncio.sleep(CHECK_INTERVAL)

    def _save(self, findings: Mapping[str, Finding]) -> None:
        for uid, entry in self._runtime.documents.entries.items():
            finding = findings.get(f"{entry.namespace}/{entry.name}")
            if finding:
                self._current.discard(uid)
            if uid not in self._current and self._save_condition(uid, finding) and not finding:
                self._current.add(uid)

    def _save_condition(self, uid: str, finding: Finding | None) -> bool:
        """Set or remove the condition. Returns whether the saved status is right."""
        row = self._runtime.clusters.get(uid)
        if row is None:
            return False
        status = without_condition(row.status, SAFE_CURRENT)
        if finding:
            condition = Condition(
                type=SAFE_CURRENT,
                status="False",
                reason=finding.code,
                message=f"{finding.message}; {finding.remedy}",
                last_transition_time=finding.since,
            )
            status = with_condition(row.status, condition)
        return status == row.status or self._runtime.clusters.save(uid, row.version, status, row.lock)
