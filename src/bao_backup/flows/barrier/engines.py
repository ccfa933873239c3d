"""Finds the engine of a path in a stored backup, and reads no more of it than that takes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from bao_backup.core.barrier.gaps import Gaps
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.recovery.names import has_names
from bao_backup.flows.barrier.damage import raise_if_damaged
from bao_backup.flows.barrier.secrets import find_mount, read_mounts
from bao_backup.flows.catalog.source import SnapshotSource


def locate(
    source: SnapshotSource, keyrings: Keyrings, namespace: str, path: str, warn: Callable[[str], None]
) -> tuple[Mount, str]:
    """The engine of a path, and the name in it. Raises SecretNotInBackupError.

    If there is none, `warn` is told what could not be read.
    """
    if not namespace:  # the root's mounts are at the beginning of the backup
        with suppress(SecretNotInBackupError):
            return find_mount(read_mounts(source, keyrings, everywhere=False), "", path)
    gaps = Gaps()
    mounts = read_mounts(source, keyrings, everywhere=True, gaps=gaps)
    try:
        return find_mount(mounts, namespace, path)
    except SecretNotInBackupError as error:
        whole = f"{namespace}{path.lstrip('/')}/"
        if closed := next((each for each in gaps.closed if whole.startswith(each)), None):
            why = f"the namespace {closed} is sealed, and its keys were not provided"
            hint = f"pass --namespace-keys {closed[:-1]}=FILE"
            raise SecretNotInBackupError(error.doing, why, hint=hint) from None
        gaps.closed.clear()
        for warning in gaps.warnings:
            warn(f"warning: {source.name}: {warning}")
        raise_if_damaged(source, gaps)
        raise


def check_named(mount: Mount, *, values: bool = True) -> None:
    """Raise ConfigurationError unless this is a KV engine or the policies, or only names are wanted."""
    if not (mount.is_kv or mount.is_policies or (has_names(mount) and not values)):
        why = f"the engine at {mount.path} is of type {mount.type}, and only KV engines have named secrets"
        hint = f"policies are under {POLICIES}; " if mount.type == "system" else ""
        raise ConfigurationError(
            "read secrets", why, hint=f"{hint}secrets list --raw shows its storage entries"
        )
