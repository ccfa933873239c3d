"""Resolves where a restore writes: at the backup's own path, or at the path given with `--into`."""

from typing import NamedTuple

from bao_backup.core.barrier.mounts import POLICIES, Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError


class RestoreLocation(NamedTuple):
    """A folder in a server, or one item in it. All paths begin at the root namespace."""

    #: The namespace in which the engine is looked up. The path may continue through child namespaces.
    namespace: str
    #: Ends with a slash.
    folder: str
    #: Empty for the whole folder.
    name: str = ""
    #: The engine that it must be in. Empty: any KV engine.
    engine: str = ""
    #: The hint to show if the engine does not exist.
    hint: str = ""
    #: The KV version of the backup's engine.
    version: int = 1

    @property
    def path(self) -> str:
        """The whole path."""
        return self.folder + self.name

    @property
    def policies_path(self) -> str:
        """The path of the namespace's policies if this is a policy location. Empty for secrets."""
        return self.engine if self.engine.endswith(POLICIES) else ""


def resolve_location(
    mount: Mount, name: str, *, recursive: bool, into: str = "", namespace: str = ""
) -> RestoreLocation:
    """Return the location to restore a secret or a folder to. Raises ConfigurationError.

    Args:
        mount: its engine in the backup.
        name: its path in that engine.
        recursive: whether it is a folder.
        into: another path. It is relative to `namespace`, unless it begins with a slash. For one secret, a
            trailing slash keeps the secret's name.
        namespace: the selected namespace.
    """
    if not recursive and (not name or name.endswith("/")):
        hint = "use --recursive; for a single item, name it without a final slash"
        raise SecretNotInBackupError(f"read {mount.path}{name}", "the path is a folder", hint=hint)
    if into:
        namespace = "" if into.startswith("/") else namespace
        path = namespace + into.removeprefix("/")
        engine = ""
        _validate_into_path(into)
        if path.endswith("/") and not recursive:
            path += name.rpartition("/")[2]
        hint = "check the --into path, or create the engine with bao secrets enable"
    else:
        namespace = mount.namespace
        path = mount.full_path + name
        engine = mount.full_path
        hint = "if it has moved, use --into; if it was disabled by accident, use --enable"
    if recursive:
        path = path.removesuffix("/") + "/"
    if mount.is_policies:
        prefix, separator, policy_name = f"/{path}".partition(f"/{POLICIES}")
        if not separator:
            why = f"a policy can only be restored under {POLICIES}"
            raise ConfigurationError(f"restore into {into}", why, hint=f"use --into {POLICIES}NAME")
        engine = f"{prefix}/{POLICIES}"[1:]
        path = engine + policy_name.lower()  # as servers do
    folder, slash, basename = path.rpartition("/")
    return RestoreLocation(namespace, folder + slash, basename, engine, hint, mount.version)


def _validate_into_path(into: str) -> None:
    if {"", ".", ".."} & set(into.removeprefix("/").removesuffix("/").split("/")):
        why = 'the path has an empty, "." or ".." segment'
        raise ConfigurationError(
            f"restore into {into}", why, hint="use the same path as for kv put: ENGINE/FOLDER"
        )
