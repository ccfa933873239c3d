"""`restore` on a terminal shows what it would overwrite, and asks."""

from __future__ import annotations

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
#: The program, with a restore that asks a development server again at once.
PROGRAM = """
import sys
from bao_backup.cli.main import main
sys.exit(main())
"""
_CODES = re.compile(rb"\x1b\[[0-9;?]*[A-Za-z]")


class Terminal:
    """The program on a terminal, and its output there."""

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
        """Read until it shows a match of this regular expression."""
        end = time.monotonic() + TIMEOUT
        while not re.search(pattern, self.shown):
            assert time.monotonic() < end, self.shown
            assert self._read(), self.shown

    def type(self, text: str) -> None:
        """As a person does."""
        os.write(self._ours, text.encode())

    def end(self) -> int:
        """Read on to its end; its exit code."""
        while self._read():
            pass
        return self.process.wait(TIMEOUT)

    @property
    def out(self) -> str:
        """The standard output, which is not a terminal."""
        assert self.process.stdout is not None
        return self.process.stdout.read()

    def close(self) -> None:
        """End it, whatever it does."""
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
    """A restore that asks."""
    terminal = Terminal(site, "--latest")
    yield terminal
    terminal.close()


@pytest.mark.parametrize("answer", ["default/prod", "yes"])
def test_the_clusters_name_is_a_yes(site: RestoreWorld, terminal: Terminal, answer: str) -> None:
    """The cluster's name and "yes" are accepted. Nothing is changed before."""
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
    """The server is another cluster, with other keys."""
    site.cluster.barrier = DevelopmentCluster().barrier
    site.cluster.id = DevelopmentCluster().id


@pytest.mark.parametrize(("answer", "code"), [("yes", 4), ("no", 1)])
def test_what_was_asked_about_is_not_told_again(site: RestoreWorld, answer: str, code: int) -> None:
    """Warnings are only shown before the question."""
    with_warnings(site)
    with closing(Terminal(site, "--latest", "--force")) as terminal:
        terminal.until(QUESTION)
        before_prompt = terminal.shown.count("warning: ")
        assert before_prompt > 0
        terminal.type(f"{answer}\n")
        assert terminal.end() == code
        assert terminal.shown.count("warning: ") == before_prompt


def test_with_yes_each_warning_is_shown_once(site: RestoreWorld) -> None:
    """The proposal has them, so the end does not repeat them."""
    with_warnings(site)
    shown = site.command("restore", "--latest", "--force", "--yes").err.splitlines()
    warnings = [line for line in shown if line.startswith("warning: ")]
    assert warnings
    assert len(warnings) == len(set(warnings))


def test_what_to_do_next_follows_the_outcome(site: RestoreWorld) -> None:
    """After a restore into a new server, the server has the backup, and the next step is to restart it."""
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
        """Ignore the server."""


def test_the_line_says_that_it_waits_for_the_server(site: RestoreWorld) -> None:
    """With the time since the snapshot was sent, not with the speed of the transfer."""
    site.cluster.apply_seconds = 0.01
    site.cluster.settled = settled = Held()
    settled.release()
    with closing(Terminal(site, "--latest", "--yes")) as terminal:
        terminal.until("sending the backup")
        terminal.until("waiting for the server 0:00:(?!00)..")
        settled.release()
        assert terminal.end() == 0


def test_the_time_that_a_person_takes_does_not_count(site: RestoreWorld) -> None:
    """The deadline does not run during the question."""
    with closing(Terminal(site, "--latest", "--deadline", "30s")) as terminal:
        terminal.until(QUESTION)
        time.sleep(31)
        assert terminal.process.poll() is None, terminal.shown
        terminal.type("yes\n")
        assert terminal.end() == 0, terminal.shown
    assert site.data == {"x": OLD}


@pytest.mark.parametrize("answer", ["\n", "y\n", "default/other\n", "\x04"])
def test_anything_else_is_no(site: RestoreWorld, terminal: Terminal, answer: str) -> None:
    """The exit code is 1, and nothing was changed."""
    terminal.until(QUESTION)
    terminal.type(answer)
    assert terminal.end() == 1
    assert "the restore was not confirmed" in terminal.shown
    assert "nothing was changed" in terminal.shown
    assert (site.data, site.safety_keys()) == ({"x": NEW, "y": NEW}, [])


def test_what_was_typed_before_the_question_is_no_answer(site: RestoreWorld, terminal: Terminal) -> None:
    """Neither a yes, nor the impatient return that would be a no."""
    terminal.type("\nyes\n")
    terminal.until(QUESTION)
    time.sleep(0.5)
    assert terminal.process.poll() is None
    assert site.data == {"x": NEW, "y": NEW}
    terminal.type("prod\n")
    assert terminal.end() == 0, terminal.shown
    assert site.data == {"x": OLD}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_the_asking(site: RestoreWorld, terminal: Terminal, number: signal.Signals) -> None:
    """The exit code is 7, nothing was changed, and the error says so."""
    terminal.until(QUESTION)
    os.kill(terminal.process.pid, number)
    assert terminal.end() == 7
    for words in ("cannot restore default/prod", f"by {number.name}", "nothing was changed"):
        assert words in terminal.shown
    assert (site.data, site.safety_keys()) == ({"x": NEW, "y": NEW}, [])


def test_a_pipe_is_no_terminal(site: RestoreWorld) -> None:
    """A yes that is piped in is not read."""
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
