"""The child of `browse`: its exit code, its signals and its terminal. It never outlives its parent."""

import os
import signal
import subprocess
import sys
import termios
from pathlib import Path

import pytest
from tests.harness.process import wait_until
from tests.terminal.keyboard import CTRL_C, Keyboard

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.child import run_child

PARENT = """
import os, sys
from bao_backup.host.signals import handling_interrupts
from bao_backup.terminal.child import run_child
with handling_interrupts():
    sys.exit(run_child(sys.argv[2:], os.environ, stdin=None, is_shell=sys.argv[1] == "shell", grace=1))
"""


def parent(kind, *command):
    """Return the command line of a parent process that runs this child."""
    return [sys.executable, "-c", PARENT, kind, *command]


def has_ended(pid):
    """Return whether the process has exited. A zombie counts, since nothing may be reaping orphans."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


@pytest.mark.system
@pytest.mark.parametrize(("script", "code"), [("exit 0", 0), ("exit 42", 42), ("kill -KILL $$", 137)])
def test_run_child_returns_a_shell_style_exit_code_and_restores_the_sigterm_handler(script, code):
    before = signal.getsignal(signal.SIGTERM)
    assert run_child(["sh", "-c", script], os.environ, stdin=None, is_shell=False) == code
    assert signal.getsignal(signal.SIGTERM) is before


@pytest.mark.system
def test_run_child_raises_a_configuration_error_for_a_script_without_a_shebang(tmp_path):
    file = tmp_path / "script"
    file.write_text("true")
    file.chmod(0o700)
    with pytest.raises(ConfigurationError, match="exec format error"):
        run_child([str(file)], os.environ, stdin=None, is_shell=False)


@pytest.mark.system
@pytest.mark.parametrize(
    ("trap", "sent", "code"),
    [
        ("", signal.SIGINT, 130),
        ("trap '' TERM;", signal.SIGTERM, 137),
        ("trap '' TERM HUP;", signal.SIGKILL, -9),
    ],
    ids=["passed on", "killed after the grace", "with its parent"],
)
def test_a_signal_to_the_parent_terminates_the_child_even_if_it_ignores_sigterm(trap, sent, code):
    """The parent has started the child with `run_child`, and gets SIGINT, SIGTERM or SIGKILL."""
    command = parent("command", "sh", "-c", f"{trap} echo $$; exec sleep 3600")
    with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as process:
        child = int(process.stdout.readline())
        wait_until("sleep", lambda: Path(f"/proc/{child}/comm").read_text(), equals="sleep\n", seconds=30)
        process.send_signal(sent)
        assert process.wait(300) == code
    wait_until("the child's end", lambda: has_ended(child), seconds=30)


@pytest.mark.system
def test_a_sigint_that_does_not_interrupt_the_wait_still_reaches_the_child():
    """Here another thread receives it. One that arrives just before the wait begins has the same effect."""
    receiver = """
import signal, sys, threading
def receive():
    sys.stdin.readline()
    signal.pthread_kill(threading.get_ident(), signal.SIGINT)
threading.Thread(target=receive, daemon=True).start()
"""
    command = [sys.executable, "-c", receiver + PARENT, "command", "sh", "-c", "echo $$; exec sleep 3600"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, **pipes, start_new_session=True) as process:
        child = int(process.stdout.readline())
        wait_until("sleep", lambda: Path(f"/proc/{child}/comm").read_text(), equals="sleep\n", seconds=30)
        process.communicate(b"\n", 300)
    assert process.returncode == 130


@pytest.mark.system
def test_ctrl_c_goes_to_the_child_which_may_survive_it_and_set_the_exit_code():
    """The child is started with `run_child`, on a terminal. A pager is an example of such a child."""
    script = "import os, signal as s; s.signal(2, lambda *_: os.write(1, b'caught')); os.write(1, b'ready')"
    script += "\nimport select\nwhile not select.select([0], [], [], 0.1)[0]: pass\nraise SystemExit(5)"
    with Keyboard(parent("command", sys.executable, "-ISc", script), os.environ) as user:
        user.expect("ready")
        user.type(CTRL_C)
        user.expect("caught")
        user.type("\n")
        assert user.process.wait(300) == 5


@pytest.mark.system
def test_a_killed_child_shell_returns_the_terminal_with_echo_to_the_calling_script():
    """The shell is started with `run_child`, and turns echo off before it is killed."""
    script = '"$@"; echo "code $?"; read -r line; echo "read $line"; read -r line'
    variables = os.environ | {"PS1": "ready> ", "HISTFILE": "", "TERM": "dumb"}
    with Keyboard(["sh", "-c", script, "sh", *parent("shell", "bash", "--norc")], variables) as user:
        user.expect("ready> ")
        user.type("stty -echo; kill -KILL $$\n")
        user.expect("code 137")
        user.type("more\n")
        user.expect("read more")
        assert termios.tcgetattr(user.terminal)[3] & termios.ECHO
