"""The retention after a copy acts only on the source's cluster, also in a folder that clusters share."""

import pytest
from msgspec.structs import replace
from tests.cli.world import World

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import decode_receipt, encode_receipt


@pytest.fixture
def offsite(world):
    """A secondary target that keeps one backup."""
    offsite = World(world.folder / "offsite")
    target = {"provider": "file", "path": str(offsite.target)}
    secondary = {"name": "offsite", "retention": {"maxCount": 1}, "target": target}
    world.configure(world.document(secondaryTargets=[secondary]))
    return offsite


def add(target, day, cluster_id):
    key = target.add(day)
    file = target.target / receipt_key(key)
    receipt = decode_receipt(file.read_bytes(), key)
    file.write_bytes(encode_receipt(replace(receipt, cluster=replace(receipt.cluster, id=cluster_id))))
    return key


@pytest.mark.parametrize(
    ("source_id", "offsite_ids", "kept"),
    [
        pytest.param("ours", ["ours", "ours", "theirs", "theirs"], [0, 1, 2, 3], id="theirs is newest"),
        pytest.param("ours", ["theirs", "ours", "theirs", "ours"], [0, 2, 3], id="ours is newest"),
        pytest.param("ours", ["", "", "", ""], [3], id="the destination's id is unknown"),
        pytest.param("", ["", "", "theirs", "theirs"], [3], id="the source's id is unknown"),
    ],
)
def test_copy_skips_retention_if_the_destinations_newest_backup_is_another_clusters(
    command, world, offsite, source_id, offsite_ids, kept
):
    keys = [add(offsite, day, cluster_id) for day, cluster_id in enumerate(offsite_ids)]
    newest_day = max(day for day, cluster_id in enumerate(offsite_ids) if cluster_id != "theirs")
    add(world, newest_day, source_id)
    answer = command("copy")
    assert answer.code == 0, answer.err
    # A copy never deletes the copy of the source's newest backup.
    assert offsite.files().intersection(keys) == {keys[day] for day in (*kept, newest_day)}
    assert ("is skipped" in answer.err) is (len(kept) == len(keys))


def test_an_invalid_newest_receipt_does_not_let_a_copy_prune_another_clusters_backups(
    command, world, offsite
):
    add(world, 0, "ours")
    keys = [add(offsite, 0, "ours"), *(add(offsite, day, "theirs") for day in (1, 2, 3))]
    (offsite.target / receipt_key(keys[-1])).write_text("junk")
    assert command("copy").code == 0
    assert offsite.files() > set(keys)
