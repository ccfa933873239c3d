"""Finds the enclosing target when a user gives a cluster's or a namespace's folder as the target.

Messages print a cluster's folder, PREFIX/NAMESPACE/NAME, which is easily mistaken for a target.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_object_name, receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, decode_receipt
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.executor.targets.selected import OpenTarget
from bao_backup.flows.catalog.find import backups_by_folder
from bao_backup.flows.storage.read import read_small
from bao_backup.host.blocking import call_with_timeout

#: How long a folder is probed, in seconds. The work that follows reports a store that does not respond.
PROBE_TIMEOUT_SECONDS = 10.0
#: How many receipts are tried to learn the path prefix of a folder on a disk.
_MAX_RECEIPTS = 3


class EnclosingTarget(NamedTuple):
    """The target that a cluster's or a namespace's folder belongs to."""

    target: Target
    #: NAMESPACE/NAME of each cluster in the folder.
    clusters: tuple[str, ...]
    #: Whether the folder is that of one cluster, and not of a namespace.
    is_cluster: bool
    #: Whether receipts or keys confirm it. On a disk, loose snapshots may lie in any folder.
    confirmed: bool
    #: Whether the folder is in use as a target, too: an earlier run wrote NAMESPACE/NAME into it.
    has_nested: bool

    @property
    def url(self) -> str:
        """The URL for --target."""
        return format_target_url(self.target)


def location_url(target: Target, folder: str) -> str:
    """Return the URL of a folder in the target's store, with the store's options. It works as --target."""
    if target.provider.facts.remote:
        return format_target_url(replace(target, path_prefix=folder))
    path = f"{target.path.rstrip('/')}/{folder}".removesuffix("/") or "/"
    return format_target_url(replace(target, path=path, path_prefix="", require_mount=False))


def find_enclosing_target(opened: OpenTarget) -> EnclosingTarget | None:
    """Return the real target, if the user gave a cluster's or a namespace's folder as the target `opened`.

    A target keeps backups two levels deep, in NAMESPACE/NAME. So backups directly in `opened` indicate a
    cluster's folder, and backups one level deep a namespace's. Returns None otherwise. Costs one LIST.
    """
    root = opened.path_prefix
    if opened.target.provider.facts.remote and not root:
        return None
    folders = backups_by_folder(opened.store, root)
    depths = {folder: _depth(folder) - _depth(root) for folder in folders}
    is_cluster = root in folders
    shallow_folders = (
        [root] if is_cluster else sorted(folder for folder, depth in depths.items() if depth == 1)
    )
    clusters = {
        folder: cluster
        for folder in shallow_folders
        if (cluster := _parse_cluster_name(opened.target, folder))
    }
    if not clusters:
        return None
    first = next(iter(clusters))
    original = infer_original_target(opened, first, folders[first])
    return EnclosingTarget(
        original or _target_for_cluster_folder(opened.target, first, clusters[first]),
        tuple(clusters.values()),
        is_cluster,
        confirmed=original is not None,
        has_nested=2 in depths.values(),
    )


def check_not_cluster_folder(opened: OpenTarget) -> None:
    """Raise ConfigurationError if a backup would create a cluster's folder inside another one.

    That happens if the target is itself a cluster's folder: the backup would land in
    NAMESPACE/NAME/NAMESPACE/NAME. A nested folder that already has backups stays in use.
    """
    with suppress(TimeoutError):  # the backup itself reports a store that does not respond
        enclosing = call_with_timeout(PROBE_TIMEOUT_SECONDS, lambda: find_enclosing_target(opened))
        if enclosing and enclosing.is_cluster and enclosing.confirmed and not enclosing.has_nested:
            why = f"this is the folder of the cluster {enclosing.clusters[0]}, not a target"
            raise ConfigurationError(
                f"back up into {opened.location}", why, hint=f"open the target {enclosing.url}"
            )


def infer_original_target(opened: OpenTarget, folder: str, backups: Sequence[StoredBackup]) -> Target | None:
    """Infer the target that the backups in this folder were written to. None if that is unknown.

    On a disk, only a receipt shows where the target's path ends and its path prefix begins.
    """
    target = opened.target
    cluster = _parse_cluster_name(target, folder)
    if target.provider.facts.remote:
        return _target_for_cluster_folder(target, folder, cluster)
    for backup in islice((backup for backup in backups if backup.proven), _MAX_RECEIPTS):
        with suppress(StorageError, VerificationError):
            body = read_small(opened.store, receipt_key(backup.key), MAX_RECEIPT_BYTES)
            receipt = decode_receipt(body, f"{cluster}/{backup.key.rpartition('/')[2]}")
            prefix = receipt.as_written().key.rpartition("/")[0]
            in_place = _full_path(target, folder).endswith(f"/{prefix}")
            return _target_for_cluster_folder(target, folder, prefix if in_place else cluster)
    return None


def _target_for_cluster_folder(target: Target, folder: str, prefix: str) -> Target:
    """Return the target in which `folder` is a cluster's folder, PREFIX/NAMESPACE/NAME.

    On a disk, the folder's full path must be split into the target's path and the keys' `prefix`. For
    example, "/mnt/team/default/vault" with "team/default/vault" gives the path "/mnt" and the path prefix
    "team".
    """
    if target.provider.facts.remote:
        return replace(target, path_prefix=_strip_cluster_name(folder))
    path = _full_path(target, folder).removesuffix(f"/{prefix}")
    return replace(target, path=path or "/", path_prefix=_strip_cluster_name(prefix))


def _parse_cluster_name(target: Target, folder: str) -> str:
    """Return the folder's last two segments as NAMESPACE/NAME. Empty if they are not valid names."""
    names = _full_path(target, folder).split("/")[-2:]
    return "/".join(names) if len(names) == 2 and all(map(is_object_name, names)) else ""


def _full_path(target: Target, folder: str) -> str:
    return folder if target.provider.facts.remote else f"{target.path.rstrip('/')}/{folder}".removesuffix("/")


def _strip_cluster_name(prefix: str) -> str:
    return "/".join(prefix.split("/")[:-2])


def _depth(folder: str) -> int:
    return folder.count("/") + 1 if folder else 0
