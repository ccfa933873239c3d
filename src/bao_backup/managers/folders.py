"""The folders of the embedded manager: the default one, and who can access them.

Anybody who can write to them decides what is backed up, and where to.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError


def default_state() -> Path:
    """Systemd's StateDirectory, else the system's or the user's folder for state."""
    if given := os.environ.get("STATE_DIRECTORY"):
        return Path(given.partition(":")[0])
    if os.geteuid() == 0:
        return Path("/var/lib/bao-backup")
    base = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(base) / "bao-backup"


def check_folders(*, config: Path, secrets: Path, state: Path) -> str:
    """A warning about Secrets that others can read. Empty if there are none.

    Files and folders that do not exist yet are passed over.

    Raises:
        ConfigurationError: every user of the machine may write to one of them.
    """
    for path in (config, secrets, state):
        if _others_may(path, stat.S_IWOTH):
            hint = f"remove write permission: chmod o-w {path}"
            raise ConfigurationError(f"use {path}", "the path is world-writable", hint=hint)
    if _others_may(secrets, stat.S_IROTH | stat.S_IXOTH):
        return (
            f"the Secrets folder {secrets} is world-readable; remove that permission: chmod o-rwx {secrets}"
        )
    return ""


def _others_may(path: Path, rights: int) -> bool:
    try:
        read_only = os.statvfs(path).f_flag & os.ST_RDONLY
        # A ConfigMap or a Secret of Kubernetes is mounted so that nobody can write, whatever its mode says.
        return not read_only and path.stat().st_mode & rights == rights
    except OSError:
        return False
