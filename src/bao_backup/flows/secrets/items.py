"""Reads the secrets and policies of a backup as restorable items.

Also warns about the other contents of a namespace, which `secrets restore` does not restore.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime
from itertools import islice

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.item import Item, note_if_expired
from bao_backup.core.secrets.kv import Secret
from bao_backup.core.secrets.quotas import QUOTAS, read_quota
from bao_backup.core.secrets.stored_items import (
    format_engine_settings,
    policy_item,
    secret_item,
    version_item,
)
from bao_backup.core.snapshot.reader import SMALL_STEP_BYTES, ArchiveReader
from bao_backup.flows.barrier.entries import END_OF_PATHS, raise_if_damaged, read_until
from bao_backup.flows.secrets.areas import AreaReader
from bao_backup.flows.secrets.diff import engine_folder_of
from bao_backup.flows.secrets.get import raise_for_gaps, read_records, read_secret, similar_paths_hint
from bao_backup.flows.secrets.listing import list_secrets
from bao_backup.flows.verify.reader import read_chunks, verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource

#: The areas that are fully or partly restored -> the part that is not.
_UNRESTORED_PARTS = {"sys/policies/password/": "", "sys/quotas/": "the quotas of the whole server"}


def read_item(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str, version: int, new_name: str
) -> tuple[Secret, Item]:
    """Read one secret or policy. Return it with its item, named `new_name`. Raises like `read_secret`."""
    secret = read_secret(source, keyrings, mount, name, version)
    if mount.is_policies:
        return secret, policy_item(new_name, secret.data, source.context.clock.now())
    item = version_item(new_name, secret.data, secret.metadata, secret.state)
    return secret, note_if_expired(item, source.context.clock.now())


def read_items(
    source: SnapshotSource,
    keyrings: Keyrings,
    mount: Mount,
    folder: str,
    warn: Callable[[str], None],
    *,
    enable: bool = False,
) -> Iterator[Item]:
    """Read the items below a folder of a KV engine or of the policies, after verifying the whole backup.

    `enable` means that the restore also enables the engine (`--enable`). An empty engine is then no error,
    and there is no warning about the engine's settings, because the caller restores them.

    Raises SecretNotInBackupError if there are no items, and the errors of `raise_for_gaps`.
    """
    name = folder.removesuffix("/")
    gaps = Gaps()
    name = name.lower() if mount.is_policies else name
    prefix = f"{name}/" if name else ""
    doing = f"read {mount.full_path}{folder}"
    listed = list_secrets(source, keyrings, mount, name, gaps, values=True)
    raise_if_damaged(source, gaps)
    verify_whole_snapshot(source)
    for warning in gaps.warnings:
        warn(f"warning: {source.name}: {warning}")
    first_names = [secret.name for secret in islice(listed, 2)]
    if first_names in ([], [name]):  # nothing is below the folder
        raise_for_gaps(source, gaps, doing)
        if enable and not name:
            return iter(())
        if first_names:
            raise SecretNotInBackupError(
                doing, "the path is not a folder", hint="remove --recursive, and any final slash"
            )
        hint = similar_paths_hint(source, keyrings, mount, name)
        hint = hint or "to find the backups that have it, run bao-backup secrets history"
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint=hint)
    if first_names[0] == name and not folder.endswith("/"):
        warn(f"warning: {mount.full_path}{name} itself is not in the folder; restore it without --recursive")
    if mount.version == 2 and not (name or enable):
        _warn_about_engine_settings(source, keyrings, mount, warn)
    taken = read_snapshot_time(source)
    now = source.context.clock.now()
    return (
        policy_item(secret.name.removeprefix(prefix), secret.fields, now)
        if mount.is_policies
        else secret_item(secret.name.removeprefix(prefix), secret.fields, secret.metadata, taken)
        for secret in listed
        if secret.name != name
    )


def _warn_about_engine_settings(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, warn: Callable[[str], None]
) -> None:
    """Warn if the backup's KV engine has non-default settings, such as `max_versions`.

    Only `--enable` restores these settings, because they affect every secret in the engine.
    """
    for record in read_records(source, {mount.folder + b"config"}):
        if settings := format_engine_settings(keyrings.decrypt(*record) or b""):
            warn(
                f"warning: the engine's own settings are not restored without --enable; "
                f"{mount.full_path}config had {settings}"
            )


def read_snapshot_time(source: SnapshotSource) -> datetime:
    """Return when the snapshot was taken, or a moment later.

    The time in its tar headers is preferred, because it comes from the clock that dated the secrets.
    """
    reader = ArchiveReader(with_inventory=False)
    with closing(read_chunks(source, reader, max_chunk_bytes=SMALL_STEP_BYTES)) as chunks:
        for _ in chunks:
            if reader.meta:
                break
    now = source.context.clock.now()
    if reader.mtime:  # tar rounds to whole seconds
        return datetime.fromtimestamp(reader.mtime + 1, UTC)
    if source.receipt and source.receipt.finished:
        return source.receipt.finished
    return min(source.stored.modified, now)


def unrestored_warnings(
    source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector, top: str
) -> Iterator[str]:
    """Yield a warning for each namespace at or below `top` that has contents which are not restored."""
    for namespace, titles in sorted(_unrestored_titles(source, keyrings, mounts).items()):
        if namespace.startswith(top):
            yield (
                f"warning: not compared and not restored in {namespace or 'the root namespace'}: "
                f"{'; '.join(sorted(titles))}. If any were lost, recreate them: until then, their "
                "policies and limits do not apply"
            )


def _unrestored_titles(
    source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector
) -> dict[str, set[str]]:
    """Return the titles of the areas that are not restored, by namespace, as `secrets diff` shows them."""
    reader = AreaReader(keyrings, mounts, Gaps())
    built_in = {mount.engine_folder: mount for mount in mounts.mounts if mount.is_built_in}
    for path, value in read_until(source, END_OF_PATHS):
        if not _is_restorable_quota(keyrings, path, value):
            reader.add_record(built_in.get(engine_folder_of(path)), path, value)
    titles = defaultdict[str, set[str]](set)
    for area in reader.areas.values():
        if area.count and (title := _UNRESTORED_PARTS.get(area.path, area.title)):
            titles[area.namespace].add(title)
    for namespace, _ in reader.audit_devices:
        titles[namespace].add("the audit devices")
    for mount in mounts.auth_mounts:
        if mount.type == "token" and mount.lifetimes:
            titles[mount.namespace].add(f"the tuning of {mount.path}")
    return titles


def _is_restorable_quota(keyrings: Keyrings, path: bytes, value: bytes) -> bool:
    """Return whether a record is a mount or namespace quota, which gets its own plan row or warning."""
    if not path.startswith(QUOTAS.encode()):
        return False
    return read_quota(path.decode("utf-8", "replace"), keyrings.decrypt(path, value) or b"") is not None
