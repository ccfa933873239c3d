"""Guesses the kind of a mount from the names of its keys, and which of its entries expire by themselves.

The mount table is encrypted, and users choose the names in KV version 1. So a folder such as `revoked/` only
counts as expiring if the rest of the mount looks like the engine that has it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import lru_cache
from typing import NamedTuple

UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: The last segments of part names: the values and names of KV 2, and transient entries.
VALUES = "values"
NAMES = "names"
PASSING = "passing"

KV2 = "kv2"
CUBBYHOLE = "cubbyhole"
PKI = "pki"
APPROLE = "approle"
DYNAMIC = "dynamic"


class Kind(NamedTuple):
    """How messages describe a kind of mount and its entries."""

    name: str
    #: The entries that stay until a user deletes them.
    lasting: str
    #: The entries that expire or are tidied. The pattern group named after this kind matches their folders.
    passing: str = ""


KINDS = {
    KV2: Kind("KV 2 engine", "secrets and their versions"),
    CUBBYHOLE: Kind("cubbyhole", "secrets", "tokens' secrets and wrapped responses"),
    PKI: Kind("PKI engine", "issuers, keys or roles", "certificates"),
    "ssh": Kind("SSH engine", "roles or keys", "one-time passwords"),
    "transit": Kind("transit engine", "keys"),
    DYNAMIC: Kind("engine for dynamic credentials", "roles or connections", "pending rollbacks"),
    "identity": Kind("identity store", "entities, groups or OIDC settings", "rotated public keys"),
    APPROLE: Kind("AppRole auth method", "roles", "secret ids"),
    "aws": Kind("AWS auth method", "roles", "access list entries"),
}

#: Each match is a folder whose entries are counted together. KV 2 keeps all below a UUID, a cubbyhole has a
#: folder for each token, and tokens with a chosen id get a digest.
_OF_ENGINE = re.compile(
    rb"%b/(?:(?P<values>versions/)|(?P<names>metadata/)|(?P<kv2>[^/]+/)?)"
    rb"|(?P<cubbyhole>[0-9A-Za-z]{24}/)|(?P<digest>[0-9a-f]{40,64}/)"
    rb"|(?P<pki>(?:certs|revoked|acme|cert-metadata|(?:unified-)?delta-wal|unified-revocation"
    rb"|cross-revocation-queue)/)"
    rb"|(?P<ssh>otp/(?=[0-9a-f]{64}$))|(?P<dynamic>wal/(?=%b$))|(?P<identity>oidc_tokens/public_keys/)"
    % (UUID, UUID)
)
_OF_LOGIN = re.compile(
    rb"(?P<approle>(?:accessor|secret_id)(?:_local)?/)|(?P<aws>whitelist/identity/|blacklist/roletag/)"
)
#: Keys that only PKI, and the AWS auth method, write.
_OF_PKI = "config/legacyMigrationBundleLog"
_OF_AWS = "config/version"
#: Folders that contain a marker key or a group.
_NESTED = ("config", "oidc_tokens")
#: All top-level names of some engines. A group begins with a colon.
_OF_SSH = {":ssh", "salt", "roles", "config", "keys", "public_key"}
_OF_TRANSIT = {"policy", "archive", "config", "import"}
_OF_DYNAMIC = {":dynamic", "config", "role", "roles", "static-role", "static-roles", "salt", "library"}
_OF_DYNAMIC |= {"checkout", "password", "policy", "roleset", "static-account"}
_OF_IDENTITY = {"oidc_tokens", "oidc_provider"}
_KNOWN = {_OF_PKI, _OF_AWS, "role_id", *_OF_SSH, *_OF_TRANSIT, *_OF_DYNAMIC, *_OF_IDENTITY}
#: After this many names outside any group, an engine is assumed to be KV 1, and no more keys are inspected.
_MOST_LOOKS = 64


@lru_cache(maxsize=1024)
def _joined(seen: frozenset[str], name: str) -> frozenset[str]:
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

    def group_of(self, key: bytes, start: int) -> tuple[str, bytes]:
        """Record a key, and return its group and the prefix of the keys that share this group.

        `start` is the position in `key` where the mount's prefix ends.
        """
        if self._inspected >= _MOST_LOOKS and not self._is_auth:
            return "", key[:start]
        pattern = _OF_LOGIN if self._is_auth else _OF_ENGINE
        if folder := pattern.match(key, start):
            group = folder.lastgroup
            self._seen = _joined(self._seen, f":{group}")
            if group == CUBBYHOLE and (folder_name := folder.group()) != self._last_token_folder:
                self._last_token_folder = folder_name
                self._token_folders += 1
                if folder_name not in (folder_name.lower(), folder_name.upper()):  # mixed case
                    self._random_folders += 1
            if group is None:  # a key directly in the folder of KV 2
                return "", b""
            if group in (KV2, "digest"):
                group = ""
            return group, key[: folder.end()]
        path = key[start:].decode("latin-1")
        first_segment, slash, _ = path.partition("/")
        name = path if path in _KNOWN else first_segment
        is_known = name in _KNOWN and first_segment[:1] != ":"
        self._seen = _joined(self._seen, name if is_known else "?")
        self._inspected += 1
        end = start + len(first_segment) + 1
        if first_segment in _NESTED:
            return "", key[: key.find(b"/", end) + 1]
        return "", key[:end] if slash else b""

    @property
    def kind(self) -> str:
        """The guessed kind: a key of `MOUNT_KINDS`, or empty. Only `find_cubbyhole` detects a cubbyhole."""
        seen = self._seen
        if self._is_auth:
            if seen & {":approle", "role_id"}:
                return APPROLE
            return "aws" if seen & {":aws", _OF_AWS} else ""
        candidates = {
            KV2: bool(seen & {":values", ":names"}),
            PKI: _OF_PKI in seen,
            "identity": seen >= _OF_IDENTITY,
            "ssh": {"salt", "roles"} <= seen <= _OF_SSH,
            DYNAMIC: {":dynamic", "config"} <= seen <= _OF_DYNAMIC,
            "transit": {"policy", "archive"} <= seen <= _OF_TRANSIT,
        }
        return next((kind for kind, matches in candidates.items() if matches), "")

    def may_be_cubbyhole(self, tokens: int) -> bool:
        """Whether the mount has only token folders, mostly with random ids, and at most `token_count`."""
        only_ids = self._seen <= {":cubbyhole", ":digest"}
        return only_ids and 2 * self._random_folders > self._token_folders and self._token_folders <= tokens


def find_cubbyhole(mounts: Mapping[str, MountKeys], local: Collection[str], tokens: int) -> str:
    """Return the name of a namespace's cubbyhole mount, or "" if it cannot be identified.

    Args:
        mounts: the namespace's mounts that have entries, by name.
        local: the names of its local mounts, of which the cubbyhole is one. Only OpenBao shows them.
        tokens: the number of its tokens.
    """
    if len(local) == 1:
        return next(iter(local))
    candidates = [
        name
        for name, keys in mounts.items()
        if (name in local or not local) and keys.may_be_cubbyhole(tokens)
    ]
    candidates = candidates or [name for name in local if name not in mounts]
    return candidates[0] if len(candidates) == 1 else ""
