"""When a snapshot was taken, as `secrets restore` reads it."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.flows.site import EARLIER, Site

from bao_backup.flows.secrets.items import read_snapshot_time
from bao_backup.flows.verify.source import SnapshotSource


@pytest.mark.parametrize(("offset", "expected"), [(-1, -1), (1, 0)])
def test_an_undated_snapshot_is_as_old_as_its_file_but_never_from_the_future(offset, expected):
    """Its tar header has no time, and it has no receipt. The offsets are hours from now."""
    site = Site()
    now = site.context.clock.now()
    stored = replace(site.store.head(EARLIER), modified=now + timedelta(hours=offset))
    taken = read_snapshot_time(SnapshotSource(site.store, stored, site.context))
    assert taken == now + timedelta(hours=expected)
