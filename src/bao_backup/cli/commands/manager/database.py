"""Opens the embedded manager's database from another process."""

from pathlib import Path

from bao_backup.adapters.local.database import DATABASE_FILE, Access, Database
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.paths import is_file


def open_state(state: Path, access: Access = Access.READ) -> Database:
    """Open the manager's database, without migrating it. Raises ConfigurationError if it does not exist."""
    file = state / DATABASE_FILE
    if not is_file(file, hint="run this command as the manager's user"):
        hint = (
            "pass the manager's state directory with --state, or start bao-backup serve to create it; "
            "for the operator, add --kubernetes; without a manager, check the backups with "
            "bao-backup health --config FILE"
        )
        raise ConfigurationError(f"open the manager's state {file}", "the file does not exist", hint=hint)
    return Database(file, access)
