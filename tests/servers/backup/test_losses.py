"""On real servers, the inventory counts KV 2 values and expiring entries where they are actually stored."""

import json
from datetime import UTC, datetime
from itertools import permutations

import pytest
from tests.core.snapshot.archives import prove
from tests.core.snapshot.test_empty_kv2 import as_of_0_10
from tests.harness.openbao.busy import COUNT
from tests.harness.openbao.features import wait_for
from tests.harness.openbao.server_program import OPENBAO, VAULT

from bao_backup.cli.main import main
from bao_backup.core.snapshot.inventory_diff import count_engine_entries, lost_areas, update_peaks

pytestmark = pytest.mark.servers

SECRETS = 10


@pytest.mark.parametrize(
    ("name", "namespace"), [pytest.param(OPENBAO, "losing/", marks=pytest.mark.smoke), (VAULT, "")]
)
def test_destroying_kv2_values_is_detected_as_a_loss_in_the_inventory(cluster_of, name, namespace, tmp_path):
    """The metadata of destroyed values remains, so the engine keeps more than half of its entries.

    Before its first secret, the engine does not count, not even in the receipt of an earlier release.
    """
    cluster = cluster_of(name, 1)

    def inventory():
        cluster.command("operator", "raft", "snapshot", "save", str(tmp_path / "now.snap"))
        return prove((tmp_path / "now.snap").read_bytes()).inventory

    if namespace:
        cluster.call_api("PUT", "sys/namespaces/losing", {})
    unmounted = inventory()
    cluster.call_api("PUT", f"{namespace}sys/mounts/lost", {"type": "kv", "options": {"version": "2"}})
    try:
        wait_for(cluster, "GET", f"{namespace}lost/config")
        empty = inventory()
        for number in range(SECRETS):
            wait_for(cluster, "PUT", f"{namespace}lost/data/app/{number}", {"data": {"password": "p"}})
        before = inventory()
        for number in range(SECRETS):
            cluster.call_api("PUT", f"{namespace}lost/destroy/app/{number}", {"versions": [1]})
        lost = [each for each in lost_areas(before, inventory(), 50) if each.name.endswith("/values")]
    finally:
        cluster.call_api("DELETE", "sys/namespaces/losing" if namespace else "sys/mounts/lost")
    assert count_engine_entries(empty) == count_engine_entries(unmounted)
    assert count_engine_entries(as_of_0_10(empty)) == count_engine_entries(as_of_0_10(unmounted))
    assert [(each.name.partition("/")[0], each.entries_before, each.entries_after) for each in lost] == [
        ("namespaces" if namespace else "logical", SECRETS, 0)
    ]


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_expired_entries_do_not_count_as_a_loss_but_deleted_secrets_do(busy_of, name, capsys):
    """The inventories of snapshots from before, while and after the expiring entries exist show no loss.

    For the deleted KV 2 secrets, `secrets list --raw` maps the reported area to its mount path.
    """
    made = busy_of(name)
    quiet, busy, expired, lost = (
        prove(file.read_bytes()).inventory for file in (made.quiet, made.busy, made.expired, made.lost)
    )
    for before, after in permutations((quiet, busy, expired), 2):
        assert lost_areas(before, after, 1) == ()
        assert update_peaks((), before, "key", after, datetime.now(UTC)) == ()

    (loss,) = lost_areas(busy, lost, 50)
    assert ("KV 2 engine: secrets" in loss.loss_description, loss.entries_after) == (True, 0)
    assert (
        main(["secrets", "list", str(made.busy), "--raw", "--unseal-keys", str(made.keys), "-o", "json"]) == 0
    )
    mounts = {each["area"]: each for each in json.loads(capsys.readouterr().out)}
    assert mounts[loss.name]["path"] == "kv/"
    types = {"kv2": "kv", "dynamic": "kubernetes"}
    guessed = {area: types.get(kind, kind) for area, kind in busy.kinds.items() if kind != "other"}
    assert guessed == {area: mounts[area]["type"] for area in guessed}
    counts = {part.name: part.entries for part in busy.parts}
    expiring = {"approle", "aws", "cubbyhole", "identity", "kubernetes", "pki", "ssh"}
    for area, mount in mounts.items():
        assert (counts.get(f"{area}/passing", 0) >= COUNT) == (mount["type"] in expiring), mount
