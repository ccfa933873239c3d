"""Reads the secrets and policies of a backup as items.

Finds what a namespace holds beside its mounts and policies. No restore of items brings that back.
"""

from __future__ import annotations

import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from itertools import islice

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.item import Item, named_alone
from bao_backup.core.secrets.kv import Secret
from bao_backup.core.secrets.quotas import QUOTAS, read_quota
from bao_backup.core.secrets.stored_items import engine_settings, living_item, policy_item, secret_item
from bao_backup.core.snapshot.reader import GZIP, INPUT_SIZE
from bao_backup.core.snapshot.tar import read_octal
from bao_backup.flows.barrier.entries import BEHIND_ALL, raise_if_damaged, read_until
from bao_backup.flows.secrets.areas import AreaReader
from bao_backup.flows.secrets.diff import engine_folder_of
from bao_backup.flows.secrets.get import find_similar, raise_for_gaps, read_records, read_secret
from bao_backup.flows.secrets.listing import list_secrets
from bao_backup.flows.verify.reader import read_chunks, verify_listed
from bao_backup.flows.verify.source import SnapshotSource

#: Where a tar header has the time of its member.
_MTIME = slice(136, 148)

#: The areas that are restored, wholly or in part -> what is left of them.
_LEFT_OF = {"sys/policies/password/": "", "sys/quotas/": "the quotas of the whole server"}


def read_item(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str, version: int, new_name: str
) -> tuple[Secret, Item]:
    """One secret or policy, and its item under the `new_name`. Raises as `read_secret`."""
    secret = read_secret(source, keyrings, mount, name, version)
    if mount.is_policies:
        return secret, policy_item(new_name, secret.data, source.context.clock.now())
    item = living_item(new_name, secret.data, secret.metadata, secret.state)
    return secret, named_alone(item, source.context.clock.now())


def read_items(
    source: SnapshotSource,
    keyrings: Keyrings,
    mount: Mount,
    folder: str,
    warn: Callable[[str], None],
    *,
    enable: bool = False,
) -> Iterator[Item]:
    """The items below a folder of a KV engine or of the policies. The whole backup is verified first.

    With `enable`, the engine may be empty, and its own settings are restored elsewhere.
    Raises SecretNotInBackupError if there is none, and the errors of `raise_for_gaps`.
    """
    name, gaps = folder.removesuffix("/"), Gaps()
    name = name.lower() if mount.is_policies else name
    prefix, doing = f"{name}/" if name else "", f"read {mount.full_path}{folder}"
    listed = list_secrets(source, keyrings, mount, name, gaps, values=True)
    raise_if_damaged(source, gaps)
    verify_listed(source)
    for warning in gaps.warnings:
        warn(f"warning: {source.name}: {warning}")
    first = [each.name for each in islice(listed, 2)]
    if first in ([], [name]):
        raise_for_gaps(source, gaps, doing)
        if enable and not name:
            return iter(())
        if first:
            raise SecretNotInBackupError(doing, "the path is not a folder", hint="remove --recursive")
        hint = find_similar(source, keyrings, mount, name)
        hint = hint or "to find the backups that have it, run bao-backup secrets history"
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint=hint)
    if first[0] == name and not folder.endswith("/"):
        warn(f"warning: {mount.full_path}{name} itself is not in the folder; restore it without --recursive")
    if mount.version == 2 and not (name or enable):
        _warn_of_configuration(source, keyrings, mount, warn)
    taken, now = taken_at(source), source.context.clock.now()
    return (
        policy_item(each.name.removeprefix(prefix), each.fields, now)
        if mount.is_policies
        else secret_item(each.name.removeprefix(prefix), each.fields, each.metadata, taken)
        for each in listed
        if each.name != name
    )


def _warn_of_configuration(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, warn: Callable[[str], None]
) -> None:
    """Name the settings of the engine itself. A restore leaves them alone: they rule other secrets, too."""
    for record in read_records(source, {mount.folder + b"config"}):
        if settings := engine_settings(keyrings.decrypt(*record) or b""):
            warn(
                f"warning: the engine's own settings are not restored without --enable; "
                f"{mount.full_path}config had {settings}"
            )


def taken_at(source: SnapshotSource) -> datetime:
    """When the snapshot was taken, or a moment later. If it can be, by the clock that dated its secrets."""
    header, unpacker = b"", zlib.decompressobj(GZIP)
    with closing(read_chunks(source, piece=INPUT_SIZE)) as chunks:
        for chunk in chunks:
            header += unpacker.decompress(chunk, _MTIME.stop)
            if len(header) >= _MTIME.stop:
                break
    now = source.context.clock.now()
    seconds = read_octal(header[_MTIME])
    if seconds:  # they are rounded
        return datetime.fromtimestamp(seconds + 1, UTC)
    return (source.receipt and source.receipt.finished) or min(source.stored.modified, now)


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
