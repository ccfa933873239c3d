"""The console script. It loads the program only after Ctrl-C is handled."""

import gc
import os
import signal
import sys
import threading
from collections.abc import Sequence
from contextlib import suppress

#: The commands that write a result after SIGTERM.
_COMMANDS_WITH_RESULT = frozenset({"backup", "check", "copy", "drill", "prune", "scrub"})


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line, and return the exit code. Without --verbose, no traceback is printed.

    Args:
        arguments: the words after the program's name; None: those of this process.
    """
    try:
        from bao_backup.cli.program import run_command_line
        from bao_backup.host.ownership import redirect_ownership_warnings
        from bao_backup.host.private_memory import disable_core_dumps
        from bao_backup.terminal.output import print_message

        disable_core_dumps()  # nearly every command holds a token, credentials or keys
        with redirect_ownership_warnings(lambda text: print_message(f"warning: {text}")):
            return run_command_line(sys.argv[1:] if arguments is None else list(arguments))
    except KeyboardInterrupt:
        if sys.stderr is not None:
            # Only commands without partial work end here; the others handle signals themselves.
            message = "cannot finish the run: ended by SIGINT; run it again"
            print(f"bao-backup: Interrupted: {message}", file=sys.stderr)
        return 7


def run_for_kubectl() -> None:
    """Run as the kubectl plugin, whose commands query the manager on Kubernetes by default."""
    os.environ.setdefault("BAO_BACKUP_KUBERNETES", "true")
    run()


def run() -> None:
    """Run as the console script, and exit the process."""
    if sys.argv[1:] and sys.argv[1] in _COMMANDS_WITH_RESULT:
        # Block SIGTERM while the program loads, until `wiring.cancel_on_signals` can turn it into a result.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    code = main()
    if any(thread.daemon and thread.name in {"upload", "task"} for thread in threading.enumerate()):
        # A store that hangs blocks a thread: exit without waiting for it.
        with suppress(AttributeError, OSError, ValueError):  # a closed stream needs no flush
            sys.stdout.flush()
        os._exit(code)
    try:
        sys.stderr.flush()
    except AttributeError, OSError:
        sys.stderr = None  # Python would fail to flush it too, and exit with 120 instead of our code
    gc.freeze()  # collecting all modules at the exit takes a sixth of a short command's time
    sys.exit(code)
