"""Two independent managers with the same names, the same target and the same slot."""

import json
from functools import partial
from pathlib import Path

import pytest
from tests.managers.site import Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer

pytestmark = pytest.mark.servers  # the test starts separate processes


def has_backup(site: Site) -> bool:
    """Whether the manager knows a good backup."""
    return site.status().last_successful_backup is not None


def test_two_managers_sharing_a_name_and_target_each_keep_their_own_servers_backup(tmp_path: Path) -> None:
    """The managers run one after the other, for the same slot and with `maxCount: 1`.

    The second neither mistakes the first one's receipt for its own, nor deletes it by retention.
    """
    ids = set()
    with DevelopmentServer(DevelopmentCluster()) as first, DevelopmentServer(DevelopmentCluster()) as second:
        sites = [Site(tmp_path / "first", first), Site(tmp_path / "second", second)]
        shared = {"provider": "file", "path": str(sites[0].store)}
        for site in sites:
            site.configure(site.document(target=shared, retention={"maxCount": 1}))
            site.let_a_slot_be_due()
            with site.start():
                site.until("its backup", partial(has_backup, site))
                site.until_settled("bao")
            ids.add(site.server.cluster.id)
    receipts = [json.loads(file.read_bytes()) for file in sites[0].store.rglob("*.snap.json")]
    assert {receipt["cluster"]["id"] for receipt in receipts} == ids
    assert len(ids) == 2
