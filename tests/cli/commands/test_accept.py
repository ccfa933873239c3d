"""`accept`: a run marks a backup that has shrunk a lot, and retention waits until a user accepts it."""

from tests.cli.commands.test_diff import archive
from tests.cli.conftest import Command
from tests.cli.world import DAY, FIRST, World

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key


def test_prune_keeps_the_backup_before_a_shrunk_one_until_that_is_accepted(
    command: Command, world: World
) -> None:
    """The test writes the "shrunk" mark, which a run gives to a backup that has lost many records."""
    old, new = world.add(0, body=archive(5, 40)), world.add(1, body=archive(9, 3))
    mark = attestation_key(new, AttestationKind.SHRUNK, FIRST + DAY)
    (world.target / mark).write_text("{}")
    assert " shrunk " in command("list").out
    assert f"{new} lacks 37 records that {old} holds" in command("show", "latest").err
    plan = command("prune", "--max-count", "1", "--dry-run")
    assert "1 to keep" not in plan.err
    assert "has shrunk (bao-backup accept), then: not among the newest 1" in plan.out
    assert command("accept", "latest").code == 0
    assert "lacks" not in command("show", "latest").err
    assert command("prune", "--max-count", "1").code == 0
    assert {name for name in world.files() if name.endswith(".snap")} == {new}
    assert old not in world.files()


def test_accepting_an_unmarked_backup_exits_1(command: Command, world: World) -> None:
    world.add(0)
    answer = command("accept", "latest")
    assert answer.code == 1
    assert "the backup is not marked" in answer.error_line
