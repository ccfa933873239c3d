"""Finds the programs on this machine, and what of it the service could not reach."""

import os
import stat
import sys
from collections.abc import Collection, Iterator
from pathlib import Path

from bao_backup.adapters.drill.programs import find_program
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.errors.drill import DrillServerMissingError
from bao_backup.core.policies.file import SERVICE_USER
from bao_backup.core.server.nodes import Leader
from bao_backup.core.setup.layout import UNIT
from bao_backup.core.setup.scheduler import is_hidden_from_service
from bao_backup.host.ownership import intended_reader
from bao_backup.host.paths import may_be_file

_ENABLED_UNIT = Path("/etc/systemd/system/multi-user.target.wants", UNIT)
#: The folder that the package's unit serves.
_DEFAULT_FOLDER = Path("/etc/bao-backup")
_INSTALL_HINT = (
    "use cron, or install the Debian package, or install with umask 022 and"
    " PIPX_HOME=/opt/pipx PIPX_BIN_DIR=/usr/local/bin, and give pipx a --python outside /root and /home"
)


def own_command() -> tuple[str, ...]:
    """Return the absolute command that starts this installation."""
    script = Path(sys.executable).with_name("bao-backup")
    return (str(script),) if script.exists() else (sys.executable, "-m", "bao_backup")


def installation_warnings() -> list[str]:
    """Return a warning if the service could not run this installation."""
    files = (own_command()[0], sys.executable, __file__)
    closed = next(filter(is_closed_to_service, files), None)
    if closed is None:
        return []
    return [
        f"the systemd service could not run this installation, as it cannot read {closed}: {_INSTALL_HINT}"
    ]


def is_closed_to_service(file: str) -> bool:
    """Whether the unit hides this existing file, or its modes keep other users from reading it."""
    real = Path(file).resolve()
    can_enter = all(folder.stat().st_mode & stat.S_IXOTH for folder in real.parents)
    can_read = can_enter and real.stat().st_mode & stat.S_IROTH
    return is_hidden(file) or not can_read


def is_hidden(path: str | Path) -> bool:
    """Whether the unit's sandbox hides this path, or where it leads."""
    return is_hidden_from_service(str(path)) or is_hidden_from_service(os.path.realpath(path))


def is_shared_with_service(folder: Path) -> bool:
    """Whether the service can read what is written into this folder, as after installing the package."""
    reader = intended_reader(folder)
    return reader is not None and reader.group == SERVICE_USER


def find_other_service(folder: Path) -> Path | None:
    """Return the folder that the host's service is enabled for, if it is another. All units have one name."""
    unit_folder = Path(os.path.realpath(_ENABLED_UNIT)).parent
    served = _DEFAULT_FOLDER if unit_folder.parts[-2:] == ("systemd", "system") else unit_folder
    return served if may_be_file(_ENABLED_UNIT) and served.resolve() != folder.resolve() else None


def own_parts(path: Path, own: Collection[Path]) -> Iterator[Path]:
    """Yield the largest files and folders at or below `path` that hold nothing but the `own` paths.

    An own path need not exist yet, but its folder must.
    """
    if path in own:
        yield path
    elif any(path in file.parents for file in own):
        entries = sorted({*path.iterdir(), *(file for file in own if file.parent == path)})
        parts = [part for entry in entries for part in own_parts(entry, own)]
        yield from [path] if parts == entries else parts


def find_drill_program(leader: Leader) -> str | None:
    """Return the path of a program on the PATH that can load this cluster's backups, if there is one."""
    try:
        return str(find_program(None, Release(product=leader.product, version=leader.version)).path)
    except DrillServerMissingError:
        return None
