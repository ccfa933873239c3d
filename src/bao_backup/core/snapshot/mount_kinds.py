"""Guesses the kind of a mount from the names of its keys, and which of its entries expire by themselves.

The mount table is encrypted, and people choose the names in KV version 1. So a folder such as `revoked/` only
counts as expiring if the rest of the mount looks like the engine that has it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import lru_cache
from typing import NamedTuple

UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: The last words of parts' names: values and names of KV 2, and entries that come and go by themselves.
VALUES, NAMES, PASSING = "values", "names", "passing"
KV2, CUBBYHOLE, PKI, APPROLE, DYNAMIC = "kv2", "cubbyhole", "pki", "approle", "dynamic"


class Kind(NamedTuple):
    """A kind of mount, in words for people."""

    name: str
    #: What stays in it until somebody deletes it.
    lasting: str
    #: What expires in it, or is tidied. Its folders are the group of this kind in the patterns below.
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
_OF_PKI, _OF_AWS = "config/legacyMigrationBundleLog", "config/version"
#: Folders that hold such a key, or a group.
_NESTED = ("config", "oidc_tokens")
#: All top-level names of some engines. A group begins with a colon.
_OF_SSH = {":ssh", "salt", "roles", "config", "keys", "public_key"}
_OF_TRANSIT = {"policy", "archive", "config", "import"}
_OF_DYNAMIC = {":dynamic", "config", "role", "roles", "static-role", "static-roles", "salt", "library"}
_OF_DYNAMIC |= {"checkout", "password", "policy", "roleset", "static-account"}
_OF_IDENTITY = {"oidc_tokens", "oidc_provider"}
_KNOWN = {_OF_PKI, _OF_AWS, "role_id", *_OF_SSH, *_OF_TRANSIT, *_OF_DYNAMIC, *_OF_IDENTITY}
#: After so many looks at other names an engine is taken for KV 1, and the rest is not looked at.
_MOST_LOOKS = 64


@lru_cache(maxsize=1024)
def _joined(seen: frozenset[str], name: str) -> frozenset[str]:
    """Thousands of mounts share a few sets."""
    return seen | {name}


class MountKeys:
    """What the keys of one mount have shown so far."""

    __slots__ = ("_auth", "_looks", "_random", "_seen", "_token", "_tokens")

    def __init__(self, *, auth: bool) -> None:
        self._auth = auth
        #: The groups and the known names. "?" stands for all other names.
        self._seen = frozenset[str]()
        self._looks = 0
        #: Folders that may be a token's: the last one, their number, and how many have a random id.
        self._token = b""
        self._tokens = self._random = 0

    def group_of(self, key: bytes, start: int) -> tuple[str, bytes]:
        """The group of a key whose mount ends at `start`, and the prefix of the keys that share it."""
        if self._looks >= _MOST_LOOKS and not self._auth:
            return "", key[:start]
        if folder := (_OF_LOGIN if self._auth else _OF_ENGINE).match(key, start):
            group = folder.lastgroup
            self._seen = _joined(self._seen, f":{group}")
            if group == CUBBYHOLE and (name := folder.group()) != self._token:
                self._token, self._tokens = name, self._tokens + 1
                self._random += name not in (name.lower(), name.upper())
            if group is None:  # a key directly in the folder of KV 2
                return "", b""
            return "" if group in (KV2, "digest") else group, key[: folder.end()]
        path = key[start:].decode("latin-1")
        word, slash, _ = path.partition("/")
        known = path if path in _KNOWN else word
        self._seen = _joined(self._seen, known if known in _KNOWN and word[:1] != ":" else "?")
        self._looks += 1
        end = start + len(word) + 1
        if word in _NESTED:
            return "", key[: key.find(b"/", end) + 1]
        return "", key[:end] if slash else b""

    @property
    def kind(self) -> str:
        """One of `KINDS`, or empty. Only `find_cubbyhole` tells a cubbyhole."""
        seen = self._seen
        if self._auth:
            return APPROLE if seen & {":approle", "role_id"} else "aws" if seen & {":aws", _OF_AWS} else ""
        found = {
            KV2: bool(seen & {":values", ":names"}),
            PKI: _OF_PKI in seen,
            "identity": seen >= _OF_IDENTITY,
            "ssh": {"salt", "roles"} <= seen <= _OF_SSH,
            DYNAMIC: {":dynamic", "config"} <= seen <= _OF_DYNAMIC,
            "transit": {"policy", "archive"} <= seen <= _OF_TRANSIT,
        }
        return next((kind for kind, fits in found.items() if fits), "")

    def may_be_cubbyhole(self, tokens: int) -> bool:
        """Whether it has only folders with random ids, for at most so many tokens."""
        only_ids = self._seen <= {":cubbyhole", ":digest"}
        return only_ids and 2 * self._random > self._tokens and self._tokens <= tokens


def find_cubbyhole(mounts: Mapping[str, MountKeys], local: Collection[str], tokens: int) -> str:
    """The name of one namespace's cubbyhole. Empty in doubt.

    Args:
        mounts: the namespace's mounts that have entries, by name.
        local: the names of its local mounts, of which the cubbyhole is one. Only OpenBao shows them.
        tokens: the number of its tokens.
    """
    if len(local) == 1:
        return next(iter(local))
    fitting = [
        name
        for name, keys in mounts.items()
        if (name in local or not local) and keys.may_be_cubbyhole(tokens)
    ]
    fitting = fitting or [name for name in local if name not in mounts]
    return fitting[0] if len(fitting) == 1 else ""
