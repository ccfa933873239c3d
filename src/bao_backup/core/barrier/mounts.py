"""Finds the namespaces and mounts of a snapshot, and where each secret engine stores its records.

OpenBao stores a record for each mount, Vault one table for all (`vault/mount.go`). The folder of a namespace
has the same structure.
"""

import zlib
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.values import Value

#: The storage paths of namespaces and mounts begin like this, after the namespace's folder.
_TABLES = (b"core/mounts", b"core/local-mounts")
_AUTH_TABLES = (b"core/auth", b"core/local-auth")
_NAMESPACES = b"core/namespaces/"
#: The first byte of a value that is compressed with gzip (`sdk/helper/compressutil`).
_GZIP_CANARY = b"G"
_GZIP_WBITS = 31
#: A table of 100,000 mounts has some 50 MB.
_MAX_TABLE_BYTES = 256 << 20
#: The engines whose secrets can be read by name.
KV_TYPES = frozenset({"kv", "generic", "ns_kv"})
#: The engines that every namespace has.
_BUILT_IN_TYPES = frozenset({"system", "identity", "cubbyhole", "agent_registry"})
_TTL_FIELDS = ("default_lease_ttl", "max_lease_ttl")
#: The API's path of ACL policies.
POLICIES = "sys/policies/acl/"


class Mount(Value, frozen=True, kw_only=True):
    """A secrets engine or auth method, and where its records are stored."""

    #: "" for the root namespace, otherwise such as "team/sub/".
    namespace: str = ""
    #: Such as "secret/".
    path: str
    type: str
    #: 2 for a versioned KV engine, 1 for every other engine.
    version: int = 1
    #: The folder of its records, such as `logical/<uuid>/`.
    folder: bytes
    #: Whether an external plugin served it.
    external: bool = False
    #: Whether the server was removing or moving it, or its namespace.
    tainted: bool = False
    #: The lease TTLs that it was tuned with, as (name, nanoseconds).
    lifetimes: tuple[tuple[str, int], ...] = ()
    #: The id by which aliases, MFA rules and templates refer to it. Re-enabling a mount changes it.
    accessor: str = ""

    @property
    def is_kv(self) -> bool:
        """Whether its secrets can be read by name."""
        return self.type in KV_TYPES

    @property
    def is_built_in(self) -> bool:
        """Whether every namespace has it."""
        return self.type in _BUILT_IN_TYPES

    @property
    def is_policies(self) -> bool:
        """Whether it is the pseudo-mount for a namespace's ACL policies, which are stored like KV 1."""
        return self.path == POLICIES

    @property
    def full_path(self) -> str:
        """The mount path, prefixed with its namespace."""
        return self.namespace + self.path

    @property
    def engine_folder(self) -> bytes:
        """The storage folder that the server assigned. For KV 2, `folder` is a subfolder of it."""
        return self.folder if self.version == 1 else self.folder[: self.folder.rindex(b"/", 0, -1) + 1]

    def unversioned_name(self, path: bytes) -> str | None:
        """Return the name of the KV 1 secret at a storage path of this engine. None for a KV 2 record.

        An engine that is being upgraded to version 2 has records of both versions.
        """
        if self.version == 2 and path.startswith(self.folder):
            return None
        return path[len(self.engine_folder) :].decode("utf-8", "replace")


class _Entry(msgspec.Struct):
    """A mount, as Go encodes it."""

    path: str
    type: str
    uuid: str
    accessor: str = ""
    backend_aware_uuid: str = ""
    options: dict[str, Any] | None = None
    namespace_id: str = ""
    running_sha256: str = ""
    tainted: bool = False
    description: str = ""
    config: dict[str, Any] = {}
    local: bool = False
    seal_wrap: bool = False
    external_entropy_access: bool = False
    plugin_version: str = ""


#: The fields of an entry that users set when they enable or tune the mount.
_SETTING_FIELDS = (
    "description",
    "options",
    "config",
    "local",
    "seal_wrap",
    "external_entropy_access",
    "plugin_version",
)


class _Table(msgspec.Struct):
    entries: list[_Entry] | None = None


class _Namespace(msgspec.Struct):
    path: str
    tainted: bool = False
    custom_metadata: dict[str, str] | None = None


class MountCollector:
    """Collects mounts and namespaces from the stream of decrypted records."""

    def __init__(self) -> None:
        self._namespaces = {b"": ""}
        self._tainted = {b"": False}
        #: Path of a namespace -> its custom metadata.
        self.metadata: dict[str, dict[str, str]] = {}
        self._entries: list[tuple[bytes, _Entry]] = []
        self._auth_entries: list[tuple[bytes, _Entry]] = []

    @staticmethod
    def wants(path: bytes) -> bool:
        """Whether the record at this path describes mounts or namespaces."""
        return path[len(namespace_prefix(path)) :].startswith((*_TABLES, *_AUTH_TABLES, _NAMESPACES))

    def add(self, path: bytes, plaintext: bytes) -> int:
        """Add the mounts or the namespace in a decrypted record for which `wants` returned True.

        Returns the number of skipped entries: Vault Enterprise's mounts in namespaces, or 1 if the record
        cannot be parsed.
        """
        prefix = namespace_prefix(path)
        name = path[len(prefix) :]
        plaintext = decompress(plaintext)
        entries = self._auth_entries if name.startswith(_AUTH_TABLES) else self._entries
        try:
            if name.startswith(_NAMESPACES):
                folder = b"namespaces/" + name[len(_NAMESPACES) :] + b"/"
                namespace = msgspec.json.decode(plaintext, type=_Namespace)
                self._namespaces[folder] = namespace.path
                self._tainted[folder] = namespace.tainted
                self.metadata[namespace.path] = namespace.custom_metadata or {}
            elif name in _TABLES or name in _AUTH_TABLES:
                table = msgspec.json.decode(plaintext, type=_Table).entries or []
                # Vault Enterprise has the mounts of all namespaces in one table, and their data elsewhere.
                supported = [
                    (prefix, entry) for entry in table if prefix or entry.namespace_id in ("", "root")
                ]
                entries += supported
                return len(table) - len(supported)
            else:
                entries.append((prefix, msgspec.json.decode(plaintext, type=_Entry)))
        except ValueError, RecursionError:
            return 1
        return 0

    @property
    def namespaces(self) -> dict[str, bytes]:
        """Path of a namespace -> the folder of its records. The root namespace has the path ""."""
        return {path: folder for folder, path in self._namespaces.items()}

    @property
    def mounts(self) -> tuple[Mount, ...]:
        """All secrets engines, sorted by namespace and path."""
        mounts = [
            self._build_mount(prefix, entry) for prefix, entry in self._entries if prefix in self._namespaces
        ]
        return tuple(sorted(mounts, key=lambda mount: (mount.namespace, mount.path)))

    @property
    def auth_mounts(self) -> tuple[Mount, ...]:
        """All auth methods, sorted by namespace and path. Their paths begin with "auth/"."""
        mounts = [
            replace(
                self._build_mount(prefix, entry),
                path=f"auth/{entry.path}",
                folder=prefix + f"auth/{entry.uuid}/".encode(),
            )
            for prefix, entry in self._auth_entries
            if prefix in self._namespaces
        ]
        return tuple(sorted(mounts, key=lambda mount: (mount.namespace, mount.path)))

    @property
    def policy_mounts(self) -> tuple[Mount, ...]:
        """A pseudo-mount for the ACL policies of each open namespace."""
        return tuple(
            replace(mount, path=POLICIES, type="policy", folder=mount.folder + b"policy/")
            for mount in self.mounts
            if mount.type == "system"
        )

    def mount_settings(self, mount: Mount) -> dict[str, Any]:
        """Return the settings that an engine or auth method was enabled and tuned with, as stored."""
        uuid = mount.engine_folder.decode().split("/")[-2]
        entry = next(
            candidate for _, candidate in (*self._entries, *self._auth_entries) if candidate.uuid == uuid
        )
        return {name: getattr(entry, name) for name in _SETTING_FIELDS}

    def all_settings(self) -> dict[bytes, dict[str, Any]]:
        """Return the `mount_settings` of all engines and auth methods, by their `engine_folder`."""
        entries = {
            self._build_mount(prefix, entry).engine_folder: entry
            for prefix, entry in self._entries
            if prefix in self._namespaces
        }
        for prefix, entry in self._auth_entries:
            if prefix in self._namespaces:
                entries[prefix + f"auth/{entry.uuid}/".encode()] = entry
        return {
            folder: {name: getattr(entry, name) for name in _SETTING_FIELDS}
            for folder, entry in entries.items()
        }

    def _build_mount(self, prefix: bytes, entry: _Entry) -> Mount:
        """Convert a mount table entry of the namespace whose storage folder is `prefix`."""
        versioned = str((entry.options or {}).get("version", "")) == "2"
        folder = prefix + b"logical/" + entry.uuid.encode() + b"/"
        if versioned:
            folder += entry.backend_aware_uuid.encode() + b"/"
        if entry.path == "sys/":
            folder = prefix + b"sys/"
        ttls = {name: entry.config.get(name) for name in _TTL_FIELDS}
        return Mount(
            namespace=self._namespaces[prefix],
            path=entry.path,
            type=entry.type.removeprefix("ns_"),
            version=2 if versioned else 1,
            folder=folder,
            accessor=entry.accessor,
            external=bool(entry.running_sha256),
            tainted=entry.tainted or self._tainted[prefix],
            lifetimes=tuple((name, ttl) for name, ttl in ttls.items() if isinstance(ttl, int) and ttl),
        )


def decompress(value: bytes) -> bytes:
    """Decompress a value that the server compressed with gzip. Any other value is returned unchanged."""
    if not value.startswith(_GZIP_CANARY):
        return value
    try:
        decompressor = zlib.decompressobj(_GZIP_WBITS)
        decompressed = decompressor.decompress(value[1:], _MAX_TABLE_BYTES)
    except zlib.error:
        return value
    return decompressed if decompressor.eof else value
