"""The embedded manager's default state directory, and permission checks for its folders.

Anyone who can write to them controls what is backed up, and where to.
"""

import os
import stat
from pathlib import Path

from bao_backup.core import shell
from bao_backup.core.errors.configuration import ConfigurationError


def default_state_directory() -> Path:
    """Return systemd's StateDirectory, or else the system's or the user's state directory."""
    if systemd_directories := os.environ.get("STATE_DIRECTORY"):
        return Path(systemd_directories.partition(":")[0])
    if os.geteuid() == 0:
        return Path("/var/lib/bao-backup")
    base = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(base) / "bao-backup"


def check_folders(*, config: Path, secrets: Path, state: Path) -> str:
    """Check the folders' permissions. Returns a warning if the Secrets are world-readable, or else "".

    Files and folders that do not exist yet are skipped.

    Raises:
        ConfigurationError: one of them is world-writable.
    """
    for path in (config, secrets, state):
        if _has_permission_bits(path, stat.S_IWOTH):
            hint = f"remove write permission: chmod o-w {shell.operands(str(path))}"
            raise ConfigurationError(f"use {path}", "the path is world-writable", hint=hint)
    if _has_permission_bits(secrets, stat.S_IROTH | stat.S_IXOTH):
        command = f"chmod o-rwx {shell.operands(str(secrets))}"
        return f"the Secrets folder {secrets} is world-readable; remove that permission: {command}"
    return ""


def _has_permission_bits(path: Path, mask: int) -> bool:
    """Whether the path's mode has all bits of `mask`. False on a read-only file system, and on errors."""
    try:
        read_only = os.statvfs(path).f_flag & os.ST_RDONLY
        # Kubernetes mounts ConfigMaps and Secrets read-only, whatever their mode.
        return not read_only and path.stat().st_mode & mask == mask
    except OSError:
        return False
