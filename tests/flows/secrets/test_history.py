"""The history of a secret: a store error for one backup is reported as a gap, and an interruption aborts."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.core.barrier.altered import write_keys
from tests.core.barrier.test_genuine import KEY
from tests.core.snapshot.archives import GENUINE
from tests.fakes.store import MemoryStore

from bao_backup.api.operation import operation
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import ObjectArchivedError, StorageDeniedError
from bao_backup.executor.keys.source import KeySource
from bao_backup.flows.secrets.history import History, HistoryFlow
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.terminal.progress import LogReporter

KEYS = [backup_key("default/vault", datetime(2020, 1, day, tzinfo=UTC), f"{day:08}") for day in (1, 2, 3)]


class FailingStore(MemoryStore):
    """Holds three backups, and raises `error` when the second is read."""

    def __init__(self, error: Exception) -> None:
        super().__init__()
        self._error = error
        for key in KEYS:
            self.create(key, GENUINE.read_bytes())

    def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
        if key == KEYS[1]:
            raise self._error
        return super().get(key, etag=etag)


def history(error: Exception, folder: Path) -> History:
    """Return the history of one secret from a `FailingStore`."""
    store, keys = FailingStore(error), KeySource(unseal_keys=(write_keys(folder / "keys", KEY),))
    with operation(None) as context:
        unseal = keys.create_opener(context.cancellation, LogReporter())
        flow = HistoryFlow(store, DamageRecorder(), (), unseal, context, print)
        return flow.find(build_catalog(store.list("default/vault"), "default/vault"), "secret/app/7")


@pytest.mark.parametrize("kind", [ObjectArchivedError, StorageDeniedError])
def test_a_secret_history_skips_an_unreadable_backup_and_lists_its_reason_and_hint(
    kind: type[ObjectArchivedError], tmp_path: Path
) -> None:
    found = history(kind("read it", "not now", hint="thaw it"), tmp_path)
    assert [(each.key, each.reason, each.hint) for each in found.not_opened] == [
        (KEYS[1], kind.reason, "thaw it")
    ]
    assert [each.restore_from for each in found.changes] == [KEYS[2]]


def test_an_interruption_while_reading_one_backup_aborts_the_whole_secret_history(tmp_path: Path) -> None:
    with pytest.raises(InterruptedRunError):
        history(InterruptedRunError("read it", "Ctrl-C"), tmp_path)
