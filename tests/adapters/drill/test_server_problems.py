"""Telling a drill server's own failure from one that the host machine caused."""

import os
import subprocess
from pathlib import Path

import pytest

from bao_backup.adapters.drill.isolated_server import ServerMonitor

#: The log line as OpenBao 2.7.2 and Vault 2.0.1 write it.
GAVE_UP = '2026-12-25T21:05:18.793Z [ERROR] core: post-unseal setup failed: error="{}"'
FULL = "[ERROR] storage.raft: failed to commit logs: error=write /data/raft.db: no space left on device"


@pytest.mark.system
@pytest.mark.parametrize(
    ("log", "end", "words", "of_machine"),
    [
        ("panic: page 7 is corrupt\n\ngoroutine 1", "exit 2", "exited: panic: page 7 is corrupt", False),
        ("fatal error: runtime: out of memory", "exit 2", "out of memory", True),
        ("", "kill -KILL $$", "killed by a signal (killed)", True),
        ("==> OpenBao shutdown triggered", "exit 0", "shutdown triggered", True),
        (GAVE_UP.format("invalid character"), "", "post-unseal setup failed: invalid character", False),
        (GAVE_UP.format("too many open files"), "", "too many open files", True),
        (FULL, "", "no space left on device", True),
        (GAVE_UP.format("context canceled"), "", None, None),
        ("[ERROR] core: read-only post-unseal setup failed: error=x", "", None, None),
    ],
)
def test_exit_status_and_log_show_whether_the_server_or_the_host_is_at_fault(
    tmp_path: Path, log: str, end: str, words: str | None, *, of_machine: bool | None
) -> None:
    """A drill blames its server for a panic or invalid data, and the host for a signal or lack of resources.

    Harmless log lines, and lines from an earlier start of the server, are ignored.
    """
    earlier = f"{FULL}\n"
    (tmp_path / "log").write_text(f"{earlier}{log}\n")
    with subprocess.Popen(["sh", "-c", end or "read _"], stdin=subprocess.PIPE) as process:
        if end:
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        trouble = ServerMonitor(process.pid, tmp_path / "log", len(earlier)).diagnose(request_failed=True)
    if words is None:
        assert trouble is None
    else:
        assert (words in trouble.why, trouble.is_external) == (True, of_machine)
