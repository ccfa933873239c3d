"""Real servers store KV 2 values where the inventory counts them."""

from __future__ import annotations

import pytest
from tests.core.snapshot.archives import prove
from tests.harness.openbao.features import wait_for
from tests.harness.openbao.server_program import OPENBAO, VAULT

from bao_backup.core.snapshot.inventory_change import lost_areas

pytestmark = pytest.mark.servers

SECRETS = 10


@pytest.mark.parametrize(("name", "namespace"), [(OPENBAO, "losing/"), (VAULT, "")])
def test_destroyed_values_are_a_loss(cluster_of, name, namespace, tmp_path):
    """Their metadata stays, so the engine keeps more than half of its entries."""
    cluster = cluster_of(name, 1)

    def inventory():
        cluster.command("operator", "raft", "snapshot", "save", str(tmp_path / "now.snap"))
        return prove((tmp_path / "now.snap").read_bytes()).inventory

    if namespace:
        cluster.ask("PUT", "sys/namespaces/losing", {})
    cluster.ask("PUT", f"{namespace}sys/mounts/lost", {"type": "kv", "options": {"version": "2"}})
    try:
        for number in range(SECRETS):
            wait_for(cluster, "PUT", f"{namespace}lost/data/app/{number}", {"data": {"password": "p"}})
        before = inventory()
        for number in range(SECRETS):
            cluster.ask("PUT", f"{namespace}lost/destroy/app/{number}", {"versions": [1]})
        lost = [each for each in lost_areas(before, inventory(), 50) if each.name.endswith("/values")]
    finally:
        cluster.ask("DELETE", "sys/namespaces/losing" if namespace else "sys/mounts/lost")
    assert [(each.name.partition("/")[0], each.entries_before, each.entries_after) for each in lost] == [
        ("namespaces" if namespace else "logical", SECRETS, 0)
    ]
