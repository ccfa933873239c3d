"""Surveys a backup for a drill: the mounts to query, and the features that an isolated server cannot run."""

from collections.abc import Mapping
from contextlib import suppress

import msgspec

from bao_backup.core.barrier.keyring import KEYRING_PATH, Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector, decompress
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.errors.drill import MountsNotServedError
from bao_backup.core.formatting import format_count

#: A server with unreachable audit devices cannot be unsealed, and the drill's server cannot reach any.
#: https://openbao.org/docs/audit/
_AUDIT_TABLES = (b"core/audit", b"core/local-audit")
#: A quota refuses every request on a Unix socket, which has no client address.
_QUOTAS = (b"sys/quotas/rate-limit/", b"sys/quotas/lease-count/")
_PLUGINS = b"core/plugin-catalog/"
_NAMESPACES = b"core/namespaces/"
#: Vault 2 mounts it by itself, and nobody can remove it before a migration.
_VAULT_ONLY_MOUNT_TYPE = "agent_registry"
#: A message lists at most this many mounts.
_MAX_LISTED_MOUNTS = 20


class _AuditTable(msgspec.Struct):
    entries: list[msgspec.Raw] | None = None


class _Namespace(msgspec.Struct):
    path: str
    unlock_key: str = ""


class Survey:
    """Collects mounts, namespaces, plugins, quotas and audit devices from the records of a backup.

    Malformed records are left for the server to handle.
    """

    def __init__(self, keyrings: Keyrings) -> None:
        self.tables = MountCollector()
        #: The storage paths of the records that the drill's copy leaves out.
        self.omitted_paths: list[bytes] = []
        #: The namespaces whose API is locked.
        self.locked_namespaces: list[str] = []
        #: The names in the catalog of external plugins.
        self.plugins: set[str] = set()
        self._keyrings = keyrings
        self._sealed_prefixes: set[bytes] = set()
        self._audit_devices = self._quotas = self._unknown_mounts = 0

    def add(self, path: bytes, value: bytes) -> None:
        """Inspect one record. `value` is as stored, not yet decrypted."""
        if path.startswith(b"logical/"):  # nearly all records
            return
        prefix = namespace_prefix(path)
        name = path[len(prefix) :]
        if name == KEYRING_PATH and prefix not in self._keyrings.prefixes:
            self._sealed_prefixes.add(prefix)
        elif name.startswith(_QUOTAS):
            self.omitted_paths.append(path)
            self._quotas += 1
        elif name.startswith(_PLUGINS):  # NAME, TYPE/NAME or TYPE/NAME/VERSION
            segments = name[len(_PLUGINS) :].decode("utf-8", "replace").split("/")
            self.plugins.add(segments[1] if len(segments) > 1 else segments[0])
        elif name in _AUDIT_TABLES or self.tables.wants(path):
            self._parse_record(path, name, self._keyrings.decrypt(path, value))

    def _parse_record(self, path: bytes, name: bytes, plaintext: bytes | None) -> None:
        """Parse an audit table, a mount or a namespace, if the record could be decrypted."""
        if plaintext is None:
            return
        with suppress(ValueError, RecursionError):
            if name in _AUDIT_TABLES:
                devices = msgspec.json.decode(decompress(plaintext), type=_AuditTable).entries or []
                self._audit_devices += len(devices)
                if devices:
                    self.omitted_paths.append(path)
                return
            self._unknown_mounts += self.tables.add(path, plaintext)
            if name.startswith(_NAMESPACES):
                namespace = msgspec.json.decode(decompress(plaintext), type=_Namespace)
                if namespace.unlock_key:
                    self.locked_namespaces.append(namespace.path)

    @property
    def mounts(self) -> tuple[Mount, ...]:
        """The secret engines and auth methods of all open namespaces."""
        return (*self.tables.mounts, *self.tables.auth_mounts)

    @property
    def sealed_namespaces(self) -> list[str]:
        """The paths of the namespaces whose keys were not provided. Their children are not visible."""
        return sorted(
            path for path, folder in self.tables.namespaces.items() if folder in self._sealed_prefixes
        )

    def not_checked(self) -> list[str]:
        """Return notes on what the drill will skip, as far as that is known before a server starts."""
        notes = [
            f"the sealed namespace {path}: pass its keys with --namespace-keys"
            for path in self.sealed_namespaces
        ]
        if self._unknown_mounts:
            notes.append(
                f"{format_count(self._unknown_mounts, 'mount record')} of unknown format: not queried"
            )
        if self._audit_devices:
            notes.append(
                f"{format_count(self._audit_devices, 'audit device')}: unreachable from the isolated server"
            )
        if self._quotas:
            notes.append(f"{format_count(self._quotas, 'quota')}: would reject the drill's requests")
        return notes

    def not_served(self) -> list[str]:
        """Return notes on what will be unavailable when browsing the backup."""
        plugins = [mount for mount in self.mounts if mount.external or mount.type in self.plugins]
        counts = {"audit device": self._audit_devices, "quota": self._quotas}
        notes = [f"the sealed namespace {path}: pass --namespace-keys" for path in self.sealed_namespaces]
        if plugins:
            notes.append(f"the mounts of external plugins: {_format_mounts(plugins)}")
        notes += [format_count(count, noun) for noun, count in counts.items() if count]
        return notes

    def classify_mount_errors(self, errors: Mapping[Mount, str], server: str) -> list[str]:
        """Return notes on the mounts that are expected to fail. Raises MountsNotServedError for any other.

        `errors` has the error message of each mount that `server` does not serve.
        """
        external = [mount for mount in errors if mount.external or mount.type in self.plugins]
        vault_only = [mount for mount in errors if mount.type == _VAULT_ONLY_MOUNT_TYPE]
        failed = [mount for mount in errors if mount not in {*external, *vault_only}]
        if failed:
            why = (
                f"{server} does not serve {len(failed)} of {len(self.mounts)} mounts: "
                f"{_format_mounts(failed)}"
            )
            if external:
                why += f"; external plugins, not checked: {_format_mounts(external)}"
            details = "\n".join(f"{_format_mounts([mount])}: {message}" for mount, message in errors.items())
            raise MountsNotServedError("query every mount of the backup", why, details=details)
        notes = []
        if external:
            notes.append(f"{_format_mounts(external)}: drills do not run external plugins")
        if vault_only:
            notes.append(f"{_format_mounts(vault_only)}: built into Vault 2, but not into {server}")
        return notes


def _format_mounts(mounts: list[Mount]) -> str:
    listing = ", ".join(f"{mount.full_path} ({mount.type})" for mount in mounts[:_MAX_LISTED_MOUNTS])
    return (
        listing
        if len(mounts) <= _MAX_LISTED_MOUNTS
        else f"{listing} and {len(mounts) - _MAX_LISTED_MOUNTS} more"
    )
