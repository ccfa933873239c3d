"""`pin` and `unpin` protect backups from retention."""

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, both


@pytest.fixture
def oldest(world: World) -> str:
    """The older of two backups, of which retention keeps one."""
    world.configure(world.document(retention={"maxCount": 1}))
    key = world.add(0)
    world.add(1)
    return key


def test_prune_keeps_a_pinned_backup_until_it_is_unpinned(
    command: Command, world: World, oldest: str
) -> None:
    """Afterwards, only the record of the unpin remains."""
    assert command("pin", oldest, "--reason", "before the migration").out == f"{oldest}\npinned forever\n"
    answer = command("prune")
    assert "pinned, then: not among the newest 1" in answer.out
    assert oldest in world.files()
    assert command("unpin", oldest).code == 0
    assert command("prune").code == 0
    (trace,) = (name for name in world.files() if name.startswith(oldest))
    assert trace.startswith(f"{oldest}.unpinned-")


def test_list_and_show_mark_a_pinned_backup(command: Command, oldest: str) -> None:
    command("pin", oldest, "--until", "90d")
    (row,) = (line for line in command("list").out.splitlines() if line.endswith(oldest))
    assert " pinned " in row
    assert "pinned until" in command("show", oldest).out


def test_of_two_pins_on_a_backup_the_one_that_expires_later_counts(
    command: Command, world: World, oldest: str
) -> None:
    """A backup can have two pins because a pin's expiry time is part of its object name."""
    for until in ("2099-01-31", "1d"):
        assert command("pin", oldest, "--until", until).code == 0
    assert "pinned until 2099-01-31 23:59:59 UTC" in command("prune", "--dry-run").out
    assert both(oldest) < world.files()


@pytest.mark.parametrize("until", ["2020-01-01", "soon", "0"])
def test_pin_with_a_past_or_invalid_until_exits_1(command: Command, oldest: str, until: str) -> None:
    assert command("pin", oldest, "--until", until).code == 1


def test_unpin_of_a_backup_that_is_not_pinned_is_an_error(command: Command, oldest: str) -> None:
    """The error helps the user notice a mistyped key."""
    assert "the backup is not pinned" in command("unpin", oldest).error_line
