"""A typed key is never echoed, and the terminal is restored afterwards, even after Ctrl-C."""

import os
import pty
import select
import subprocess
import sys
import termios
import time

import pytest
from tests.harness.process import SLOWER

PROMPT_SCRIPT = """
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.terminal.secret_prompt import prompt_secret
from bao_backup.wiring import cancel_on_signals
with cancel_on_signals() as stop:
    try:
        print("length", len(prompt_secret("Key:", stop)))
    except InterruptedRunError:
        print("interrupted")
"""


def read_until(master: int, text: str) -> str:
    """Read the terminal's output until this text appears, and return it."""
    shown, deadline = "", time.monotonic() + 30 * SLOWER
    while text not in shown:
        assert time.monotonic() < deadline, shown
        if select.select([master], [], [], 0.1)[0]:
            shown += os.read(master, 4096).decode()
    return shown


@pytest.mark.system
@pytest.mark.parametrize(("typed", "answer"), [("hidden-key\n", "length 10"), ("hidden\x03", "interrupted")])
def test_a_typed_secret_is_not_echoed_and_echo_returns_after_enter_or_ctrl_c(typed: str, answer: str) -> None:
    master, slave = pty.openpty()
    process = subprocess.Popen(
        ["setsid", "--ctty", "--wait", sys.executable, "-c", PROMPT_SCRIPT],
        stdin=slave,
        stdout=slave,
        stderr=slave,
    )
    read_until(master, "Key:")
    assert not termios.tcgetattr(slave)[3] & termios.ECHO
    os.write(master, typed.encode())
    assert "hidden" not in read_until(master, answer)
    assert process.wait(30 * SLOWER) == 0
    assert termios.tcgetattr(slave)[3] & termios.ECHO
    os.close(master)
    os.close(slave)
