"""Assigns storage keys to areas: a small fixed vocabulary, and mounts by their UUID.

A key may contain secrets (a user's path, a token's hash), so no other part of it becomes an area's name. The
prefixes are those of OpenBao 2.4 and Vault 1.21 (`vault/` in their
sources: barrier views of the core, the expiration manager, token store, policy store, quotas,
mounts and namespaces).
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable

from bao_backup.core.snapshot.contents import Area
from bao_backup.core.snapshot.mount_kinds import (
    CUBBYHOLE,
    NAMES,
    TRANSIENT,
    UUID,
    VALUES,
    MountKeys,
    find_cubbyhole,
)

OTHER = "other"
#: The maximum number of areas. Further ones count as "other", so that a million mounts need no memory.
MAX_AREAS = 1000

#: Area prefixes with no other area below them, so that all keys with such a prefix share an area.
AREA_PREFIX_PATTERN = re.compile(
    rb"(?:(?:logical|auth|audit|namespaces)/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    rb"|sys/(?:expire/id|token/id|token/accessor|token/parent|policy|policy-egp|policy-rgp"
    rb"|quotas|counters|config))/"
)
#: The areas of the remaining keys, most specific first.
_FALLBACK_PREFIXES = (b"sys/expire/", b"sys/token/", b"sys/", b"core/")

#: The maximum number of counters. An inventory that needs more has no parts.
MAX_COUNTERS = 10_000

#: Entries of a namespace that stay until a user deletes them: mounts and policies.
_LASTING_IN_NAMESPACE = re.compile(rb"(?:(?:logical|auth)/%b|sys/policy)/" % UUID)
#: Transient entries of a namespace: leases, tokens, and locked-out users.
_TRANSIENT_IN_NAMESPACE = re.compile(rb"sys/(?:expire|token)/|core/login/")
#: OpenBao has a record for each local mount.
_LOCAL_MOUNT = re.compile(rb"(namespaces/%b/)?core/local-mounts/(%b)" % (UUID, UUID))
_MOUNT_PREFIXES = (b"logical/", b"auth/")


class AreaCounters:
    """Counts of entries and bytes by area, and by the parts of areas.

    An area is a top-level section of the storage, such as `sys/policy` or `logical/<uuid>`. A part lies
    inside an area: a mount in a namespace, or a group of a mount's entries, such as the `values` of a KV 2
    engine.
    """

    def __init__(self) -> None:
        self._area_names: set[str] = set()
        #: By area, mount in a namespace, and group of entries.
        self._counts: dict[tuple[str, str, str], list[int]] = {}
        self._has_parts = True
        #: The mounts and the local mounts, by namespace prefix. The root namespace has the empty prefix.
        self._mounts: dict[str, dict[str, MountKeys]] = defaultdict(dict)
        self._local_mounts: dict[str, set[str]] = defaultdict(set)
        self._local_mount_count = 0

    def find_counter(self, key: bytes) -> tuple[list[int], bytes]:
        """Return the counter for `key`, and the prefix of the keys that share this counter.

        The counter is a list [entries, bytes] that the caller adds to. The prefix is empty if no other key is
        known to share it.
        """
        if (local_mount := _LOCAL_MOUNT.fullmatch(key)) and self._local_mount_count < MAX_COUNTERS:
            self._local_mount_count += 1
            namespace = (local_mount[1] or b"").decode()
            self._local_mounts[namespace].add(f"{namespace}logical/{local_mount[2].decode()}")
        match = AREA_PREFIX_PATTERN.match(key)
        if match is None:
            area = next((prefix for prefix in _FALLBACK_PREFIXES if key.startswith(prefix)), b"")
            return self._get_counter(area), b""
        area = match.group()
        if not area.startswith(b"namespaces/"):
            group, prefix = self._classify_key(key, 0, len(area))
            return self._get_counter(area, b"", group), prefix
        if mount := _LASTING_IN_NAMESPACE.match(key, len(area)):
            group, prefix = self._classify_key(key, len(area), mount.end())
            return self._get_counter(area, mount.group(), group), prefix
        if transient := _TRANSIENT_IN_NAMESPACE.match(key, len(area)):
            return self._get_counter(area, b"", TRANSIENT), key[: transient.end()]
        # Other keys share no prefix, so each is inspected: a namespace may have its own seal below core/.
        return self._get_counter(area), b""

    def _classify_key(self, key: bytes, start: int, end: int) -> tuple[str, bytes]:
        """Return the group of `key` within its mount, and the prefix of the keys that share this group.

        `key[:start]` is the namespace's folder, and `key[start:end]` is the mount's folder. The group is ""
        if that folder is not a mount, or if there are too many areas or counters to count the mount
        separately.
        """
        if not (
            key.startswith(_MOUNT_PREFIXES, start)
            and self._has_parts
            and self._has_named_area(key[:end].decode())
        ):
            return "", key[:end]
        mounts = self._mounts[key[:start].decode()]
        name = key[: end - 1].decode()
        if name not in mounts:
            mounts[name] = MountKeys(auth=key.startswith(b"auth/", start))
        return mounts[name].classify(key, end)

    def _has_named_area(self, mount: str) -> bool:
        """Whether this mount's area is, or will be, counted under its own name rather than "other"."""
        return len(self._area_names) < MAX_AREAS or "/".join(mount.split("/")[:2]) in self._area_names

    def _get_counter(self, prefix: bytes, mount: bytes = b"", group: str = "") -> list[int]:
        """Return the counter [entries, bytes] for a group of a mount in the area at `prefix`.

        Once there are `MAX_AREAS` areas, new areas share the counter of the area "other". Once there are
        `MAX_COUNTERS` counters, new mounts and groups share the counter of their area.
        """
        name = prefix[:-1].decode("ascii") or OTHER
        if name not in self._area_names and len(self._area_names) >= MAX_AREAS:
            name = OTHER
            mount = b""
            group = ""
        self._area_names.add(name)
        counter_id = (name, mount[:-1].decode("ascii"), group)
        if counter_id not in self._counts and len(self._counts) >= MAX_COUNTERS:
            counter_id = (name, "", "")
            self._has_parts = False
        return self._counts.setdefault(counter_id, [0, 0])

    def totals(self) -> tuple[Area, ...]:
        """Return the totals of all areas, sorted by name. Includes "other" if it is not empty."""
        return _sum_by_name((area, counts) for (area, _, _), counts in self._counts.items())

    def kinds(self) -> dict[str, str] | None:
        """Return the recognised mount kinds, by area or part name. None if there are too many parts."""
        if not self._has_parts:
            return None
        token_counts = Counter[str]()
        for (area, mount, group), (entries, _) in self._counts.items():
            if area == "sys/token/id" or (group == TRANSIENT and not mount):
                token_counts[f"{area}/" if group else ""] += entries
        kinds: dict[str, str] = {}
        for namespace in self._mounts.keys() | self._local_mounts.keys():
            mounts = self._mounts.get(namespace, {})
            kinds |= {name: keys.kind for name, keys in mounts.items()}
            cubbyhole = find_cubbyhole(mounts, self._local_mounts.get(namespace, ()), token_counts[namespace])
            kinds[cubbyhole] = CUBBYHOLE
        return {
            name: kind for name, kind in sorted(kinds.items()) if name and kind and self._has_named_area(name)
        }

    def parts(self) -> tuple[Area, ...] | None:
        """Return the totals of the mounts in namespaces, and of the entry groups in all mounts.

        They are sorted by name. Returns None if there are too many.
        """
        kinds = self.kinds()
        if kinds is None:
            return None
        counters: list[tuple[str, list[int]]] = []
        for (area, mount, group), counts in self._counts.items():
            owner = f"{area}/{mount}" if mount else area
            if mount:
                counters.append((owner, counts))
            if group in (VALUES, NAMES):
                counters.append((f"{owner}/{group}", counts))
            is_transient = group == TRANSIENT or group == kinds.get(owner)
            if is_transient:
                counters += [(f"{parent}/{TRANSIENT}", counts) for parent in {area, owner}]
        return _sum_by_name(counters)


def _sum_by_name(counters: Iterable[tuple[str, list[int]]]) -> tuple[Area, ...]:
    sums: dict[str, tuple[int, int]] = {}
    for name, (entries, size) in counters:
        total_entries, total_size = sums.get(name, (0, 0))
        sums[name] = (total_entries + entries, total_size + size)
    return tuple(
        Area(name=name, entries=entries, size=size) for name, (entries, size) in sorted(sums.items())
    )
