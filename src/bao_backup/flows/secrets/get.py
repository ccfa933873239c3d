"""Finds the mount of a path in a stored backup, and reads one secret or storage entry.

Only mounts, namespaces and names are kept in memory. Anything else takes another pass over the backup, which
stops as early as it can.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, Mount, MountCollector, decompress
from bao_backup.core.barrier.sealed import SEAL_WRAP_HINT, namespace_prefix
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SealUnsupportedError, SecretNotInBackupError
from bao_backup.core.secrets.api_paths import has_named_items
from bao_backup.core.secrets.gaps import Gaps, namespace_keys_hint
from bao_backup.core.secrets.kv import (
    METADATA,
    SALT,
    Secret,
    SecretMetadata,
    VersionState,
    parse_json_object,
    read_metadata,
    read_version,
    version_path,
)
from bao_backup.core.secrets.policies import read_policy
from bao_backup.core.secrets.suggestions import describe_similar, similar_mounts, similar_name
from bao_backup.core.snapshot.entries import Entry
from bao_backup.flows.barrier.entries import END_OF_NAMESPACES, raise_if_damaged, read_until
from bao_backup.flows.verify.source import SnapshotSource

#: The first storage path after the mounts of the root namespace.
_AFTER_ROOT_MOUNTS = b"logical/"


def read_mounts(
    source: SnapshotSource, keyrings: Keyrings, *, everywhere: bool, gaps: Gaps | None = None
) -> MountCollector:
    """Read the mounts of the root namespace, or with `everywhere` those of all open namespaces.

    The latter reads most of the backup. Closed namespaces and unreadable mounts are added to `gaps`.
    """
    records = read_until(source, END_OF_NAMESPACES if everywhere else _AFTER_ROOT_MOUNTS)
    return collect_mounts(records, keyrings, gaps or Gaps())


def collect_mounts(records: Iterable[Entry], keyrings: Keyrings, gaps: Gaps) -> MountCollector:
    """Decrypt the mount tables and namespaces among `records`, and return a collector with them.

    A namespace in which none of these records can be decrypted is sealed, and is added to `gaps.closed`. Any
    other unreadable record is counted in `gaps`.
    """
    collector = MountCollector()
    open_prefixes = {b""}
    undecrypted = list[Entry]()
    for path, value in records:
        if collector.wants(path):
            plaintext = keyrings.decrypt(path, value)
            if plaintext is None:
                undecrypted.append((path, value))
            else:
                open_prefixes.add(namespace_prefix(path))
                gaps.unknown += collector.add(path, plaintext)
    namespace_by_prefix = {prefix: name for name, prefix in collector.namespaces.items()}
    for path, value in undecrypted:
        prefix = namespace_prefix(path)
        if prefix in open_prefixes:
            gaps.add(path, value)
        elif prefix in namespace_by_prefix:
            gaps.closed.add(namespace_by_prefix[prefix])
    return collector


def find_mount(collector: MountCollector, namespace: str, path: str) -> tuple[Mount, str]:
    """Return the mount that contains a path, and the rest of the path. Raises SecretNotInBackupError.

    As with servers, the path may begin with namespaces below `namespace`.
    """
    doing = f"find the engine of {path}"
    full_path = namespace + path.lstrip("/")
    if namespace not in collector.namespaces:
        why = f"there is no namespace {namespace}, or its keys were not provided"
        suffix = f"/{namespace.casefold()}"
        suggestion = describe_similar(
            name for name in collector.namespaces if f"/{name.casefold()}".endswith(suffix)
        )
        raise SecretNotInBackupError(
            doing, why, hint=suggestion or "bao-backup secrets list shows all namespaces"
        )
    mounts = (*collector.mounts, *collector.auth_mounts, *collector.policy_mounts)
    matches = [mount for mount in mounts if f"{full_path.rstrip('/')}/".startswith(mount.full_path)]
    if not matches:
        deepest_namespace = max(
            (name for name in collector.namespaces if f"{full_path}/".startswith(name)), key=len
        )
        label = "KV engines"
        candidates = [mount for mount in mounts if mount.is_kv]
        if f"{full_path}/".startswith(f"{deepest_namespace}auth/"):
            label = "auth methods"
            candidates = list(collector.auth_mounts)
        hint = describe_similar(similar_mounts(mounts, path)) or None
        names = ", ".join(mount.path for mount in candidates if mount.namespace == deepest_namespace)
        raise SecretNotInBackupError(
            doing, f"nothing is mounted at this path; {label}: {names or 'none'}", hint=hint
        )
    mount = max(matches, key=lambda mount: len(mount.full_path))
    return mount, full_path[len(mount.full_path) :]


def is_below(name: str, folder: str) -> bool:
    """Return whether `name` equals `folder` or is inside it. An empty `folder` matches everything."""
    return not folder or name == folder or name.startswith(folder.rstrip("/") + "/")


def read_secret(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str, version: int = 0
) -> Secret:
    """Read one secret of a KV engine, or a policy. `version` 0 means the current one.

    Raises SecretNotInBackupError, and the errors of `raise_for_gaps` if the secret may be in a gap.
    """
    doing = f"read {mount.path}{name}"
    gaps = Gaps()
    if mount.version == 1 and version > 1:
        raise SecretNotInBackupError(doing, "the engine does not keep versions", hint="omit the version")
    if mount.is_policies:
        name = name.lower()  # as servers do
    metadata, state, record = _find_value(source, keyrings, mount, name, version, gaps)
    if record is not None:
        gaps = Gaps()  # the gaps of other secrets do not concern this one
    data = None
    if record is not None and mount.is_policies:
        data = read_policy_value(keyrings, record, gaps)
    elif record is not None:
        data = read_value(keyrings, record, gaps, versioned=metadata is not None)
    if data is not None:
        return Secret(data, state, metadata)
    if metadata is None or (state is not None and not state.destroyed):
        raise_for_gaps(source, gaps, doing)
    error = _not_found_error(doing, mount, name, metadata, version)
    if metadata is None and not _is_api_path(mount, name):
        suggestion = similar_paths_hint(source, keyrings, mount, name)
        if suggestion:
            raise SecretNotInBackupError(doing, error.why, hint=suggestion)
    raise error


def similar_paths_hint(source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str) -> str:
    """Return a hint with the secrets and folders that resemble a missing `name`, or "".

    It also searches the engines with this path in other namespaces, so it reads most of the backup.
    """
    gaps = Gaps()
    collector = read_mounts(source, keyrings, everywhere=True, gaps=gaps)
    candidates = {
        other.engine_folder: other
        for other in (*collector.mounts, *collector.policy_mounts)
        if (other.is_kv or other.is_policies) and other.path.casefold() == mount.path.casefold()
    }
    folders = tuple(candidates)
    suggestions = dict[str, None]()
    records = read_until(source, max(folders)[:-1] + b"0") if folders else ()
    for path, value in records:
        if not path.startswith(folders):
            continue
        other = next(candidates[folder] for folder in folders if path.startswith(folder))
        stored_name = other.unversioned_name(path)
        if stored_name is None and path.startswith(other.folder + METADATA):
            metadata = read_secret_metadata(keyrings, path, value, gaps)
            stored_name = metadata.name if metadata else None
        if stored_name and (similar := similar_name(stored_name, name)):
            suggestions[other.full_path + similar] = None
    return describe_similar(suggestions)


def _is_api_path(mount: Mount, name: str) -> bool:
    """Return whether `name` starts with a segment that only the HTTP API of KV version 2 uses."""
    return mount.version == 2 and name.startswith(("data/", "metadata/"))


def _not_found_error(
    doing: str, mount: Mount, name: str, metadata: SecretMetadata | None, version: int
) -> SecretNotInBackupError:
    if metadata is None:
        if _is_api_path(mount, name):
            hint = f"use the same path as for kv get: {mount.path}{name.partition('/')[2]}"
        else:
            hint = (
                "bao-backup secrets history finds a backup that has it; secrets list shows what this "
                "backup has"
            )
        kind = "policy" if mount.is_policies else "secret"
        return SecretNotInBackupError(doing, f"there is no such {kind}", hint=hint)
    state = metadata.find_version(version)
    if state is None:
        available = ", ".join(str(listed.version) for listed in metadata.versions)
        why = f"there is no version {version or metadata.current}; available: {available}"
        return SecretNotInBackupError(doing, why if available else "the secret has metadata, but no version")
    why = f"version {state.version} was destroyed" if state.destroyed else "the value is missing"
    return SecretNotInBackupError(
        doing, why, hint="use --version N to read another version, or try an older backup"
    )


def _find_value(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str, version: int, gaps: Gaps
) -> tuple[SecretMetadata | None, VersionState | None, Entry | None]:
    """Find one version of a secret, and return (metadata, version state, encrypted value record).

    Each element is None if it is not found. A secret without versions has only the record. One pass is
    enough, because KV version 2 stores the metadata before the salt, and the salt before the values.
    """
    metadata: SecretMetadata | None = None
    state: VersionState | None = None
    unversioned: Entry | None = None
    unversioned_path = mount.engine_folder + name.encode()
    value_path = b""
    for path, value in read_folder(source, mount.engine_folder):
        if path == value_path:
            return metadata, state, (path, value)
        if path == unversioned_path and version <= 1 and mount.unversioned_name(path) is not None:
            unversioned = path, value
        if mount.version == 1:
            if path >= unversioned_path:
                break
        elif metadata is None and path.startswith(mount.folder + METADATA):
            candidate = read_secret_metadata(keyrings, path, value, gaps)
            metadata = candidate if candidate is not None and candidate.name == name else None
            state = metadata.find_version(version) if metadata else None
        elif path == mount.folder + SALT and state is not None:
            salt = gaps.decrypt(keyrings, path, value) or b""
            value_path = mount.folder + version_path(salt, name, state.version)
    return metadata, state, None if metadata else unversioned


def read_secret_metadata(keyrings: Keyrings, path: bytes, value: bytes, gaps: Gaps) -> SecretMetadata | None:
    """Decrypt and parse a record below `metadata/`. On failure, count it in `gaps` and return None."""
    plaintext = gaps.decrypt(keyrings, path, value)
    if plaintext is None:
        return None
    metadata = read_metadata(plaintext)
    if metadata is None:
        gaps.unknown += 1
    return metadata


def read_value(keyrings: Keyrings, record: Entry, gaps: Gaps, *, versioned: bool) -> dict[str, Any] | None:
    """Decrypt and parse the fields of a secret. On failure, count it in `gaps` and return None."""
    plaintext = gaps.decrypt(keyrings, *record)
    if plaintext is None:
        return None
    data = read_version(plaintext) if versioned else parse_json_object(decompress(plaintext))
    if data is None:
        gaps.unknown += 1
    return data


def read_policy_value(keyrings: Keyrings, record: Entry, gaps: Gaps) -> dict[str, Any] | None:
    """Decrypt and parse the fields of a policy. On failure, count it in `gaps` and return None."""
    plaintext = gaps.decrypt(keyrings, *record)
    if plaintext is None:
        return None
    data = read_policy(plaintext)
    if data is None:
        gaps.unknown += 1
    return data


def read_entry(source: SnapshotSource, keyrings: Keyrings, mount: Mount, name: str) -> bytes:
    """Read and decrypt one storage entry of any engine. Raises like `read_secret`."""
    doing = f"read {mount.path}{name}"
    gaps = Gaps()
    for path, value in read_records(source, {mount.folder + name.encode()}):
        plaintext = gaps.decrypt(keyrings, path, value)
        if plaintext is not None:
            return decompress(plaintext)
    raise_for_gaps(source, gaps, doing)
    hint = "bao-backup secrets list --raw shows all entries of the engine"
    raise SecretNotInBackupError(doing, "there is no such storage entry", hint=hint)


def raise_for_gaps(source: SnapshotSource, gaps: Gaps, doing: str) -> None:
    """Raise an error if something that was not found may be in a record that cannot be read.

    Raises SealUnsupportedError, and the errors of `confirm_damage`.
    """
    raise_if_damaged(source, gaps)
    if gaps.wrapped:
        why = "the records use Vault Enterprise's seal wrap, which is not supported"
        raise SealUnsupportedError(doing, why, hint=SEAL_WRAP_HINT)
    if gaps.unknown:
        hint = (
            "check the path; a newer bao-backup may support the format, and a server can restore the backup"
        )
        raise SealUnsupportedError(
            doing, "not found in the readable records, but other records have an unknown format", hint=hint
        )


def read_records(source: SnapshotSource, paths: set[bytes]) -> Iterator[Entry]:
    """Yield the records at these storage paths. Reading stops after the last of them."""
    if paths:
        yield from (entry for entry in read_until(source, max(paths) + b"\0") if entry[0] in paths)


def read_folder(source: SnapshotSource, folder: bytes) -> Iterator[Entry]:
    """Yield the records in a storage folder, which ends with a slash. Reading stops after the folder."""
    for entry in read_until(source, folder[:-1] + b"0"):  # "0" is the character after "/"
        if entry[0].startswith(folder):
            yield entry


def locate_mount(
    source: SnapshotSource, keyrings: Keyrings, namespace: str, path: str, warn: Callable[[str], None]
) -> tuple[Mount, str]:
    """Return the mount that contains a path in a backup, and the name within that mount.

    If there is none, pass what could not be read to `warn`, and raise SecretNotInBackupError.
    """
    if not namespace:  # the root's mounts are at the beginning of the backup
        with suppress(SecretNotInBackupError):
            return find_mount(read_mounts(source, keyrings, everywhere=False), "", path)
    gaps = Gaps()
    mounts = read_mounts(source, keyrings, everywhere=True, gaps=gaps)
    try:
        return find_mount(mounts, namespace, path)
    except SecretNotInBackupError as error:
        full_path = f"{namespace}{path.lstrip('/')}/"
        if closed := next((sealed for sealed in gaps.closed if full_path.startswith(sealed)), None):
            why = f"the namespace {closed} is sealed, and its keys were not provided"
            hint = namespace_keys_hint(closed)
            raise SecretNotInBackupError(error.doing, why, hint=hint) from None
        gaps.closed.clear()
        for warning in gaps.warnings:
            warn(f"warning: {source.name}: {warning}")
        raise_if_damaged(source, gaps)
        raise


def require_named_items(mount: Mount, *, values: bool = True) -> None:
    """Raise ConfigurationError unless the mount is a KV engine or the policies.

    If `values` is false, every mount with named items is accepted.
    """
    if not (mount.is_kv or mount.is_policies or (has_named_items(mount) and not values)):
        why = f"the engine at {mount.path} is of type {mount.type}, and only KV engines have named secrets"
        hint = f"policies are under {POLICIES}; " if mount.type == "system" else ""
        raise ConfigurationError(
            "read secrets", why, hint=f"{hint}secrets list --raw shows its storage entries"
        )
