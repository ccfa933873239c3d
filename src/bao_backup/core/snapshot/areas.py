"""Assigns storage keys to areas: a small fixed vocabulary, and mounts by their UUID.

A key may contain secrets (a user's path, a token's hash), so no other part of it becomes an area's name. The
prefixes are those of OpenBao 2.4 and Vault 1.21 (`vault/` in their
sources: barrier views of the core, the expiration manager, token store, policy store, quotas,
mounts and namespaces).
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable

from bao_backup.core.snapshot.contents import Area
from bao_backup.core.snapshot.mount_kinds import (
    CUBBYHOLE,
    NAMES,
    PASSING,
    UUID,
    VALUES,
    MountKeys,
    find_cubbyhole,
)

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

#: What stays in a namespace until somebody deletes it.
_IN_NAMESPACE = re.compile(rb"(?:(?:logical|auth)/%b|sys/policy)/" % UUID)
#: What comes and goes in a namespace: leases, tokens, and users who are locked out.
_PASSING_IN_NAMESPACE = re.compile(rb"sys/(?:expire|token)/|core/login/")
#: OpenBao has a record for each local mount.
_LOCAL_MOUNT = re.compile(rb"(namespaces/%b/)?core/local-mounts/(%b)" % (UUID, UUID))
_MOUNTS = (b"logical/", b"auth/")


class Areas:
    """Counts of entries and bytes by area, and by the parts of areas."""

    def __init__(self) -> None:
        self._names: set[str] = set()
        #: By area, mount in a namespace, and group of entries.
        self._counts: dict[tuple[str, str, str], list[int]] = {}
        self._has_parts = True
        #: By the prefix of their namespace, which is empty for the root: its mounts, and the local ones.
        self._mounts: dict[str, dict[str, MountKeys]] = defaultdict(dict)
        self._local: dict[str, set[str]] = defaultdict(set)
        self._locals = 0

    def find(self, key: bytes) -> tuple[list[int], bytes]:
        """The counter of `key`.

        Returns:
            its counts [entries, bytes], to add to; and a prefix: every key that begins with it has
            the same counter (empty when only this key is known to).
        """
        if (local := _LOCAL_MOUNT.fullmatch(key)) and self._locals < COUNTER_LIMIT:
            self._locals += 1
            namespace = (local[1] or b"").decode()
            self._local[namespace].add(f"{namespace}logical/{local[2].decode()}")
        match = LEAVES.match(key)
        if match is None:
            return self._count(next((prefix for prefix in REST if key.startswith(prefix)), b"")), b""
        area = match.group()
        if not area.startswith(b"namespaces/"):
            group, prefix = self._group_of(key, 0, len(area))
            return self._count(area, b"", group), prefix
        if mount := _IN_NAMESPACE.match(key, len(area)):
            group, prefix = self._group_of(key, len(area), mount.end())
            return self._count(area, mount.group(), group), prefix
        if passing := _PASSING_IN_NAMESPACE.match(key, len(area)):
            return self._count(area, b"", PASSING), key[: passing.end()]
        # The rest is looked at key by key: a namespace may have a seal of its own below core/.
        return self._count(area), b""

    def _group_of(self, key: bytes, start: int, end: int) -> tuple[str, bytes]:
        """As `MountKeys.group_of`, for the mount that stands between these positions of the key."""
        if not (key.startswith(_MOUNTS, start) and self._has_parts and self._is_named(key[:end].decode())):
            return "", key[:end]
        mounts, name = self._mounts[key[:start].decode()], key[: end - 1].decode()
        if name not in mounts:
            mounts[name] = MountKeys(auth=key.startswith(b"auth/", start))
        return mounts[name].group_of(key, end)

    def _is_named(self, mount: str) -> bool:
        """Whether the area of this mount has a name of its own, or will get one."""
        return len(self._names) < AREA_LIMIT or "/".join(mount.split("/")[:2]) in self._names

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

    def kinds(self) -> dict[str, str] | None:
        """The kinds of the mounts, where they are known, by the names of their areas or parts. As `parts`."""
        if not self._has_parts:
            return None
        tokens = Counter[str]()
        for (area, mount, group), (entries, _) in self._counts.items():
            if area == "sys/token/id" or (group == PASSING and not mount):
                tokens[f"{area}/" if group else ""] += entries
        kinds: dict[str, str] = {}
        for namespace in self._mounts.keys() | self._local.keys():
            mounts = self._mounts.get(namespace, {})
            kinds |= {name: keys.kind for name, keys in mounts.items()}
            kinds[find_cubbyhole(mounts, self._local.get(namespace, ()), tokens[namespace])] = CUBBYHOLE
        return {name: kind for name, kind in sorted(kinds.items()) if name and kind and self._is_named(name)}

    def parts(self) -> tuple[Area, ...] | None:
        """The mounts in namespaces, and the kinds of entries in all mounts, by name. None: too many."""
        kinds = self.kinds()
        if kinds is None:
            return None
        named: list[tuple[str, list[int]]] = []
        for (area, mount, group), counts in self._counts.items():
            owner = f"{area}/{mount}" if mount else area
            passing = group == PASSING or group == kinds.get(owner)
            named += [(owner, counts)] if mount else []
            named += [(f"{owner}/{group}", counts)] if group in (VALUES, NAMES) else []
            named += [(f"{each}/{PASSING}", counts) for each in {area, owner}] if passing else []
        return _summed(named)


def _summed(named: Iterable[tuple[str, list[int]]]) -> tuple[Area, ...]:
    sums: dict[str, tuple[int, int]] = {}
    for name, (entries, size) in named:
        before = sums.get(name, (0, 0))
        sums[name] = (before[0] + entries, before[1] + size)
    return tuple(
        Area(name=name, entries=entries, size=size) for name, (entries, size) in sorted(sums.items())
    )
