"""On a share that hangs, each cron command times out and notifies its receiver, and `health` responds."""

import ctypes
import os
from contextlib import ExitStack

import click
import pytest
from tests.cli.world import finish, plain_environment, start
from tests.harness.receivers import Hook

from bao_backup.cli.program import COMMANDS, program

pytestmark = [
    pytest.mark.thorough,
    pytest.mark.skipif(os.geteuid() != 0 or not os.path.exists("/dev/fuse"), reason="needs root, and FUSE"),
]

#: What a command needs besides the document.
ARGUMENTS = {"copy": ("--into", "SECOND"), "verify": ("--all",), "prune": ("--max-count", "1")}


def runs_of_cron():
    """Yield the commands that notify receivers of the outcome of a single run."""
    for name in COMMANDS:
        options = {each.name for each in program.get_command(click.Context(program), name).params}
        if {"notify", "config", "target"} <= options and name != "check":  # `check` only lists its receivers
            yield name


@pytest.fixture
def hang():
    """A function that makes a folder hang like a `hard` NFS mount, with a FUSE mount that nobody serves."""
    libc = ctypes.CDLL(None, use_errno=True)
    with ExitStack() as stack:

        def mount(folder):
            device = os.open("/dev/fuse", os.O_RDWR)
            options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
            assert libc.mount(b"none", bytes(folder), b"fuse", 0, options.encode()) == 0, ctypes.get_errno()
            stack.callback(libc.umount2, bytes(folder), 2)  # MNT_DETACH
            stack.callback(os.close, device)

        yield mount


@pytest.mark.usefixtures("server")
def test_a_hanging_target_makes_each_cron_command_exit_7_and_notify(world, hang):
    """`health` reports UNKNOWN. The commands run in parallel, and the backup's state directory hangs too."""
    world.configure(world.document(activeDeadlineSeconds=10))
    hang(world.target)
    names = list(runs_of_cron())
    assert {"backup", "scrub", "copy", "drill"} <= set(names)
    with ExitStack() as stack:
        hooks = {name: stack.enter_context(Hook()) for name in names}
        config = ("--config", str(world.config))
        running = {}
        for name, hook in hooks.items():
            state = (world.target if name == "backup" else world.folder) / "state"
            own = (each.replace("SECOND", world.folder.as_uri()) for each in ARGUMENTS.get(name, ()))
            arguments = (*config, *own, "--notify", hook.address)
            running[name] = start(name, *arguments, environment=plain_environment(STATE_DIRECTORY=str(state)))
        health = finish(start("health", *config, "--max-age", "1h", "--timeout", "1s"))
        assert (health.code, health.out.startswith("UNKNOWN: DeadlineExceeded")) == (3, True), health
        for name, process in running.items():
            answer = finish(process)
            assert (name, answer.code, "DeadlineExceeded" in answer.err) == (name, 7, True), answer.err
            assert "DeadlineExceeded" in hooks[name].accepted[0].body.decode(), name


def test_health_times_out_as_unknown_when_the_trusted_key_is_on_a_hanging_share(world, hang):
    """Click checks each path before the command starts, so the timeout must cover that too."""
    share = world.folder / "share"
    share.mkdir()
    hang(share)
    target = ("--target", world.target.as_uri(), "--max-age", "1h", "--timeout", "1s")
    health = finish(start("health", *target, "--trusted-key", str(share / "key.pub")))
    assert (health.code, health.out.startswith("UNKNOWN: DeadlineExceeded")) == (3, True), health
