"""Tells the caller of a lookup how to use another target, in the terms of its own interface."""

from __future__ import annotations

from typing import Protocol

from bao_backup.core.catalog.backups import StoredBackup


class Advice(Protocol):
    """The next steps for a command, a document or a program."""

    def read_from(self, target: str) -> str:
        """How to repeat the request with this target alone."""
        ...

    def restore_key(self, key: str) -> str:
        """How to repeat a restore with this key in place of "latest"."""
        ...

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:
        """How to copy this backup from one target into another. `decrypts`: that needs an identity."""
        ...


class DocumentAdvice:
    """For an OpenBaoRestore."""

    def read_from(self, target: str) -> str:
        """As of Advice."""
        return f"to read it there, set spec.source.targetName to {target}"

    def restore_key(self, key: str) -> str:
        """As of Advice."""
        return f"set spec.source.key to {key}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:  # noqa: ARG002
        """As of Advice."""
        options = f"--target-name {source} --into {into}" + " --identity FILE" * decrypts
        return f"bao-backup copy repairs it, with {options}"
