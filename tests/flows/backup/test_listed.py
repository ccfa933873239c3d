"""A run fails if its backup is missing from the store's listing, since no command could find the backup."""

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


def test_a_run_fails_if_its_backup_never_appears_in_the_listing() -> None:
    """This happens if the endpoint already contains the bucket, so that listings show another place."""
    site = Site()
    store = LateStore(site.store)
    store.late = 1000
    with pytest.raises(StorageError, match="is missing from the listing, so no command can find it"):
        site.flow(store=store).take()


def test_a_run_succeeds_if_its_backup_appears_only_in_the_second_listing() -> None:
    site = Site()
    store = LateStore(site.store)
    store.late = 1
    assert site.flow(store=store).take().receipt.key == KEY
