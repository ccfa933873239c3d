"""Ctrl-C at awkward moments: during a blocking call, and while the signal handler is being removed."""

import subprocess
import sys

import pytest
from tests.harness.process import SLOWER

#: For each line that runs while the `with` block exits, including library code, this program forks a child
#: that gets SIGINT at that line. It prints the number of children and the last exit code. A child that hangs
#: exits with a traceback after 60 seconds.
PROGRAM = """
import faulthandler, os, signal, sys
from bao_backup.host.signals import handling_interrupts

def leave_with_interrupt_at(wanted):
    seen = 0
    def trace(_frame, event, _argument):
        nonlocal seen
        if event == "line":
            seen += 1
            if seen == wanted:
                signal.raise_signal(signal.SIGINT)
        return trace
    faulthandler.dump_traceback_later(60, exit=True)
    try:
        with handling_interrupts():
            sys.settrace(trace)
    except KeyboardInterrupt:
        pass
    sys.settrace(None)
    return 3 if seen < wanted else 0

number, code = 0, 0
while code == 0:
    number += 1
    child = os.fork()
    if child == 0:
        os._exit(leave_with_interrupt_at(number))
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
print(number, code)
"""

#: SIGINT arrives while the second fetch waits for a lock inside SQLite, where no Python signal handler runs.
BLOCKED_WATCH = """
import os, signal, sqlite3, sys, threading, time
from bao_backup.cli.commands.manager.status import poll_and_show
from bao_backup.host.signals import handling_interrupts

holder, waiter = (sqlite3.connect(sys.argv[1], timeout=200) for _ in range(2))
holder.execute("BEGIN EXCLUSIVE")

def wait_for_lock():
    waiter.execute("BEGIN EXCLUSIVE")

def interrupt():
    main, line = threading.main_thread().ident, wait_for_lock.__code__.co_firstlineno + 1
    while sys._current_frames()[main].f_lineno != line:
        time.sleep(0.01)
    os.kill(os.getpid(), signal.SIGINT)

def block():
    threading.Thread(target=interrupt).start()
    wait_for_lock()

fetches = iter([lambda: "table", block])
with handling_interrupts():
    if sys.argv[2] == "watch":
        poll_and_show(lambda: next(fetches)(), print, str, interval=0, redraw=False)
    else:
        block()
"""


@pytest.mark.thorough
@pytest.mark.parametrize(("command", "code"), [("watch", 0), ("other", 7)])
def test_ctrl_c_in_a_blocked_call_exits_0_inside_a_watch_and_7_outside_it(tmp_path, command, code):
    """A script blocks in SQLite under `handling_interrupts`, in the loop of `status --watch` or without it.

    Ctrl-C is the normal way to stop a watch, so "Interrupted" is printed only outside it.
    """
    words = [sys.executable, "-c", BLOCKED_WATCH, tmp_path / "state.db", command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60 * SLOWER, check=False)
    assert (done.returncode, "Interrupted" in done.stderr) == (code, bool(code)), done.stderr


def test_sigint_at_any_line_of_the_interrupt_handlers_teardown_does_not_hang() -> None:
    """The signal arrives at each line in turn while the context manager `handling_interrupts` exits."""
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=300, check=False
    )
    number, code = map(int, done.stdout.split())
    assert code == 3, f"at the line {number}: {done.stderr}"  # 3: past the last line
    assert number > 10
