"""Compares the secrets of two stored backups by reading both in step, in storage path order."""

import hashlib
import re
from collections import Counter
from collections.abc import Iterator
from enum import StrEnum
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.api_paths import (
    find_item_prefix,
    has_named_items,
    item_prefixes,
    record_api_path,
)
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.kv import (
    METADATA,
    SALT,
    VERSIONS,
    ValueStatus,
    VersionState,
    parse_json_object,
    version_path,
)
from bao_backup.core.secrets.policies import INTERNAL_POLICIES
from bao_backup.flows.barrier.entries import END_OF_PATHS, read_until
from bao_backup.flows.secrets.areas import AreaReader
from bao_backup.flows.secrets.get import (
    is_below,
    read_mounts,
    read_policy_value,
    read_secret_metadata,
    read_value,
)
from bao_backup.flows.secrets.spill import Repeatable, Sorter
from bao_backup.flows.verify.source import SnapshotSource

_ENGINE_FOLDER_PATTERN = re.compile(
    rb"(?:namespaces/[0-9a-f-]{36}/)?(?:(?:logical|auth)/[0-9a-f-]{36}|sys/policy)/"
)
#: The first storage path after all engines and policies.
_AFTER_POLICIES = b"sys/policy0"
#: A difference is sorted as up to three entries. The first byte of each says which part it holds.
_SUMMARIES_TAG = b"s"
_OLD_VALUE_TAG = b"o"
_NEW_VALUE_TAG = b"n"


class Change(StrEnum):
    """The change of a secret between two backups."""

    ADDED = "added"
    REMOVED = "removed"
    CHANGED = "changed"
    #: The same secret under another path: its engine was moved.
    MOVED = "moved"


class SecretSummary(NamedTuple):
    """One secret of one backup, without its value."""

    #: The storage path of the secret. It is the same in both backups.
    storage_path: bytes
    mount: Mount
    name: str
    #: 0 for an engine without versions.
    version: int
    #: Equal secrets have equal digests. None if the record cannot be read.
    digest: bytes | None
    #: The current version. None for an engine without versions.
    state: VersionState | None = None

    @property
    def path(self) -> str:
        """Its path with namespace and engine."""
        return self.mount.full_path + self.name

    @property
    def is_opaque(self) -> bool:
        """Whether it is a key, CA, connection or role. These may hold a private key, and are never shown."""
        return bool(item_prefixes(self.mount))

    def is_below(self, folder: str) -> bool:
        """Return whether it is below a path, which may be written with or without its namespace."""
        return is_below(self.path, folder) or is_below(self.mount.path + self.name, folder)


class CurrentValue(NamedTuple):
    """The current value of a secret."""

    status: ValueStatus
    #: Empty unless values were requested.
    fields: dict[str, Any]


class Difference(NamedTuple):
    """A secret that differs between two backups."""

    change: Change
    old: SecretSummary | None
    new: SecretSummary | None
    old_value: CurrentValue = CurrentValue(ValueStatus.MISSING, {})
    new_value: CurrentValue = CurrentValue(ValueStatus.MISSING, {})

    @property
    def secret(self) -> SecretSummary:
        """The secret as it was last seen."""
        latest = self.new or self.old
        assert latest is not None  # noqa: S101 - a difference has at least one side
        return latest

    @property
    def sort_key(self) -> bytes:
        """The key that sorts differences by namespace and path.

        If an engine was replaced, the removal of a path sorts before the addition of the same path.
        """
        secret = self.secret
        return (
            f"{secret.mount.namespace}\0{secret.path}\0{self.new is not None:d}".encode()
            + secret.storage_path
        )


_DIFFERENCE_DECODER = msgspec.msgpack.Decoder(tuple[Change, SecretSummary | None, SecretSummary | None])
_VALUE_DECODER = msgspec.msgpack.Decoder(tuple[ValueStatus, bytes])


class ComparedBackup:
    """One side of a comparison.

    Attributes:
        collector: its mounts and namespaces.
        mounts: the engines and auth methods of its open namespaces, by their folders.
        compared_mounts: the mounts with named items, and its policies, by their folders.
        gaps: what could not be read so far.
        non_items: its areas and audit devices. Complete once `summaries` is exhausted.
    """

    def __init__(self, source: SnapshotSource, keyrings: Keyrings) -> None:
        self._source = source
        self.gaps = Gaps()
        collector = read_mounts(source, keyrings, everywhere=True, gaps=self.gaps)
        self.collector = collector
        self.mounts = {mount.engine_folder: mount for mount in (*collector.mounts, *collector.auth_mounts)}
        self.non_items = AreaReader(keyrings, collector, self.gaps)
        self._has_unreadable_mounts = bool(self.gaps.damaged or self.gaps.wrapped or self.gaps.unknown)
        self._keyrings = keyrings
        self.aes = keyrings.aes
        engines = filter(has_named_items, (*self.mounts.values(), *collector.policy_mounts))
        self.compared_mounts = {mount.engine_folder: mount for mount in engines}
        #: Folder of a versioned engine -> its salt, once it was read.
        self._salts: dict[bytes, bytes] = {}
        #: Folder of a versioned engine -> the number of versions that its metadata lists, minus those that
        #: could be decrypted.
        self.missing_versions = Counter[bytes]()

    def may_hide_mount(self, mount: Mount) -> bool:
        """Return whether a mount of the other backup may be in an unreadable part of this one."""
        unknown = self._has_unreadable_mounts and mount.engine_folder not in self.compared_mounts
        return unknown or mount.namespace.startswith(tuple(self.gaps.closed))

    def may_hide_mounts_in(self, namespace: str) -> bool:
        """Return whether this backup may have an unreadable mount in `namespace`."""
        return self._has_unreadable_mounts or namespace.startswith(tuple(self.gaps.closed))

    def summaries(self) -> Iterator[SecretSummary]:
        """Yield every secret, policy, key, CA, connection and role. Call it once: it fills `non_items`."""
        return self._read_summaries(self.non_items)

    def reread_summaries(self) -> Iterator[SecretSummary]:
        """Yield the summaries again, without counting any gap twice."""
        saved_gaps = self.gaps
        self.gaps = Gaps()
        try:
            yield from self._read_summaries(None)
        finally:
            self.gaps = saved_gaps

    def _read_summaries(self, non_items: AreaReader | None) -> Iterator[SecretSummary]:
        """Yield a summary of each item. All other records go to `non_items`, if that is given."""
        engine_folder = b""
        mount = None
        summarize = self._summarize_secret
        for path, value in read_until(self._source, END_OF_PATHS if non_items else _AFTER_POLICIES):
            if not engine_folder or not path.startswith(engine_folder):
                engine_folder = engine_folder_of(path)
                mount = self.compared_mounts.get(engine_folder)
                summarize = (
                    self._summarize_opaque_item if mount and item_prefixes(mount) else self._summarize_secret
                )
            summary = None if mount is None else summarize(mount, path, value)
            if summary is not None:
                yield summary
            elif non_items:
                non_items.add_record(self.mounts.get(engine_folder), path, value)

    def read_values(self, wanted: Sorter, *, keep_fields: bool) -> Iterator[tuple[bytes, bytes]]:
        """Read the values of the secrets in `wanted`, which holds (storage path, label) pairs.

        For each path that the backup has, yield the label and the value, encoded for `_decode_value`. The
        label only serves the caller to identify the secret. Without `keep_fields`, the encoded value says
        only whether the record can be read.
        """
        if not len(wanted):
            return
        records = read_until(self._source, _AFTER_POLICIES)
        path = b""
        value = b""
        for wanted_path, label in wanted:
            while path < wanted_path:
                path, value = next(records, (_AFTER_POLICIES, b""))
            if path == wanted_path:
                data = self._read_value(path, value)
                fields = msgspec.json.encode(data) if keep_fields and data else b"{}"
                yield label, msgspec.msgpack.encode((ValueStatus.from_value(data), fields))

    def _read_value(self, path: bytes, value: bytes) -> dict[str, Any] | None:
        mount = self.compared_mounts[engine_folder_of(path)]
        if mount.is_policies:
            return read_policy_value(self._keyrings, (path, value), Gaps())
        versioned = mount.unversioned_name(path) is None
        return read_value(self._keyrings, (path, value), Gaps(), versioned=versioned)

    def _summarize_secret(self, mount: Mount, path: bytes, value: bytes) -> SecretSummary | None:
        """Summarize a KV secret or a policy. Return None for other records.

        Also collects the salts of versioned engines, and counts their missing versions.
        """
        name = mount.unversioned_name(path)
        if name is not None and mount.is_policies:
            if name in INTERNAL_POLICIES:
                return None
            # Hash the parsed fields, because the record also contains the time of the last write.
            fields = read_policy_value(self._keyrings, (path, value), self.gaps)
            digest = None if fields is None else hashlib.sha256(msgspec.json.encode(fields)).digest()
            return SecretSummary(path, mount, name, 0, digest)
        if name is not None:
            plaintext = self.gaps.decrypt(self._keyrings, path, value)
            digest = None if plaintext is None else hashlib.sha256(plaintext).digest()
            return SecretSummary(path, mount, name, 0, digest)
        relative_path = path.removeprefix(mount.folder)
        if relative_path.startswith(METADATA):
            metadata = read_secret_metadata(self._keyrings, path, value, self.gaps)
            if metadata is None:
                return SecretSummary(path, mount, "", 0, None)
            self.missing_versions[mount.folder] += sum(not version.destroyed for version in metadata.versions)
            digest = hashlib.sha256(self._keyrings.decrypt(path, value) or b"").digest()
            return SecretSummary(
                path, mount, metadata.name, metadata.current, digest, metadata.find_version(0)
            )
        if relative_path == SALT:
            self._salts[mount.folder] = self.gaps.decrypt(self._keyrings, path, value) or b""
        elif relative_path.startswith(VERSIONS):  # equal metadata does not show that the values can be read
            plaintext = self.gaps.decrypt(self._keyrings, path, value)
            if plaintext is not None:
                self.missing_versions[mount.folder] -= 1
        return None

    def _summarize_opaque_item(self, mount: Mount, path: bytes, value: bytes) -> SecretSummary | None:
        """Summarize a key, CA, connection or role. Return None for other records."""
        if (prefix := find_item_prefix(mount, path)) is None:
            return None
        plaintext = self.gaps.decrypt(self._keyrings, path, value)
        digest = None if plaintext is None else hashlib.sha256(plaintext).digest()
        return SecretSummary(path, mount, record_api_path(mount, prefix, path, plaintext or b""), 0, digest)

    def value_path(self, secret: SecretSummary) -> bytes:
        """Return the storage path of a secret's current value.

        In KV version 2, the path depends on the engine's salt, so `summaries` must have read the engine.
        """
        if secret.mount.unversioned_name(secret.storage_path) is not None:
            return secret.storage_path
        folder = secret.mount.folder
        return folder + version_path(self._salts.get(folder, b""), secret.name, secret.version)


class SecretsDiff(NamedTuple):
    """The secrets below a path that differ between two backups."""

    differences: Repeatable[Difference]
    #: The number of secrets below the path that were compared.
    compared: int


def compare_secrets(
    old: ComparedBackup, new: ComparedBackup, below: str = "", *, values: bool = False
) -> SecretsDiff:
    """Compare the secrets that are below a path in at least one backup, in bounded memory.

    With `values`, each difference includes the old and the new value. A secret is skipped if either backup
    cannot read the secret, its engine or its namespace. Such records are counted in that backup's `gaps`.
    """
    differences = Sorter(old.aes)
    compared = 0
    for before, after in _pair_by_storage_path(old.summaries(), new.summaries()):
        sides = [side for side in (before, after) if side is not None]
        # A seal-wrapped key still has a readable name, so its addition or removal can be detected.
        name_suffices = len(sides) == 1 and sides[0].is_opaque
        unreadable = not name_suffices and any(side.digest is None for side in sides)
        if unreadable or any(
            old.may_hide_mount(side.mount) or new.may_hide_mount(side.mount) for side in sides
        ):
            continue
        if any(side.is_below(below) for side in sides):
            compared += 1
            if (change := _classify_change(before, after)) is not None:
                _add_difference(differences, change, before, after)
    for difference in _find_missing_values(old, new, below):
        _add_difference(differences, Change.CHANGED, difference.old, difference.new)
    _add_values(differences, old, new, keep_fields=values)
    return SecretsDiff(Repeatable(lambda: _decode_differences(differences)), compared)


def _add_difference(
    differences: Sorter, change: Change, before: SecretSummary | None, after: SecretSummary | None
) -> None:
    differences.add(
        Difference(change, before, after).sort_key,
        _SUMMARIES_TAG + msgspec.msgpack.encode((change, before, after)),
    )


def _find_missing_values(old: ComparedBackup, new: ComparedBackup, below: str) -> Iterator[Difference]:
    """Return the secrets whose metadata is equal, but whose value only one backup has.

    The backups are read a second time only if an engine has missing versions.
    """
    # Unary plus keeps only the positive counts.
    incomplete_engines = {*+old.missing_versions, *+new.missing_versions}
    candidates = Sorter(old.aes)
    if incomplete_engines:
        for before, after in _pair_by_storage_path(old.reread_summaries(), new.reread_summaries()):
            if after is None or not after.digest or after.mount.folder not in incomplete_engines:
                continue
            if after.is_below(below) and _classify_change(before, after) is None:
                _add_difference(candidates, Change.CHANGED, before, after)
    _add_values(candidates, old, new, keep_fields=True)
    return (
        difference
        for difference in _decode_differences(candidates)
        if difference.old_value.status is not difference.new_value.status
    )


def _add_values(differences: Sorter, old: ComparedBackup, new: ComparedBackup, *, keep_fields: bool) -> None:
    """Read the old and the new value of each secret in `differences`, and add them to that sorter.

    Without `keep_fields`, only record whether the new values in versioned engines can be read. Keys, CAs,
    connections and roles are skipped, because their values are never shown.
    """
    old_paths = Sorter(old.aes)
    new_paths = Sorter(new.aes)
    for sort_key, encoded in differences:
        _, before, after = _DIFFERENCE_DECODER.decode(encoded[1:])
        if any(side is not None and side.is_opaque for side in (before, after)):
            continue
        if before is not None and keep_fields:
            old_paths.add(old.value_path(before), sort_key)
        if after is not None and (keep_fields or after.state is not None):
            new_paths.add(new.value_path(after), sort_key)
    for tag, backup, wanted in ((_OLD_VALUE_TAG, old, old_paths), (_NEW_VALUE_TAG, new, new_paths)):
        for sort_key, value in backup.read_values(wanted, keep_fields=keep_fields):
            differences.add(sort_key, tag + value)


def _decode_differences(differences: Sorter) -> Iterator[Difference]:
    """Reassemble each difference from its tagged entries in the sorter."""
    for _, entries in groupby(differences, itemgetter(0)):
        parts = {part[:1]: part[1:] for _, part in entries}
        values = (_decode_value(parts.get(side)) for side in (_OLD_VALUE_TAG, _NEW_VALUE_TAG))
        yield Difference(*_DIFFERENCE_DECODER.decode(parts[_SUMMARIES_TAG]), *values)


def _decode_value(encoded: bytes | None) -> CurrentValue:
    status, fields = _VALUE_DECODER.decode(encoded) if encoded else (ValueStatus.MISSING, b"{}")
    return CurrentValue(status, parse_json_object(fields) or {})


def _classify_change(before: SecretSummary | None, after: SecretSummary | None) -> Change | None:
    if before is None or after is None:
        return Change.ADDED if before is None else Change.REMOVED
    if before.digest != after.digest:
        return Change.CHANGED
    return Change.MOVED if before.path != after.path else None


def _pair_by_storage_path(
    before: Iterator[SecretSummary], after: Iterator[SecretSummary]
) -> Iterator[tuple[SecretSummary | None, SecretSummary | None]]:
    """Yield the secrets of both backups, paired by storage path. Holds one secret of each at a time."""
    left = next(before, None)
    right = next(after, None)
    while left is not None or right is not None:
        if right is None or (left is not None and left.storage_path < right.storage_path):
            yield left, None
            left = next(before, None)
        elif left is None or right.storage_path < left.storage_path:
            yield None, right
            right = next(after, None)
        else:
            yield left, right
            left = next(before, None)
            right = next(after, None)


def engine_folder_of(path: bytes) -> bytes:
    """Return the folder of the engine that a storage path belongs to, or b"" if there is none."""
    match = _ENGINE_FOLDER_PATTERN.match(path)
    return match.group() if match else b""
