"""A suggested command must not name a pipe of the original command, because that pipe is closed."""

import shutil

import pytest
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_lookup import BODY, add_target, printed
from tests.harness.age import key_pair

from bao_backup.host.pipes import as_pipe


@pytest.mark.parametrize("lost", ["backup", "target"])
def test_a_suggested_command_replaces_an_identity_pipe_with_a_placeholder(command, world, lost):
    """`download` suggests a repair, or a command for another target. Both work with a new pipe."""
    anna = key_pair(world.folder / "anna")
    add_target(world, place(world, "far", anna))
    _, key = world.add(0), world.add(1, body=BODY)
    assert command("copy").code == 0
    if lost == "backup":
        (world.target / key).unlink()
    else:
        shutil.rmtree(world.target / "default")
    with as_pipe(anna.identity.read_bytes()) as pipe:
        stderr = command("download", "latest", "got.snap", "--identity", pipe).err
    assert (pipe in stderr, "give each pipe again in place of FILE" in stderr) == (False, True), stderr
    with as_pipe(anna.identity.read_bytes()) as pipe:
        pasted = [pipe if word == "FILE" else word for word in printed(stderr)]
        assert command(*pasted, config=None).code == 0
    result = world.target / key if lost == "backup" else world.folder / "got.snap"
    assert result.read_bytes() == BODY
