"""Reads the tokens and AppRole secret IDs of a stored backup. It keeps only a digest of each token."""

import hashlib
import hmac
from collections.abc import Callable
from datetime import datetime
from functools import partial
from itertools import accumulate, chain
from pathlib import PurePath

import msgspec

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, display_id
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.revoked import BackupLogins, Login
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.secrets.diff import engine_folder_of
from bao_backup.flows.secrets.get import read_mounts
from bao_backup.flows.verify.source import SnapshotSource

_CLUSTER = b"core/cluster/local/info"
#: Below the folder of a namespace.
_LEASES = b"sys/expire/id/"
_TOKENS = b"sys/token/id/"
#: Below the folder of an AppRole mount. Roles sort first, so they are read before their secret IDs.
_ROLES = b"role/"
_SECRET_IDS = (b"secret_id/", b"secret_id_local/")


class _Cluster(msgspec.Struct):
    id: str


class _Token(msgspec.Struct):
    id: str
    accessor: str
    parent: str
    #: The API path that created it, without the namespace.
    path: str
    display_name: str
    #: Negative once it is used up, or while the server revokes it.
    num_uses: int
    policies: list[str] | None = None
    meta: dict[str, str] | None = None


class _Lease(msgspec.Struct):
    client_token: str
    expire_time: datetime
    #: None in the lease of a secret.
    auth: dict[str, msgspec.Raw] | None = None


class _Role(msgspec.Struct):
    hmac_key: str


class _SecretId(msgspec.Struct):
    secret_id_accessor: str
    expiration_time: datetime


def read_logins(source: SnapshotSource, keyrings: Keyrings) -> BackupLogins:
    """Read and verify a whole backup, and return its logins. Raises the errors of `read_chunks`."""
    gaps = Gaps()
    collector = read_mounts(source, keyrings, everywhere=True, gaps=gaps)
    backup = BackupLogins(
        namespaces=collector.namespaces,
        mounts={mount.folder: mount for mount in collector.auth_mounts},
        gaps=gaps,
        backup_id=display_id(source.stored.key),
        # By name, because a downloaded safety backup has no receipt.
        is_safety_backup=PurePath(source.stored.key).name.startswith(PRE_RESTORE_KIND),
    )
    reader = _LoginReader(backup, keyrings)
    stream = RecordStream(source)
    for path, value in chain.from_iterable(stream):
        reader.add_record(path, value)
    backup.time = stream.mtime
    backup.raft_index = stream.contents.meta.index
    backup.servers = tuple(server.address for server in stream.contents.meta.servers)
    return backup


class _LoginReader:
    """Fills a `BackupLogins` from records in the order of their storage paths."""

    def __init__(self, backup: BackupLogins, keyrings: Keyrings) -> None:
        self._backup = backup
        self._keyrings = keyrings
        self._mounts_by_path = {mount.full_path: mount for mount in backup.mounts.values()}
        self._open_namespaces = {
            folder: path for path, folder in backup.namespaces.items() if path not in backup.gaps.closed
        }

    def add_record(self, path: bytes, value: bytes) -> None:
        """Add a record if it concerns logins. If it cannot be read, count it in the backup's gaps."""
        add = self._find_handler(path)
        if add is None:
            return
        plaintext = self._backup.gaps.decrypt(self._keyrings, path, value)
        if plaintext is None:
            return
        try:
            add(plaintext)
        except ValueError, RecursionError:
            self._backup.gaps.unknown += 1

    def _find_handler(self, path: bytes) -> Callable[[bytes], None] | None:
        folder = namespace_prefix(path)
        if folder not in self._open_namespaces:
            return None
        if path == _CLUSTER:
            return self._add_cluster
        if path.startswith(folder + _LEASES):
            return self._add_lease
        if path.startswith(folder + _TOKENS):
            return partial(self._add_token, self._open_namespaces[folder])
        return self._find_approle_handler(path)

    def _find_approle_handler(self, path: bytes) -> Callable[[bytes], None] | None:
        mount = self._backup.mounts.get(engine_folder_of(path))
        if mount is None or mount.type != "approle":
            return None
        name = path.removeprefix(mount.folder)
        if name.startswith(_ROLES):
            return partial(self._add_role, name.removeprefix(_ROLES))
        if name.startswith(_SECRET_IDS):
            return partial(self._add_secret_id, mount, path)
        return None

    def _add_cluster(self, plaintext: bytes) -> None:
        self._backup.cluster_id = msgspec.json.decode(plaintext, type=_Cluster).id

    def _add_lease(self, plaintext: bytes) -> None:
        lease = msgspec.json.decode(plaintext, type=_Lease)
        if lease.auth is not None:
            self._add_expiry(_digest(lease.client_token), lease.expire_time)

    def _add_token(self, namespace: str, plaintext: bytes) -> None:
        token = msgspec.json.decode(plaintext, type=_Token)
        if token.num_uses < 0:
            return
        self._backup.logins[_digest(token.id)] = Login(
            namespace,
            token.accessor,
            _describe_owner(token),
            self._find_mount(namespace + token.path),
            parent=_digest(token.parent) if token.parent else None,
        )

    def _add_role(self, name: bytes, plaintext: bytes) -> None:
        key = msgspec.json.decode(plaintext, type=_Role).hmac_key
        self._backup.roles[hmac.new(key.encode(), name, "sha256").hexdigest()] = name.decode()

    def _add_secret_id(self, mount: Mount, path: bytes, plaintext: bytes) -> None:
        """Add a secret ID. Its storage path ends with the HMACs of its role's name and of its value."""
        secret_id = msgspec.json.decode(plaintext, type=_SecretId)
        role = path.split(b"/")[-2].decode()
        if role in self._backup.roles:  # without its role, it cannot log in
            self._backup.logins[path] = Login(
                mount.namespace, secret_id.secret_id_accessor, self._backup.roles[role], mount, role=role
            )
            self._add_expiry(path, secret_id.expiration_time)

    def _add_expiry(self, key: bytes, time: datetime) -> None:
        if time.year > 1:  # Go's zero time means that it never expires
            self._backup.expiries[key] = time.timestamp()

    def _find_mount(self, api_path: str) -> Mount | None:
        for prefix in accumulate(f"{segment}/" for segment in api_path.split("/")):
            if prefix in self._mounts_by_path:
                return self._mounts_by_path[prefix]
        return None


def _describe_owner(token: _Token) -> str:
    """Return the display name, role and policies. An AppRole token's display name is only its mount."""
    role = (token.meta or {}).get("role_name")
    policies = ", ".join(token.policies or ["no policies"])
    return " ".join(filter(None, (token.display_name, role, f"({policies})")))


def _digest(token: str) -> bytes:
    return hashlib.sha256(token.encode()).digest()
