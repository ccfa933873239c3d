"""The first program in the new network namespace: confines itself to a folder, and executes the server.

`supervisor` runs it under `unshare --user --map-root-user --net`, with the folder and the server's program as
arguments. Without arguments, it only tests whether the system calls are permitted.
"""

import ctypes
import fcntl
import os
import signal
import socket
import struct
import sys

#: linux/sockios.h and linux/if.h.
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 0x1
_IFF_RUNNING = 0x40
#: linux/prctl.h.
_PR_SET_PDEATHSIG = 1
#: Inside the folder.
CONFIG_FILE = "server.json"
LIBRARIES_FOLDER = "libraries"
#: One node needs no autopilot, and with it Vault can hang in a restore:
#: docs/decisions/0011-how-a-restore-ends.md.
_SERVER_ENVIRONMENT = {
    "HOME": "/",
    "VAULT_RAFT_AUTOPILOT_DISABLE": "true",
    "LD_LIBRARY_PATH": f"/{LIBRARIES_FOLDER}",
}


def main(folder: str, program: str) -> None:
    """Replace this process by the server, with `folder` as its root directory."""
    # Die with the supervisor, which may itself be killed.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    _start_loopback()
    # Opened before the root changes, and run by its descriptor: only its libraries are in the folder.
    server = os.open(program, os.O_RDONLY | os.O_CLOEXEC)
    os.chroot(folder)
    os.chdir("/")
    try:
        os.execve(server, [program, "server", f"-config=/{CONFIG_FILE}"], _SERVER_ENVIRONMENT)  # noqa: S606
    except OSError as error:
        sys.exit(f"cannot execute {program} ({error.strerror}): TMPDIR must not be mounted with noexec")


def _start_loopback() -> None:
    """Bring up the loopback interface, which is down in a new namespace. Raft talks to itself on it."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        request = struct.pack("16sH14x", b"lo", _IFF_UP | _IFF_RUNNING)
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, request)


if __name__ == "__main__":
    if sys.argv[1:]:
        main(sys.argv[1], sys.argv[2])
    else:
        _start_loopback()
        os.chroot("/")
