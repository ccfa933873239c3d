"""Decides whether a standby is fresh, from its own answers and the leader's.

A standby holds several things in memory, each by itself. So one equal answer proves nothing about another,
and "fresh" needs all of them (docs/decisions/0031-standbys-after-a-restore.md).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import StrEnum
from heapq import merge
from itertools import groupby
from typing import NamedTuple
from urllib.parse import quote

from bao_backup.core.errors.base import one_line
from bao_backup.core.server.nodes import OwnAnswer, Standby
from bao_backup.core.snapshot.records import Record
from bao_backup.core.values import Value

_POLICIES = "sys/policies/acl"
_MOUNT_TABLES = {"sys/mounts": "", "sys/auth": "auth/"}
#: Lists whose items are compared: of each namespace, and of the root namespace alone.
_LISTS = (
    _POLICIES,
    "identity/entity/id",
    "identity/group/id",
    "identity/mfa/method",
    "identity/mfa/login-enforcement",
    "identity/oidc/key",
)
_ROOT_LISTS = ("sys/quotas/rate-limit",)
_ROOT_PATHS = ("sys/audit", "sys/config/cors")
#: Engines that keep no record in memory, or only what `paths_to_compare` reads.
_COMPARED_TYPES = frozenset(
    {"approle", "cubbyhole", "generic", "identity", "kv", "system", "token", "transit", "userpass"}
)
_CLUSTER_KEY = b"core/cluster/local/info"
_POLICY_KEY = re.compile(rb"(?:namespaces/[^/]+/)?sys/policy/(.+)")
_MOUNT_KEY = re.compile(rb"(?:namespaces/[^/]+/)?(?:logical|auth)/([0-9a-f-]{36})/")


class Freshness(StrEnum):
    """Whether a node answers with the restored data."""

    FRESH = "fresh"
    STALE = "stale"
    NOT_CHECKED = "not checked"


class NodeCheck(Value, frozen=True, kw_only=True):
    """The verdict on one node, and its evidence."""

    node: Standby
    state: Freshness
    why: str
    #: Whether it does not receive the leader's writes.
    behind: bool = False

    def describe(self) -> str:
        """One line for people."""
        return one_line(f"{self.node.describe()}: {self.state}: {self.why}")


class Undone(NamedTuple):
    """What a restore changed, by the keys of the records."""

    #: Names. A standby may still hold a policy that no list shows any more.
    policies: frozenset[str]
    #: The uuids of mounts.
    mounts: frozenset[str]
    #: Whether it replaced the cluster's identity: the backup is from another cluster.
    identity: bool = False


def find_undone(before: Iterable[Record], backup: Iterable[Record]) -> Undone:
    """Compare the records from before a restore with the backup's. Both are sorted by key."""
    policies, mounts, identity = set(), set(), False
    for key, group in groupby(merge(before, backup), key=lambda record: record.key):
        first, *other = group
        if other == [first]:
            continue
        if policy := _POLICY_KEY.fullmatch(key):
            policies.add(policy[1].decode(errors="replace"))
        elif mount := _MOUNT_KEY.match(key):
            mounts.add(mount[1].decode())
        elif key == _CLUSTER_KEY:
            identity = True
    return Undone(frozenset(policies), frozenset(mounts), identity)


def paths_to_compare(
    ask_leader: Callable[[str], OwnAnswer], undone: Undone, uncompared: list[str], namespace: str = ""
) -> Iterator[str]:
    """The API paths of what a standby holds in memory, in a namespace and those below it.

    Adds the mounts that the restore changed, and whose caches no path shows, to `uncompared`.
    """

    def listed(path: str) -> list[str]:
        keys = ask_leader(f"{path}?list=true").data.get("keys")
        return [quote(str(key)) for key in keys] if isinstance(keys, list) else []

    yield from (f"{namespace}{_POLICIES}/{quote(name)}" for name in sorted(undone.policies))
    lists = [namespace + path for path in (*_LISTS, *(() if namespace else _ROOT_LISTS))]
    for table, prefix in _MOUNT_TABLES.items():
        yield namespace + table
        for name, mount in ask_leader(namespace + table).data.items():
            if not isinstance(mount, Mapping):
                continue
            path, kind = f"{namespace}{prefix}{quote(name)}", str(mount.get("type")).removeprefix("ns_")
            if kind == "transit":
                lists.append(f"{path}keys")
            elif kind == "kv" and (mount.get("options") or {}).get("version") == "2":
                yield f"{path}config"
            elif kind not in _COMPARED_TYPES and mount.get("uuid") in undone.mounts:
                uncompared.append(path)
    yield from () if namespace else _ROOT_PATHS
    for path in lists:
        yield f"{path}?list=true"
        yield from (f"{path}/{key}" for key in listed(path))
    yield f"{namespace}sys/namespaces?list=true"
    for child in listed(f"{namespace}sys/namespaces"):
        yield from paths_to_compare(ask_leader, undone, uncompared, f"{namespace}{child.rstrip('/')}/")


def same_answer(one: OwnAnswer, other: OwnAnswer) -> bool:
    """Whether two nodes say the same. Lists are in no fixed order."""
    return one.status == other.status and _canonical(one.data) == _canonical(other.data)


def _canonical(value: object) -> object:
    if isinstance(value, Mapping):
        # `running_*` describes a node's own plugin process.
        kept = sorted(key for key in value if value[key] and not key.startswith("running_"))
        return [(key, _canonical(value[key])) for key in kept]
    return sorted(map(_canonical, value), key=repr) if isinstance(value, list) else value
