"""Hints for the errors of a backup lookup, phrased for the caller's interface."""

from typing import Protocol

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup


class LookupHints(Protocol):
    """Builds next-step hints for one interface: the command line, a document or the API."""

    def read_from(self, target: str) -> str:
        """Return how to repeat the request with only this target."""
        ...

    def restore_key(self, key: str) -> str:
        """Return how to repeat a restore with this key instead of "latest"."""
        ...

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:
        """Return how to repair the backup in the target `into` by copying it from the target `source`.

        `decrypts` means that the copy must be decrypted on the way, which needs an age identity.
        """
        ...


class DocumentLookupHints:
    """Hints that name the fields of an OpenBaoRestore."""

    def read_from(self, target: str) -> str:
        """See `LookupHints.read_from`."""
        return f"to read it there, set spec.source.targetName to {target}"

    def restore_key(self, key: str) -> str:
        """See `LookupHints.restore_key`."""
        return f"set spec.source.key to {key}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:  # noqa: ARG002
        """See `LookupHints.repair`."""
        options = f"--target-name {shell.quote(source)} --into {shell.quote(into)}"
        if decrypts:
            options += " --identity FILE"
        return f"bao-backup copy repairs it, with {options}"
