"""Starts and stops a drill's server, and deletes its folder when the drill is over, however it ends.

`isolated_server` runs it with the folder and the server's program. Each line on standard input starts or
restarts the server; the response is a line with its process id and the offset where its log begins. The drill
holds the other end of the pipe: when it exits or is killed, the supervisor reads EOF and cleans up.
"""

import fcntl
import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from bao_backup.adapters.drill import confined

#: File names in the server's folder.
SOCKET = "api.sock"
LOG = "server.log"
LOCK = "lock"
UNSHARE = ("unshare", "--user", "--map-root-user", "--net")


def main(folder: Path, program: str) -> None:
    """Start or restart the server for each line on standard input, and clean up at EOF."""
    for ignored in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ignored, signal.SIG_IGN)
    with (folder / LOCK).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        server: subprocess.Popen[bytes] | None = None
        try:
            while sys.stdin.readline():
                _kill(server)
                (folder / SOCKET).unlink(missing_ok=True)
                log_offset = 0 if server is None else (folder / LOG).stat().st_size
                server = _start(folder, program)
                print(server.pid, log_offset, flush=True)
        finally:
            _kill(server)
            shutil.rmtree(folder, ignore_errors=True)


def _start(folder: Path, program: str) -> subprocess.Popen[bytes]:
    command = (sys.executable, "-m", confined.__name__, str(folder), program)
    with (folder / LOG).open("ab") as log:
        return subprocess.Popen(  # noqa: S603 - no shell
            [*UNSHARE, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )


def _kill(server: subprocess.Popen[bytes] | None) -> None:
    if server is not None:
        server.kill()
        server.wait()


def delete_abandoned(parent: Path, prefix: str) -> None:
    """Delete the folders of drills whose process has ended: their locks are free."""
    for folder in parent.glob(f"{prefix}*"):
        with suppress(OSError), (folder / LOCK).open("r") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    os.umask(0o077)
    main(Path(sys.argv[1]), sys.argv[2])
