"""Stands for `bao-backup` on a shell's PATH: `fork_server` runs the command, with this process's streams.

    python -I -S fork_client.py SOCKET PROGRAM [ARGUMENT]...

The fork is not the shell's child, so it has no controlling terminal. It imports nothing of the project.
"""

import os
import signal
import socket
import sys
from multiprocessing.connection import Connection

_FORWARDED = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def main(address, *words):
    """Returns the program's exit code as a shell shows it. If this process is killed, so is the program."""
    # The listing has a descriptor of its own. A further one, as of `<(command)`, would not reach the fork.
    if len(os.listdir("/proc/self/fd")) != 4:
        os.execv(words[0], words)
    ours, theirs = socket.socketpair()
    with theirs, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as requests:
        requests.connect(address)
        socket.send_fds(requests, [b"."], [theirs.fileno(), 0, 1, 2])
    signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED)
    with Connection(ours.detach()) as line:
        line.send((list(words), dict(os.environ), os.getcwd(), os.umask(0)))
        _, pid = line.recv()
        for number in _FORWARDED:
            signal.signal(number, lambda number, _: os.kill(pid, number))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED)
        _, code = line.recv()
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
