"""Assigns storage keys to areas: a small fixed vocabulary, and mounts by their UUID.

A key may contain secrets (a user's path, a token's hash), so no other part of it becomes an area's name. The
prefixes are those of OpenBao 2.4 and Vault 1.21 (`vault/` in their
sources: barrier views of the core, the expiration manager, token store, policy store, quotas,
mounts and namespaces).
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from bao_backup.core.snapshot.contents import Area

OTHER = "other"
#: The maximum number of areas. Further ones count as "other", so that a million mounts need no memory.
AREA_LIMIT = 1000

#: Nothing of the vocabulary begins with one of these, so a whole run of keys shares its area.
LEAVES = re.compile(
    rb"(?:(?:logical|auth|audit|namespaces)/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    rb"|sys/(?:expire/id|token/id|token/accessor|token/parent|policy|policy-egp|policy-rgp"
    rb"|quotas|counters|config))/"
)
#: What the rest of these is counted under, the longest first.
REST = (b"sys/expire/", b"sys/token/", b"sys/", b"core/")

#: The maximum number of counters. An inventory that needs more has no parts.
COUNTER_LIMIT = 10_000

_UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: The last words of parts' names: values and names of KV 2, and entries that come and go by themselves.
VALUES, NAMES, PASSING = "values", "names", "passing"
#: What stays in a namespace until somebody deletes it.
_IN_NAMESPACE = re.compile(rb"(?:(?:logical|auth)/%b|sys/policy)/" % _UUID)
#: Folders of an engine: KV 2 keeps all below a UUID; a cubbyhole has one for each token; PKI's certificates.
_OF_ENGINE = re.compile(
    rb"%b/(?:(?P<values>versions/)|(?P<names>metadata/))?"
    rb"|(?P<passing>[0-9A-Za-z]{24}/|certs/(?=(?:[0-9a-f]{2}[-:]){8}))" % _UUID
)
#: AppRole's secret ids.
_OF_LOGIN = re.compile(rb"(?P<passing>(?:accessor|secret_id)(?:_local)?/)|[^/]+/")


class Areas:
    """Counts of entries and bytes by area, and by the parts of areas."""

    def __init__(self) -> None:
        self._names: set[str] = set()
        #: By area, mount in a namespace, and kind of entries.
        self._counts: dict[tuple[str, str, str], list[int]] = {}
        self._has_parts = True

    def find(self, key: bytes) -> tuple[list[int], bytes]:
        """The counter of `key`.

        Returns:
            its counts [entries, bytes], to add to; and a prefix: every key that begins with it has
            the same counter (empty when only this key is known to).
        """
        match = LEAVES.match(key)
        if match is None:
            return self._count(next((prefix for prefix in REST if key.startswith(prefix)), b"")), b""
        area = match.group()
        if not area.startswith(b"namespaces/"):
            kind, prefix = _kind_of(key, area, len(area))
            return self._count(area, b"", kind), prefix
        if mount := _IN_NAMESPACE.match(key, len(area)):
            kind, prefix = _kind_of(key, mount.group(), mount.end())
            return self._count(area, mount.group(), kind), prefix
        if key.startswith((b"sys/expire/", b"sys/token/"), len(area)):
            return self._count(area, b"", PASSING), key[: key.index(b"/", len(area) + len(b"sys/")) + 1]
        # The rest is looked at key by key: a namespace may have a seal of its own below core/.
        return self._count(area), b""

    def _count(self, prefix: bytes, mount: bytes = b"", kind: str = "") -> list[int]:
        name = prefix[:-1].decode("ascii") or OTHER
        if name not in self._names and len(self._names) >= AREA_LIMIT:
            name, mount, kind = OTHER, b"", ""
        self._names.add(name)
        counter = (name, mount[:-1].decode("ascii"), kind)
        if counter not in self._counts and len(self._counts) >= COUNTER_LIMIT:
            counter, self._has_parts = (name, "", ""), False
        return self._counts.setdefault(counter, [0, 0])

    def listed(self) -> tuple[Area, ...]:
        """All areas, sorted by name. Includes "other" if it is not empty."""
        return _summed((area, counts) for (area, _, _), counts in self._counts.items())

    def parts(self) -> tuple[Area, ...] | None:
        """The mounts in namespaces, and the kinds of entries in all mounts, by name. None: too many."""
        named: list[tuple[str, list[int]]] = []
        for (area, mount, kind), counts in self._counts.items():
            owner = f"{area}/{mount}" if mount else area
            named += [(owner, counts)] if mount else []
            named += [(f"{owner}/{kind}", counts)] if kind else []
            named += [(f"{area}/{kind}", counts)] if mount and kind == PASSING else []
        return _summed(named) if self._has_parts else None


def _kind_of(key: bytes, mount: bytes, start: int) -> tuple[str, bytes]:
    """The kind of a key whose mount ends at `start`, and the prefix of the keys that share it."""
    if mount.startswith(b"auth/"):
        folder = _OF_LOGIN.match(key, start)
        return (folder.lastgroup or "", key[: folder.end()]) if folder else ("", b"")
    folder = _OF_ENGINE.match(key, start) if mount.startswith(b"logical/") else None
    if folder is None:
        return "", key[:start]  # another engine: one look is enough for all of its keys
    if folder.lastgroup:
        return folder.lastgroup, key[: folder.end()]
    return "", key[: key.find(b"/", folder.end()) + 1]


def _summed(named: Iterable[tuple[str, list[int]]]) -> tuple[Area, ...]:
    sums: dict[str, tuple[int, int]] = {}
    for name, (entries, size) in named:
        before = sums.get(name, (0, 0))
        sums[name] = (before[0] + entries, before[1] + size)
    return tuple(
        Area(name=name, entries=entries, size=size) for name, (entries, size) in sorted(sums.items())
    )
