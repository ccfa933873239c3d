"""Finds what a namespace holds beside its mounts and policies. No restore of items brings that back."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from bao_backup.core.barrier.gaps import Gaps
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import MountCollector
from bao_backup.core.recovery.quotas import QUOTAS, read_quota
from bao_backup.flows.barrier.areas import AreaReader
from bao_backup.flows.barrier.compare import engine_folder_of
from bao_backup.flows.barrier.entries import BEHIND_ALL, read_until
from bao_backup.flows.catalog.source import SnapshotSource

#: The areas that are restored, wholly or in part -> what is left of them.
_LEFT_OF = {"sys/policies/password/": "", "sys/quotas/": "the quotas of the whole server"}


def unrestored_warnings(
    source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector, top: str
) -> Iterator[str]:
    """One warning for each namespace from `top` down that has such things in the backup."""
    for namespace, titles in sorted(_titles(source, keyrings, mounts).items()):
        if namespace.startswith(top):
            yield (
                f"warning: not restored in {namespace or 'the root namespace'}: "
                f"{'; '.join(sorted(titles))}. Recreate whatever was lost: until then, its policies and "
                "limits do not apply"
            )


def _titles(source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector) -> dict[str, set[str]]:
    """By namespace, as `secrets diff` calls them."""
    reader = AreaReader(keyrings, mounts, Gaps())
    built_in = {mount.engine_folder: mount for mount in mounts.mounts if mount.is_built_in}
    for path, value in read_until(source, BEHIND_ALL):
        if not _is_restorable_quota(keyrings, path, value):
            reader.take(built_in.get(engine_folder_of(path)), path, value)
    titles = defaultdict[str, set[str]](set)
    for area in reader.areas.values():
        if area.count and (title := _LEFT_OF.get(area.path, area.title)):
            titles[area.namespace].add(title)
    for namespace, _ in reader.audit_devices:
        titles[namespace].add("the audit devices")
    for mount in mounts.auth_mounts:
        if mount.type == "token" and mount.lifetimes:
            titles[mount.namespace].add(f"the tuning of {mount.path}")
    return titles


def _is_restorable_quota(keyrings: Keyrings, path: bytes, value: bytes) -> bool:
    """Such a quota has a row in the plan, or a warning of its own."""
    return path.startswith(QUOTAS.encode()) and bool(
        read_quota(path.decode("utf-8", "replace"), keyrings.decrypt(path, value) or b"")
    )
