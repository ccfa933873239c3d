"""Guesses the kind of a mount from the names of its keys, and which of its entries expire by themselves.

The mount table is encrypted, and users choose the names in KV version 1. So a folder such as `revoked/` only
counts as expiring if the rest of the mount looks like the engine that has it.
"""

import re
from collections.abc import Collection, Mapping
from functools import lru_cache
from typing import NamedTuple

UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: The last segments of part names: the values and names of KV 2, and transient entries.
VALUES = "values"
NAMES = "names"
TRANSIENT = "passing"

KV2 = "kv2"
CUBBYHOLE = "cubbyhole"
PKI = "pki"
APPROLE = "approle"
DYNAMIC = "dynamic"
#: KV 1, or any other secrets engine that is not recognised. Receipts up to 0.10.0 give those no kind.
OTHER_KIND = "other"


class MountKind(NamedTuple):
    """How messages describe a kind of mount and its entries."""

    name: str
    #: The entries that stay until a user deletes them.
    lasting: str
    #: The entries that expire or are tidied. The pattern group named after this kind matches their folders.
    transient: str = ""


MOUNT_KINDS = {
    KV2: MountKind("KV 2 engine", "secrets and their versions"),
    CUBBYHOLE: MountKind("cubbyhole", "secrets", "tokens' secrets and wrapped responses"),
    PKI: MountKind("PKI engine", "issuers, keys or roles", "certificates"),
    "ssh": MountKind("SSH engine", "roles or keys", "one-time passwords"),
    "transit": MountKind("transit engine", "keys"),
    DYNAMIC: MountKind("engine for dynamic credentials", "roles or connections", "pending rollbacks"),
    "identity": MountKind("identity store", "entities, groups or OIDC settings", "rotated public keys"),
    APPROLE: MountKind("AppRole auth method", "roles", "secret ids"),
    "aws": MountKind("AWS auth method", "roles", "access list entries"),
}

#: Each match is a folder whose entries are counted together. KV 2 keeps all below a UUID, and has the key
#: `upgrading` even without secrets. A cubbyhole has a folder for each token, and tokens with a chosen id get
#: a digest.
_ENGINE_FOLDER_PATTERN = re.compile(
    rb"%b/(?:(?P<values>versions/)|(?P<names>metadata/)|(?P<upgrading>upgrading$)|(?P<kv2>[^/]+/)?)"
    rb"|(?P<cubbyhole>[0-9A-Za-z]{24}/)|(?P<digest>[0-9a-f]{40,64}/)"
    rb"|(?P<pki>(?:certs|revoked|acme|cert-metadata|(?:unified-)?delta-wal|unified-revocation"
    rb"|cross-revocation-queue)/)"
    rb"|(?P<ssh>otp/(?=[0-9a-f]{64}$))|(?P<dynamic>wal/(?=%b$))|(?P<identity>oidc_tokens/public_keys/)"
    % (UUID, UUID)
)
_AUTH_FOLDER_PATTERN = re.compile(
    rb"(?P<approle>(?:accessor|secret_id)(?:_local)?/)|(?P<aws>whitelist/identity/|blacklist/roletag/)"
)
#: Keys that only PKI, and the AWS auth method, write.
_PKI_MARKER_KEY = "config/legacyMigrationBundleLog"
_AWS_MARKER_KEY = "config/version"
#: Folders that contain a marker key or a group.
_NESTED_FOLDERS = ("config", "oidc_tokens")
#: All top-level names of some engines. A group begins with a colon.
_SSH_NAMES = {":ssh", "salt", "roles", "config", "keys", "public_key"}
_TRANSIT_NAMES = {"policy", "archive", "config", "import"}
_DYNAMIC_NAMES = {":dynamic", "config", "role", "roles", "static-role", "static-roles", "salt", "library"}
_DYNAMIC_NAMES |= {"checkout", "password", "policy", "roleset", "static-account"}
_IDENTITY_NAMES = {"oidc_tokens", "oidc_provider"}
_KNOWN_NAMES = {
    _PKI_MARKER_KEY,
    _AWS_MARKER_KEY,
    "role_id",
    *_SSH_NAMES,
    *_TRANSIT_NAMES,
    *_DYNAMIC_NAMES,
    *_IDENTITY_NAMES,
}
#: After this many names outside any group, an engine is assumed to be KV 1, and no more keys are inspected.
_MAX_INSPECTED_NAMES = 64


@lru_cache(maxsize=1024)
def _add_name(seen: frozenset[str], name: str) -> frozenset[str]:
    """Return `seen` with `name` added. Cached, so that thousands of mounts share a few sets."""
    return seen | {name}


class MountKeys:
    """Classifies the keys of one mount, and guesses the mount's kind from them."""

    __slots__ = ("_inspected", "_is_auth", "_last_token_folder", "_random_folders", "_seen", "_token_folders")

    def __init__(self, *, auth: bool) -> None:
        self._is_auth = auth
        #: The groups and the known names. "?" stands for all other names.
        self._seen = frozenset[str]()
        self._inspected = 0
        #: Folders that may belong to a token: the last one, their number, and how many have a random id.
        self._last_token_folder = b""
        self._token_folders = 0
        self._random_folders = 0

    def classify(self, key: bytes, start: int) -> tuple[str, bytes]:
        """Record a storage key, and return its group and the prefix of the keys that share this group.

        A group is a set of entries that are counted together, such as the "values" of KV 2. It is "" for a
        key outside all groups. The prefix is empty if no other key is known to share the group. `start` is
        the position in `key` where the mount's prefix ends.
        """
        if self._inspected >= _MAX_INSPECTED_NAMES and not self._is_auth:
            return "", key[:start]
        pattern = _AUTH_FOLDER_PATTERN if self._is_auth else _ENGINE_FOLDER_PATTERN
        if folder := pattern.match(key, start):
            group = folder.lastgroup
            self._seen = _add_name(self._seen, f":{group}")
            if group == CUBBYHOLE and (folder_name := folder.group()) != self._last_token_folder:
                self._last_token_folder = folder_name
                self._token_folders += 1
                if folder_name not in (folder_name.lower(), folder_name.upper()):  # mixed case
                    self._random_folders += 1
            if group is None:  # a key directly in the folder of KV 2
                return "", b""
            if group in (KV2, "upgrading", "digest"):
                group = ""
            return group, key[: folder.end()]
        path = key[start:].decode("latin-1")
        first_segment, slash, _ = path.partition("/")
        name = path if path in _KNOWN_NAMES else first_segment
        is_known = name in _KNOWN_NAMES and first_segment[:1] != ":"
        self._seen = _add_name(self._seen, name if is_known else "?")
        self._inspected += 1
        end = start + len(first_segment) + 1
        if first_segment in _NESTED_FOLDERS:
            return "", key[: key.find(b"/", end) + 1]
        return "", key[:end] if slash else b""

    @property
    def kind(self) -> str:
        """The guessed kind: a key of `MOUNT_KINDS`, or `OTHER_KIND`. Empty for an unknown auth method.

        Only `find_cubbyhole` detects a cubbyhole.
        """
        seen = self._seen
        if self._is_auth:
            if seen & {":approle", "role_id"}:
                return APPROLE
            return "aws" if seen & {":aws", _AWS_MARKER_KEY} else ""
        candidates = {
            KV2: bool(seen & {":values", ":names", ":upgrading"}),
            PKI: _PKI_MARKER_KEY in seen,
            "identity": seen >= _IDENTITY_NAMES,
            "ssh": {"salt", "roles"} <= seen <= _SSH_NAMES,
            DYNAMIC: {":dynamic", "config"} <= seen <= _DYNAMIC_NAMES,
            "transit": {"policy", "archive"} <= seen <= _TRANSIT_NAMES,
        }
        return next((kind for kind, matches in candidates.items() if matches), OTHER_KIND)

    def may_be_cubbyhole(self, token_count: int) -> bool:
        """Whether the mount looks like a cubbyhole, which has one folder for each token that uses it.

        All its folders must be named like ids, and most of the ids must look random. There must be no more
        such folders than `token_count`, the number of tokens in the namespace.
        """
        only_ids = self._seen <= {":cubbyhole", ":digest"}
        return (
            only_ids and 2 * self._random_folders > self._token_folders and self._token_folders <= token_count
        )


def find_cubbyhole(mounts: Mapping[str, MountKeys], local_mounts: Collection[str], token_count: int) -> str:
    """Return the name of a namespace's cubbyhole mount, or "" if it cannot be identified.

    Args:
        mounts: the namespace's mounts that have entries, by name.
        local_mounts: the names of its local mounts, of which the cubbyhole is one. Only OpenBao shows them.
        token_count: the number of its tokens.
    """
    if len(local_mounts) == 1:
        return next(iter(local_mounts))
    candidates = [
        name
        for name, keys in mounts.items()
        if (name in local_mounts or not local_mounts) and keys.may_be_cubbyhole(token_count)
    ]
    candidates = candidates or [name for name in local_mounts if name not in mounts]
    return candidates[0] if len(candidates) == 1 else ""
