"""`copy`: copies backups into a second target, which can then be used like the first."""

import json
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, both

from bao_backup.core.catalog.names import receipt_key


@pytest.fixture
def second(tmp_path: Path) -> Path:
    """An empty folder."""
    folder = tmp_path / "second"
    folder.mkdir()
    return folder


def test_copy_transfers_only_good_backups_that_the_second_target_lacks(
    command: Command, world: World, second: Path
) -> None:
    """The copies can then be listed and verified in the second target."""
    old, new = world.add(0), world.add(1)
    world.add(2, proven=False)
    into = ("--into", f"file://{second}")
    answer = command("copy", *into)
    assert (answer.code, answer.err.splitlines()[-1]) == (0, "2 copied, 0 failed")
    assert {each["key"] for each in command("copy", *into, "--output", "json").json} == set()
    listed = command("list", "--target", f"file://{second}", "--output", "json", config=None).json
    assert [each["key"] for each in listed["backups"]] == [new, old]
    assert command("verify", "--target", f"file://{second}", "--all", config=None).code == 0
    latest = world.add(3)
    assert [each["key"] for each in command("copy", *into, "--output", "json").json] == [latest]


def test_copy_with_since_skips_older_backups(command: Command, world: World, second: Path) -> None:
    world.add(0)
    new = world.add(5)
    assert command("copy", "--into", f"file://{second}", "--since", "2020-11-04").code == 0
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(new)


def test_copy_skips_a_truncated_backup_copies_the_good_one_and_exits_6(
    command: Command, world: World, second: Path
) -> None:
    good, bad = world.add(0), world.add(1)
    file = world.target / bad
    file.write_bytes(file.read_bytes()[:-1])
    answer = command("copy", "--into", f"file://{second}")
    assert (answer.code, answer.err.splitlines()[-1]) == (6, "1 copied, 1 failed")
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(good)


def test_copy_fails_and_keeps_the_copies_if_the_source_was_overwritten_or_emptied(
    command: Command, world: World, second: Path
) -> None:
    """This is how an attack on the first target is noticed."""
    old, new = world.add(0), world.add(1)
    into = ("--into", f"file://{second}")
    assert command("copy", *into).code == 0
    copied = {file: file.read_bytes() for file in second.rglob("*.snap*")}
    (world.target / old).write_bytes(b"encrypted by somebody else")
    answer = command("copy", *into)
    assert (answer.code, answer.err.splitlines()[-1]) == (6, "0 copied, 1 failed")
    assert f"match {old} with its copy: the backup has 26 bytes" in answer.out
    for file in list(world.target.rglob("*.snap*")):
        file.unlink()
    answer = command("copy", *into)
    assert answer.code == 5
    assert f"the folder is empty, but {new} was stored there" in answer.error_line
    assert {file: file.read_bytes() for file in second.rglob("*.snap*")} == copied


@pytest.mark.parametrize(
    ("other", "warning"),
    [("id-b", "the clusters id-a and id-b share this folder"), ("id-a", "retention did not delete it")],
)
def test_copy_warns_if_the_second_target_has_a_newer_backup_than_the_source(
    command: Command, world: World, second: Path, other: str, warning: str
) -> None:
    """Either another cluster of the same name is copied there, or the source has lost its newest backup."""
    for day, cluster in ((0, "id-a"), (1, other)):
        file = world.target / receipt_key(world.add(day))
        receipt = json.loads(file.read_bytes())
        file.write_text(json.dumps(receipt | {"cluster": receipt["cluster"] | {"id": cluster}}))
    into = ("--into", f"file://{second}")
    assert "warning" not in command("copy", *into).err
    newest = max(world.target.rglob("*.snap"))
    newest.unlink()
    newest.with_name(f"{newest.name}.json").unlink()
    answer = command("copy", *into)
    assert answer.code == 0
    assert warning in answer.err


@pytest.mark.parametrize(
    ("into", "why"),
    [
        ("file://{target}", "source and destination are the same"),
        ("s3://bucket/elsewhere", "a copy keeps its key, which begins with default/"),
    ],
)
def test_copy_into_the_source_or_another_prefix_is_refused(
    command: Command, world: World, into: str, why: str
) -> None:
    world.add(0)
    answer = command("copy", "--into", into.format(target=world.target))
    assert answer.code == 1
    assert why in answer.error_line


def test_copy_takes_the_second_target_from_the_document_and_writes_a_result(
    command: Command, world: World, second: Path
) -> None:
    """A manager runs the command this way, without a URL."""
    key = world.add(0)
    elsewhere = {"provider": "file", "path": str(second)}
    world.configure(world.document(copy={"schedule": "@daily", "target": elsewhere}))
    file = world.folder / "result"
    assert command("copy", "--result", str(file)).code == 0
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(key)
    result = json.loads(file.read_text())
    assert (result["outcome"], result["reason"]) == ("Succeeded", "BackupsCopied")
    assert result["message"].startswith("1 backup copied")


def test_a_copy_that_times_out_with_backups_left_exits_5_with_the_reason_copies_missing(
    command: Command, world: World, second: Path
) -> None:
    """The reason matters, because a manager derives a status condition from it."""
    world.add(0)
    world.add(1)
    file = world.folder / "result"
    into = ("--into", f"file://{second}")
    answer = command("copy", *into, "--timeout", "1us", "--result", str(file))
    assert answer.code == 5
    assert "with 2 backups left to copy" in answer.error_line
    assert json.loads(file.read_text())["reason"] == "CopiesMissing"


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ((), "there is no secondary target"),
        (("--into-credentials", "keys"), "--into-credentials needs --into"),
    ],
)
def test_copy_without_a_secondary_target_exits_1(
    command: Command, world: World, options: tuple[str, ...], why: str
) -> None:
    world.add(0)
    answer = command("copy", *options)
    assert answer.code == 1
    assert why in answer.error_line


def test_copy_and_list_report_how_many_backups_they_omit(command, world, second):
    """`copy` skips a backup without a receipt, and `list` counts the backups that its filters exclude."""
    world.add(0)
    world.add(1, proven=False)
    world.add(5)
    assert "skipped: 1 unusable backup" in command("copy", "--into", second.as_uri()).err
    assert "the filters exclude 2 backups" in command("list", "--since", "2020-11-04").err
    assert "exclude" not in command("list").err
