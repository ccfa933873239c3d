"""Replaces Python in a bao-backup command: `fork_server` runs the command on this process's descriptors.

    python -I -S fork_client.py SOCKET (SCRIPT | -m MODULE) [ARGUMENT]...

The forked process is not the caller's child, so it has no controlling terminal. This script imports nothing
from the project.
"""

import os
import signal
import socket
import sys
from multiprocessing.connection import Connection

_FORWARDED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def main(address, *words):
    """Run the program, and mirror its exit code or fatal signal. Killing this process kills the program."""
    # `lexists` filters out the descriptor that `listdir` itself used, which is closed by now.
    numbers = [int(name) for name in os.listdir("/proc/self/fd") if os.path.lexists(f"/proc/self/fd/{name}")]
    signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED)
    ours, theirs = socket.socketpair()
    with theirs, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as requests:
        requests.connect(address)
        socket.send_fds(requests, [b"."], [theirs.fileno(), *numbers])
    # Close this process's copies: a run's claim must be released when the run exits.
    for number in set(numbers) - {0, 1, 2}:
        os.close(number)
    with Connection(ours.detach()) as line:
        line.send((list(words), dict(os.environ), os.getcwd(), os.umask(0), numbers))
        _, pid = line.recv()
        for number in _FORWARDED:
            signal.signal(number, lambda number, _: os.kill(pid, number))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED)
        _, code = line.recv()
        for number in _FORWARDED:
            signal.signal(number, signal.SIG_DFL)
    if code < 0:
        signal.raise_signal(-code)
    return code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
