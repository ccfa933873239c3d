"""Runs a user's shell or command in the foreground, and never lets it outlive this process."""

import ctypes
import os
import signal
import subprocess
import termios
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from types import FrameType

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.signals import acknowledge_interrupt

#: linux/prctl.h.
_PR_SET_PDEATHSIG = 1
#: The terminal sends these to every process of its foreground group.
_KEYBOARD_SIGNALS = (signal.SIGINT, signal.SIGQUIT)
#: Seconds between two looks at the child.
_POLL_INTERVAL = 0.02


@contextmanager
def controlling_terminal() -> Iterator[int | None]:
    """Yield a descriptor of the controlling terminal, even if stdin is a pipe, or None without one."""
    terminal = None
    with suppress(OSError):
        terminal = os.open("/dev/tty", os.O_RDWR)
    try:
        yield terminal
    finally:
        if terminal is not None:
            os.close(terminal)


def run_child(
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    stdin: int | None,
    is_shell: bool,
    grace: int = 10,
) -> int:
    """Run a command and return its exit code, or 128 plus the number of the signal that killed it.

    Ctrl-C affects only the child. SIGTERM and SIGHUP are forwarded, and the child is killed after `grace`
    seconds. Call this in the main thread. Raises ConfigurationError if the command cannot be started.
    """
    with controlling_terminal() as terminal:
        modes = _terminal_modes(terminal)
        child: subprocess.Popen[bytes] | None = None
        pending_signals: list[int] = []

        def forward_signal(number: int, _frame: FrameType | None = None) -> None:
            acknowledge_interrupt()
            if child is None:
                pending_signals.append(number)
            elif number == signal.SIGALRM:
                child.kill()
            elif number not in _KEYBOARD_SIGNALS:
                # A shell ignores SIGTERM. At SIGHUP it also ends its jobs.
                child.send_signal(signal.SIGHUP if is_shell else number)
                signal.alarm(signal.alarm(0) or grace)  # a second signal does not extend the grace period
            elif not _in_foreground(terminal):
                child.send_signal(number)

        with _handle_signals(forward_signal):
            child = _spawn(command, environment, stdin, signal.SIGHUP if is_shell else signal.SIGKILL)
            for number in pending_signals:
                forward_signal(number)
            # A blocking wait would delay the handler of a signal that arrives just before it.
            while (code := child.poll()) is None:
                time.sleep(_POLL_INTERVAL)
        if code < 0 and terminal is not None and modes is not None:
            _restore_terminal(terminal, modes)
    return code if code >= 0 else 128 - code


def _spawn(
    command: Sequence[str], environment: Mapping[str, str], stdin: int | None, parent_death_signal: int
) -> subprocess.Popen[bytes]:
    """Start the command. The kernel sends it `parent_death_signal` if this process dies."""
    prctl = ctypes.CDLL(None).prctl
    parent = os.getpid()

    def end_with_parent() -> None:
        prctl(_PR_SET_PDEATHSIG, parent_death_signal, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)

    try:
        return subprocess.Popen(  # noqa: S603 - the user's own command, without a shell
            command,
            env=environment,
            stdin=stdin,
            # Our descriptors are not inheritable. The user's, such as those of `<(...)`, must stay open.
            close_fds=False,
            preexec_fn=end_with_parent,  # noqa: PLW1509 - it takes no lock
        )
    except OSError as error:
        why = (error.strerror or "the program did not start").lower()
        raise ConfigurationError(f"run {command[0]}", why, hint="correct the command after --") from error


@contextmanager
def _handle_signals(handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    """Handle the signals that would end this process. Under nohup, SIGHUP stays ignored."""
    numbers = (*_KEYBOARD_SIGNALS, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM)
    previous_handlers = {
        number: signal.signal(number, handler)
        for number in numbers
        if number != signal.SIGHUP or signal.getsignal(number) is not signal.SIG_IGN
    }
    try:
        yield
    finally:
        signal.alarm(0)
        for number, previous in previous_handlers.items():
            signal.signal(number, previous)


def _in_foreground(terminal: int | None) -> bool:
    with suppress(OSError):
        return terminal is not None and os.tcgetpgrp(terminal) == os.getpgrp()
    return False


def _terminal_modes(terminal: int | None) -> list[int | list[bytes | int]] | None:
    """Return the terminal's modes, or None if this process is not in its foreground."""
    return termios.tcgetattr(terminal) if terminal is not None and _in_foreground(terminal) else None


def _restore_terminal(terminal: int, modes: list[int | list[bytes | int]]) -> None:
    """Restore the terminal's foreground group and modes after the child was killed.

    A killed shell leaves the terminal without echo, and with a dead foreground group.
    """
    previous_handler = signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    with suppress(OSError, termios.error):  # the terminal was closed
        if not _process_group_exists(os.tcgetpgrp(terminal)):
            os.tcsetpgrp(terminal, os.getpgrp())
        if _in_foreground(terminal):
            termios.tcsetattr(terminal, termios.TCSANOW, modes)
    signal.signal(signal.SIGTTOU, previous_handler)


def _process_group_exists(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except ProcessLookupError:
        return False
    return True
