"""Lists the secrets of engines in a stored backup by name, in bounded memory, with their current values."""

import hashlib
from collections.abc import Iterator
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.api_paths import find_item_prefix, item_prefixes, record_api_path
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.kv import (
    METADATA,
    NAME_KEYS,
    SALT,
    SecretMetadata,
    ValueStatus,
    metadata_path,
    parse_json_object,
    read_metadata,
    read_name_key,
    version_path,
)
from bao_backup.core.secrets.policies import INTERNAL_POLICIES
from bao_backup.flows.secrets.get import is_below, read_folder, read_policy_value, read_value
from bao_backup.flows.secrets.spill import Pair, Repeatable, Sorter, Spill
from bao_backup.flows.verify.source import SnapshotSource


class ListedSecret(NamedTuple):
    """One entry in the listing of an engine."""

    name: str
    status: ValueStatus
    #: None for an engine without versions.
    metadata: SecretMetadata | None = None
    #: The current value, if it was requested and can be read. For keys and roles: only a digest.
    fields: dict[str, Any] | None = None

    def __repr__(self) -> str:
        return f"ListedSecret({self.name!r}, {self.status!r})"


_METADATA_DECODER = msgspec.json.Decoder(SecretMetadata)
#: A secret in a sorter: its name, its status, and the JSON of its metadata and fields (empty if absent).
_ENTRY_DECODER = msgspec.msgpack.Decoder(tuple[str, ValueStatus, bytes, bytes])


class EngineReader:
    """Consumes the records of one engine in storage order, and adds its secrets to a sorter.

    A versioned engine stores the metadata first, then its salt, then the values under salted digests. So
    the metadata is sorted by those digests, and joined with the values as they pass.
    """

    def __init__(
        self, keyrings: Keyrings, mount: Mount, below: str, gaps: Gaps, output: Sorter, *, values: bool
    ) -> None:
        self._keyrings = keyrings
        self._mount = mount
        self._below = below
        self._gaps = gaps
        self._output = output
        self._keep_values = values
        self._item_prefixes = item_prefixes(mount)
        self._folder = below.rstrip("/").encode()
        #: The storage prefix of the metadata to read, and the name key with which it may be narrowed.
        self._metadata_prefix = mount.folder + METADATA
        self._name_key: bytes | None = None
        self._awaiting_salt = Spill(keyrings.aes)
        #: The metadata sorted by the storage path of its current value, and the next such entry.
        self._awaiting_value: Iterator[Pair] = iter(())
        self._next: Pair | None = None

    def needs_range(self, first: bytes, last: bytes) -> bool:
        """Return whether this reader needs any record with a storage path from `first` to `last`.

        If it does not, the caller may skip those records instead of passing them to `feed`.
        """
        if self._next is not None and self._next[0] <= last:
            return True
        prefixes = [self._mount.engine_folder + self._folder]
        if self._item_prefixes:
            prefixes = [self._mount.engine_folder + prefix.encode() for prefix in self._item_prefixes]
        elif self._mount.version == 2:
            prefixes += [self._mount.folder + NAME_KEYS, self._metadata_prefix, self._mount.folder + SALT]
        return any(first <= prefix <= last or first.startswith(prefix) for prefix in prefixes)

    def feed(self, path: bytes, value: bytes) -> None:
        """Process the next record of the engine."""
        if self._item_prefixes:
            self._read_opaque_item(path, value)
        elif (name := self._mount.unversioned_name(path)) is not None:
            self._read_unversioned(name, path, value)
        elif path.startswith(self._metadata_prefix):
            self._read_metadata(path, value)
        elif path == self._mount.folder + NAME_KEYS:
            if not {b"", b".", b".."} & set(self._folder.split(b"/")):  # servers store such names elsewhere
                self._name_key = read_name_key(self._keyrings.decrypt(path, value) or b"")
        elif path == self._mount.folder + SALT:
            self._sort_by_value_path(self._gaps.decrypt(self._keyrings, path, value) or b"")
        else:
            while self._next is not None and self._next[0] <= path:
                if self._next[0] == path:
                    data = read_value(self._keyrings, (path, value), self._gaps, versioned=True)
                    self._add_versioned(self._next[1], ValueStatus.from_value(data), data)
                else:
                    self._add_versioned(self._next[1], ValueStatus.MISSING)
                self._next = next(self._awaiting_value, None)

    def finish(self) -> None:
        """Add the secrets for which no value record was seen."""
        for metadata in self._awaiting_salt:
            self._add_versioned(metadata, ValueStatus.MISSING)
        while self._next is not None:
            self._add_versioned(self._next[1], ValueStatus.MISSING)
            self._next = next(self._awaiting_value, None)

    def _read_opaque_item(self, path: bytes, value: bytes) -> None:
        """Add a key, CA, connection or role, with a digest in place of its value."""
        if (prefix := find_item_prefix(self._mount, path)) is None:
            return
        # Vault Enterprise seal-wraps keys. Their names are still readable, so that is not a gap.
        gaps = Gaps()
        plaintext = gaps.decrypt(self._keyrings, path, value)
        name = record_api_path(self._mount, prefix, path, plaintext or b"")
        if is_below(name, self._below):
            self._gaps.damaged = self._gaps.damaged or gaps.damaged
            digest = None if plaintext is None else {"digest": hashlib.sha256(plaintext).hexdigest()}
            self._add(name, ValueStatus.from_value(digest), b"", digest)

    def _read_unversioned(self, name: str, path: bytes, value: bytes) -> None:
        if not is_below(name, self._below):
            return
        if not self._mount.is_policies:
            data = read_value(self._keyrings, (path, value), self._gaps, versioned=False)
        elif name in INTERNAL_POLICIES:
            return
        else:
            data = read_policy_value(self._keyrings, (path, value), self._gaps)
        self._add(name, ValueStatus.from_value(data), b"", data)

    def _read_metadata(self, path: bytes, value: bytes) -> None:
        """Queue a secret's metadata until the salt is read, if the secret is in the listed folder.

        The first readable record also tests the key that encrypts names. If the key reproduces that record's
        storage path, the encrypted prefix of the listed folder is computed, and metadata outside it is
        skipped from then on.
        """
        plaintext = self._gaps.decrypt(self._keyrings, path, value)
        if plaintext is None:
            return
        metadata = read_metadata(plaintext)
        if metadata is None:
            self._gaps.unknown += 1
            return
        if is_below(metadata.name, self._below):
            self._awaiting_salt.add(msgspec.json.encode(metadata))
        if self._name_key is not None:
            # Skip other metadata only if this record confirms that the server encrypts names as we do.
            storage_path = partial(metadata_path, self._keyrings.aes, self._name_key, self._mount.folder)
            if storage_path(metadata.name) == path:
                self._metadata_prefix = storage_path(self._folder.decode())
            self._name_key = None

    def _sort_by_value_path(self, salt: bytes) -> None:
        """Sort the queued metadata by the storage paths of the current values, which depend on the salt."""
        by_value = Sorter(self._keyrings.aes)
        for text in self._awaiting_salt:
            metadata = _METADATA_DECODER.decode(text)
            by_value.add(self._mount.folder + version_path(salt, metadata.name, metadata.current), text)
        self._awaiting_salt = Spill(self._keyrings.aes)
        self._awaiting_value = iter(by_value)
        self._next = next(self._awaiting_value, None)

    def _add_versioned(
        self, metadata: bytes, status: ValueStatus, data: dict[str, Any] | None = None
    ) -> None:
        self._add(_METADATA_DECODER.decode(metadata).name, status, metadata, data)

    def _add(self, name: str, status: ValueStatus, metadata: bytes, data: dict[str, Any] | None) -> None:
        fields = msgspec.json.encode(data) if self._keep_values and data is not None else b""
        stored = msgspec.msgpack.encode((name, status, metadata, fields))
        self._output.add(self._mount.engine_folder + name.encode(), stored)


def sorted_secrets(sorter: Sorter) -> Iterator[tuple[bytes, ListedSecret]]:
    """Yield (key, secret) from the output of `EngineReader`s. The key is engine folder plus name."""
    for key, entries in groupby(sorter, itemgetter(0)):
        # During an upgrade to version 2, a name may have both forms. The versioned one counts.
        name, status, metadata, fields = max(
            (_ENTRY_DECODER.decode(entry) for _, entry in entries), key=itemgetter(2)
        )
        decoded = _METADATA_DECODER.decode(metadata) if metadata else None
        yield key, ListedSecret(name, status, decoded, parse_json_object(fields) if fields else None)


def list_secrets(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, below: str, gaps: Gaps, *, values: bool = False
) -> Repeatable[ListedSecret]:
    """List the secrets or policies below a path, sorted by name. The backup is read once, eagerly."""
    sorter = Sorter(keyrings.aes)
    below = below.lower() if mount.is_policies else below  # as servers do
    reader = EngineReader(keyrings, mount, below, gaps, sorter, values=values)
    for path, value in read_folder(source, mount.engine_folder):
        reader.feed(path, value)
    reader.finish()
    return Repeatable(lambda: (secret for _, secret in sorted_secrets(sorter)))


def list_entries(
    source: SnapshotSource, keyrings: Keyrings, mount: Mount, below: str, gaps: Gaps
) -> Repeatable[ListedSecret]:
    """List any engine's storage entries whose keys start with `below`. The backup is read once, eagerly."""
    entries = Spill(keyrings.aes)
    for path, value in read_folder(source, mount.folder):
        name = path[len(mount.folder) :].decode("utf-8", "backslashreplace")
        if name.startswith(below):
            status = ValueStatus.from_value(gaps.decrypt(keyrings, path, value))
            entries.add(msgspec.msgpack.encode((name, status, b"", b"")))
    return Repeatable(lambda: (ListedSecret(*_ENTRY_DECODER.decode(entry)[:2]) for entry in entries))
