"""Reads the secrets and policies of a backup as items."""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from itertools import islice

from bao_backup.core.barrier.gaps import Gaps
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.kv import Secret
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.lifetimes import named_alone
from bao_backup.core.recovery.stored import engine_settings, living_item, policy_item, secret_item
from bao_backup.core.snapshot.reader import GZIP, INPUT_SIZE
from bao_backup.core.snapshot.tar import read_octal
from bao_backup.flows.barrier.damage import raise_if_damaged
from bao_backup.flows.barrier.listing import list_secrets
from bao_backup.flows.barrier.secrets import find_similar, raise_for_gaps, read_records, read_secret
from bao_backup.flows.catalog.reading import read_chunks, verify_listed
from bao_backup.flows.catalog.source import SnapshotSource

#: Where a tar header has the time of its member.
_MTIME = slice(136, 148)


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
