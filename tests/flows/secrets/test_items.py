"""How `secrets restore` determines when a snapshot was taken."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.flows.site import EARLIER, Site

from bao_backup.flows.secrets.items import read_snapshot_time
from bao_backup.flows.verify.source import SnapshotSource


@pytest.mark.parametrize(("offset", "expected"), [(-1, -1), (1, 0)])
def test_an_undated_snapshot_gets_the_modification_time_of_its_file_capped_at_now(offset, expected):
    """The tar header has no time, and no receipt is read. The offsets are hours from now."""
    site = Site()
    now = site.context.clock.now()
    stored = replace(site.store.head(EARLIER), modified=now + timedelta(hours=offset))
    taken = read_snapshot_time(SnapshotSource(site.store, stored, site.context))
    assert taken == now + timedelta(hours=expected)
