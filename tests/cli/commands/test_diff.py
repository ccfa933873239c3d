"""`diff`: two backups are compared without a key, from receipts or files."""

from tests.cli.conftest import Command
from tests.cli.world import World
from tests.core.snapshot.archives import GENUINE

from bao_backup.core.snapshot.writer import build_archive

MOUNT = b"logical/0b3c9a1e-0000-4000-8000-000000000001/%d"


def archive(index: int, secrets: int) -> bytes:
    """Return a snapshot with one mount that holds this number of secrets."""
    records = [(b"core/lock", b"x"), *((MOUNT % each, b"PRIVATE VALUE") for each in range(secrets))]
    return b"".join(build_archive(records, index=index, term=2))


def test_diff_of_two_stored_backups_shows_a_removed_mount_from_the_receipts_alone(
    command: Command, world: World
) -> None:
    old, new = world.add(0, body=archive(5, 40)), world.add(1, body=archive(9, 0))
    for key in (old, new):
        (world.target / key).write_bytes(b"not read")
    answer = command("diff", old, "latest")
    assert answer.code == 0
    (row,) = (line.split() for line in answer.out.splitlines() if line.startswith("logical/"))
    assert row[1:3] == ["0", "gone"]
    assert "1 area changed" in answer.err
    assert f"warning: the size of {old} differs from its receipt" in answer.err
    result = command("diff", old, new, "--output", "json").json
    (area,) = result["areas"]
    assert (area["entriesBefore"], area["entriesAfter"]) == (40, 0)
    assert (result["before"]["snapshot"]["index"], result["after"]["snapshot"]["index"]) == (5, 9)


def test_diff_of_a_file_and_another_clusters_backup_shows_seal_key_and_version_changes(
    command: Command, world: World
) -> None:
    key = world.add(0)
    answer = command("diff", str(GENUINE), key)
    assert answer.code == 0
    lines = {line.split("  ")[0] for line in answer.out.splitlines()}
    assert {"seal", "key generation", "newest version"} <= lines


def test_diff_of_identical_data_prints_no_difference(command: Command, world: World) -> None:
    one, other = (world.add(number, body=archive(5, 4)) for number in range(2))
    for pair in ((one, other), (str(GENUINE), str(GENUINE))):
        assert command("diff", *pair).out == "no difference\n"


def test_diff_reads_the_snapshot_itself_if_a_backup_has_no_receipt(command: Command, world: World) -> None:
    world.add(0, body=archive(5, 4))
    result = command("diff", world.add(1, proven=False, body=archive(9, 1)), "latest", "-o", "json").json
    assert (result["before"]["snapshot"]["index"], result["after"]["snapshot"]["index"]) == (9, 5)


def test_diff_names_a_backup_of_which_it_read_only_the_receipt(command, world):
    """Otherwise "no difference" could be mistaken for a check of the stored bytes."""
    proven, unproven = world.add(0), world.add(1, proven=False)
    assert f"only the receipt of {proven[-13:-5]} was read" in command("diff", proven, unproven).err
    assert "receipt" not in command("diff", str(GENUINE), str(GENUINE)).err
