"""A machine with extra users that only a test's commands can see. Using it requires root."""

import os
import subprocess
from pathlib import Path

import pytest

SERVICE, NEIGHBOUR = 61001, 61002
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
_WITH_USERS = 'mount --bind "$0/passwd" /etc/passwd && mount --bind "$0/group" /etc/group && exec "$@"'


class Machine:
    """A machine that has the user bao-backup, and a folder that every user can enter."""

    def __init__(self, folder):
        self.folder = folder
        folder.chmod(0o755)
        for file, entry in (("passwd", f"{SERVICE}:{SERVICE}::/:/bin/false"), ("group", f"{SERVICE}:")):
            lines = Path("/etc", file).read_text().splitlines()
            others = [line for line in lines if not line.startswith("bao-backup:")]
            (folder / file).write_text("\n".join([*others, f"bao-backup:x:{entry}", ""]))

    def run(self, script, user=0):
        """Run a script in `sh` as the given user ID."""
        become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        private = ["unshare", "--mount", "--propagation", "private", "sh", "-c", _WITH_USERS, self.folder]
        command = [*private, *become, "sh", "-euc", script]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)

    def succeeds(self, script, user=0):
        """Return whether the script exits 0."""
        return self.run(script, user).returncode == 0
