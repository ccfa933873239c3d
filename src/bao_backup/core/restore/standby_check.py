"""Decides whether a standby serves fresh data, by comparing its responses with the leader's.

A standby has several independent in-memory caches. One matching response says nothing about the others, so it
is "fresh" only if all match (docs/decisions/0031-standbys-after-a-restore.md).
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import StrEnum
from heapq import merge
from itertools import groupby
from typing import NamedTuple
from urllib.parse import quote

from bao_backup.core.errors.base import one_line
from bao_backup.core.server.nodes import NodeResponse, Standby
from bao_backup.core.snapshot.records import Record
from bao_backup.core.values import Value

_POLICIES_PATH = "sys/policies/acl"
_MOUNT_TABLES = {"sys/mounts": "", "sys/auth": "auth/"}
#: List endpoints whose items are compared in every namespace. `_ROOT_*` apply to the root namespace only.
_LIST_PATHS = (
    _POLICIES_PATH,
    "identity/entity/id",
    "identity/group/id",
    "identity/mfa/method",
    "identity/mfa/login-enforcement",
    "identity/oidc/key",
)
_ROOT_LIST_PATHS = ("sys/quotas/rate-limit",)
_ROOT_PATHS = ("sys/audit", "sys/config/cors")
#: Mount types that cache nothing in memory, or only what `paths_to_compare` covers.
_COMPARED_TYPES = frozenset(
    {"approle", "cubbyhole", "generic", "identity", "kv", "system", "token", "transit", "userpass"}
)
_CLUSTER_KEY = b"core/cluster/local/info"
_POLICY_KEY_PATTERN = re.compile(rb"(?:namespaces/[^/]+/)?sys/policy/(.+)")
_MOUNT_KEY_PATTERN = re.compile(rb"(?:namespaces/[^/]+/)?(?:logical|auth)/([0-9a-f-]{36})/")


class Freshness(StrEnum):
    """Whether a node serves the restored data."""

    FRESH = "fresh"
    STALE = "stale"
    NOT_CHECKED = "not checked"


class NodeCheck(Value, frozen=True, kw_only=True):
    """The verdict on one node, and its evidence."""

    node: Standby
    state: Freshness
    why: str
    #: Whether the node has stopped receiving the leader's writes.
    behind: bool = False

    def describe(self) -> str:
        """Format the node, its verdict and the reason on one line."""
        return one_line(f"{self.node.describe()}: {self.state}: {self.why}")


def lagging_nodes(checks: Iterable[NodeCheck]) -> list[Standby]:
    """Return the nodes that were found to be behind the leader."""
    return [check.node for check in checks if check.behind]


class RestoreChanges(NamedTuple):
    """What a restore changed, derived from the keys of the records that differ."""

    #: The names of changed policies. A standby may still cache a policy that is no longer listed.
    policies: frozenset[str]
    #: The uuids of mounts with changed records.
    mounts: frozenset[str]
    #: Whether it replaced the cluster's identity: the backup is from another cluster.
    identity_changed: bool = False


def find_restore_changes(before: Iterable[Record], backup: Iterable[Record]) -> RestoreChanges:
    """Find what a restore changed, by comparing the records from before it with the backup's.

    Both inputs must be sorted by key.
    """
    policies: set[str] = set()
    mounts: set[str] = set()
    identity_changed = False
    for key, group in groupby(merge(before, backup), key=lambda record: record.key):
        first, *rest = group
        if rest == [first]:  # identical on both sides
            continue
        if policy := _POLICY_KEY_PATTERN.fullmatch(key):
            policies.add(policy[1].decode(errors="replace"))
        elif mount := _MOUNT_KEY_PATTERN.match(key):
            mounts.add(mount[1].decode())
        elif key == _CLUSTER_KEY:
            identity_changed = True
    return RestoreChanges(frozenset(policies), frozenset(mounts), identity_changed)


def paths_to_compare(
    read_leader: Callable[[str], NodeResponse],
    changes: RestoreChanges,
    uncompared: list[str],
    namespace: str = "",
) -> Iterator[str]:
    """Yield the API paths to read on both a standby and the leader, to detect stale caches on the standby.

    The paths cover `namespace` and, recursively, its child namespaces. `read_leader` reads a path on the
    leader, to discover mounts and list items.

    `uncompared` is an output parameter. It receives the paths of the mounts that the restore changed, but
    whose caches cannot be read through the API.
    """
    yield from (f"{namespace}{_POLICIES_PATH}/{quote(name)}" for name in sorted(changes.policies))
    list_paths = [namespace + path for path in _LIST_PATHS]
    if not namespace:
        list_paths.extend(_ROOT_LIST_PATHS)
    for table, prefix in _MOUNT_TABLES.items():
        yield namespace + table
        for name, mount in read_leader(namespace + table).data.items():
            if not isinstance(mount, Mapping):
                continue
            mount_path = f"{namespace}{prefix}{quote(name)}"
            mount_type = str(mount.get("type")).removeprefix("ns_")
            if mount_type == "transit":
                list_paths.append(f"{mount_path}keys")
            elif mount_type == "kv" and (mount.get("options") or {}).get("version") == "2":
                yield f"{mount_path}config"
            elif mount_type not in _COMPARED_TYPES and mount.get("uuid") in changes.mounts:
                uncompared.append(mount_path)
    if not namespace:
        yield from _ROOT_PATHS
    for path in list_paths:
        yield f"{path}?list=true"
        yield from (f"{path}/{key}" for key in _list_keys(read_leader, path))
    yield f"{namespace}sys/namespaces?list=true"
    for child in _list_keys(read_leader, f"{namespace}sys/namespaces"):
        yield from paths_to_compare(read_leader, changes, uncompared, f"{namespace}{child.rstrip('/')}/")


def _list_keys(read_leader: Callable[[str], NodeResponse], path: str) -> list[str]:
    """List `path` on the leader, and return its keys, URL-quoted."""
    keys = read_leader(f"{path}?list=true").data.get("keys")
    return [quote(str(key)) for key in keys] if isinstance(keys, list) else []


def responses_match(left: NodeResponse, right: NodeResponse) -> bool:
    """Whether two nodes' responses have the same status and data, ignoring the order of lists."""
    return left.status == right.status and _canonicalize(left.data) == _canonicalize(right.data)


def _canonicalize(value: object) -> object:
    """Normalise a JSON value for comparison: sort keys and lists, drop empty and node-specific fields."""
    if isinstance(value, Mapping):
        # `running_*` describes a node's own plugin process.
        keys = sorted(key for key in value if value[key] and not key.startswith("running_"))
        return [(key, _canonicalize(value[key])) for key in keys]
    return sorted(map(_canonicalize, value), key=repr) if isinstance(value, list) else value
