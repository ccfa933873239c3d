"""`restore` on a terminal shows what it would overwrite, and asks for confirmation."""

import os
import pty
import re
import select
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing

import pytest
from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.world import TIMEOUT, plain_environment

from bao_backup.adapters.devserver import DevelopmentCluster
from bao_backup.core.catalog.names import display_id

QUESTION = "Type default/prod to continue"
#: Runs the command line.
PROGRAM = """
import sys
from bao_backup.cli.main import main
sys.exit(main())
"""
_CODES = re.compile(rb"\x1b\[[0-9;?]*[A-Za-z]")


class Terminal:
    """A `restore` process on a pseudo-terminal, and the output that it has shown there."""

    def __init__(self, site: RestoreWorld, *arguments: str, **variables: str) -> None:
        self._ours, theirs = pty.openpty()
        environment = plain_environment(TERM="xterm", COLUMNS="200", XDG_STATE_HOME=str(site.world.folder))
        self.process = subprocess.Popen(
            [sys.executable, "-c", PROGRAM, "restore", "--config", str(site.world.config), *arguments],
            env=environment | variables,
            stdin=theirs,
            stdout=subprocess.PIPE,
            stderr=theirs,
            text=True,
            start_new_session=True,
        )
        os.close(theirs)
        self.shown = ""

    def until(self, pattern: str) -> None:
        """Read until the output matches this regular expression."""
        end = time.monotonic() + TIMEOUT
        while not re.search(pattern, self.shown):
            assert time.monotonic() < end, self.shown
            assert self._read(), self.shown

    def type(self, text: str) -> None:
        """Type text at the terminal."""
        os.write(self._ours, text.encode())

    def end(self) -> int:
        """Read the remaining output, and return the exit code."""
        while self._read():
            pass
        return self.process.wait(TIMEOUT)

    @property
    def out(self) -> str:
        """The standard output, which is not a terminal."""
        assert self.process.stdout is not None
        return self.process.stdout.read()

    def close(self) -> None:
        """Kill the process, and close the terminal."""
        self.process.kill()
        self.process.wait()
        os.close(self._ours)
        if self.process.stdout is not None:
            self.process.stdout.close()

    def _read(self) -> bool:
        if not select.select([self._ours], [], [], TIMEOUT)[0]:
            return False
        try:
            data = os.read(self._ours, 65536)
        except OSError:  # the other end is closed
            return False
        self.shown += _CODES.sub(b"", data).decode(errors="replace")
        return bool(data)


@pytest.fixture
def terminal(site: RestoreWorld) -> Iterator[Terminal]:
    """A `restore --latest` that prompts for confirmation."""
    terminal = Terminal(site, "--latest")
    yield terminal
    terminal.close()


@pytest.mark.parametrize("answer", ["default/prod", "yes"])
def test_restore_starts_only_after_the_user_types_the_clusters_name_or_yes(
    site: RestoreWorld, terminal: Terminal, answer: str
) -> None:
    terminal.until(f"{QUESTION}.*:")
    assert answer in terminal.shown[terminal.shown.index(QUESTION) :], "the prompt names the answer"
    assert f"backup         file://{site.world.target}/{site.key}" in terminal.shown
    assert (site.data, site.safety_keys()) == ({"x": NEW, "y": NEW}, [])
    terminal.type(answer + "\n")
    assert terminal.end() == 0, terminal.shown
    assert site.data == {"x": OLD}
    for phase in ("backing up the old data", "sending the backup", "waiting for the server"):
        assert phase in terminal.shown
    safety = display_id(site.safety_keys()[0])
    assert f"To undo this restore, run: bao-backup restore --key {safety}" in terminal.out


def with_warnings(site: RestoreWorld) -> None:
    """Give the server another cluster id and other keys, so that a restore warns."""
    site.cluster.barrier = DevelopmentCluster().barrier
    site.cluster.id = DevelopmentCluster().id


@pytest.mark.parametrize(("answer", "code"), [("yes", 4), ("no", 1)])
def test_warnings_shown_before_the_prompt_are_not_repeated_after_it(
    site: RestoreWorld, answer: str, code: int
) -> None:
    """A forced restore into another cluster warns, and the user then confirms or declines it."""
    with_warnings(site)
    with closing(Terminal(site, "--latest", "--force")) as terminal:
        terminal.until(QUESTION)
        before_prompt = terminal.shown.count("warning: ")
        assert before_prompt > 0
        terminal.type(f"{answer}\n")
        assert terminal.end() == code
        assert terminal.shown.count("warning: ") == before_prompt


def test_a_forced_restore_with_yes_shows_each_warning_once(site: RestoreWorld) -> None:
    """They could appear twice, since both the proposal and the result contain the warnings."""
    with_warnings(site)
    shown = site.command("restore", "--latest", "--force", "--yes").err.splitlines()
    warnings = [line for line in shown if line.startswith("warning: ")]
    assert warnings
    assert len(warnings) == len(set(warnings))


def test_a_forced_restore_into_a_new_server_says_to_restart_and_unseal_it(site: RestoreWorld) -> None:
    """The next step follows the outcome, which is that the server has the backup but is sealed."""
    with_warnings(site)
    with closing(Terminal(site, "--latest", "--force")) as terminal:
        terminal.until(QUESTION)
        terminal.type("yes\n")
        assert terminal.end() == 4
        _, _, end = terminal.shown.partition("Error: ")
        outcome, _cause, following, *_ = end.splitlines()
        assert outcome.startswith("the server has the backup, and is waiting for the backup's unseal keys")
        assert following.startswith("next: restart every server, and unseal it with the unseal keys")


class Held(threading.Event):
    """An event that only the test sets."""

    release = threading.Event.set

    def set(self) -> None:
        """Ignore the server's call."""


def test_after_the_upload_the_progress_line_shows_the_time_spent_waiting_for_the_server(
    site: RestoreWorld,
) -> None:
    """`restore` shows a running time while the server applies the snapshot."""
    site.cluster.apply_seconds = 0.01
    site.cluster.settled = settled = Held()
    settled.release()
    with closing(Terminal(site, "--latest", "--yes")) as terminal:
        terminal.until("sending the backup")
        terminal.until("waiting for the server 0:00:(?!00)..")
        settled.release()
        assert terminal.end() == 0


def test_time_spent_at_the_confirmation_prompt_does_not_count_towards_the_deadline(
    site: RestoreWorld,
) -> None:
    """A restore with a deadline of 30 seconds succeeds, although it is confirmed after 31 seconds."""
    with closing(Terminal(site, "--latest", "--deadline", "30s")) as terminal:
        terminal.until(QUESTION)
        time.sleep(31)
        assert terminal.process.poll() is None, terminal.shown
        terminal.type("yes\n")
        assert terminal.end() == 0, terminal.shown
    assert site.data == {"x": OLD}


@pytest.mark.parametrize("answer", ["\n", "y\n", "default/other\n", "\x04"])
def test_an_answer_other_than_yes_or_the_clusters_name_exits_1_and_changes_nothing(
    site: RestoreWorld, terminal: Terminal, answer: str
) -> None:
    """The restore's prompt gets an empty line, "y", another cluster's name, or Ctrl-D."""
    terminal.until(QUESTION)
    terminal.type(answer)
    assert terminal.end() == 1
    assert "the restore was not confirmed" in terminal.shown
    assert "nothing was changed" in terminal.shown
    assert (site.data, site.safety_keys()) == ({"x": NEW, "y": NEW}, [])


def test_input_typed_before_the_confirmation_prompt_is_ignored(
    site: RestoreWorld, terminal: Terminal
) -> None:
    """`restore` ignores both an early "yes" and an impatient Return, which would count as a no."""
    terminal.type("\nyes\n")
    terminal.until(QUESTION)
    time.sleep(0.5)
    assert terminal.process.poll() is None
    assert site.data == {"x": NEW, "y": NEW}
    terminal.type("prod\n")
    assert terminal.end() == 0, terminal.shown
    assert site.data == {"x": OLD}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_at_the_confirmation_prompt_exits_7_and_changes_nothing(
    site: RestoreWorld, terminal: Terminal, number: signal.Signals
) -> None:
    """`restore` receives SIGINT or SIGTERM while it waits for the answer."""
    terminal.until(QUESTION)
    os.kill(terminal.process.pid, number)
    assert terminal.end() == 7
    for words in ("cannot restore default/prod", f"by {number.name}", "nothing was changed"):
        assert words in terminal.shown
    assert (site.data, site.safety_keys()) == ({"x": NEW, "y": NEW}, [])


def test_a_yes_piped_to_stdin_does_not_confirm_the_restore(site: RestoreWorld) -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, "restore", "--config", str(site.world.config), "--latest"],
        env=plain_environment(),
        input="yes\n",
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )
    assert (done.returncode, done.stdout) == (1, "")
    assert "there is no terminal to ask for confirmation" in done.stderr
    assert site.data == {"x": NEW, "y": NEW}
