"""A backup that no listing shows is a failure: nobody would find it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from tests.fakes.store import FaultyStore
from tests.flows.site import KEY, Site

from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.objects import Stored


class LateStore(FaultyStore):
    """A store whose first listings do not show the newest backup."""

    late = 0

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        found = list(super().list(prefix, after=after))
        if any(stored.key == KEY for stored in found) and self.late:
            self.late -= 1
            found = [stored for stored in found if not stored.key.startswith(KEY)]
        return iter(found)


def test_a_store_that_lists_another_place() -> None:
    """For example if the endpoint already contains the bucket: objects and listings differ."""
    site = Site()
    store = LateStore(site.store)
    store.late = 1000
    with pytest.raises(StorageError, match="is missing from the listing, so no command can find it"):
        site.flow(store=store).take()


def test_a_store_that_lists_late() -> None:
    """The backup appears a moment later."""
    site = Site()
    store = LateStore(site.store)
    store.late = 1
    assert site.flow(store=store).take().receipt.key == KEY
