"""Reads the inventory from the stream of `state.bin`, without keys: counts, seal, key generation, version.

The inventory does not decide whether a snapshot is good: its checksums do. Future servers may write unknown
records. Then the inventory is marked as incomplete.
"""

import hashlib
import re
from collections.abc import Callable
from typing import Annotated

import msgspec

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.snapshot.areas import AreaCounters
from bao_backup.core.snapshot.contents import Inventory, Seal
from bao_backup.core.snapshot.record_format import (
    KEY_TAG,
    MAX_KEY_BYTES,
    TERM_SIZE,
    VALUE_TAG,
    invalid_record_error,
    is_encrypted,
    read_varint,
)
from bao_backup.core.snapshot.seal_blob import read_key_ids

OnKey = Callable[[bytes, int], None]

SEAL_CONFIG_KEY = b"core/seal-config"
MAX_SEAL_CONFIG_BYTES = 16 << 10
#: The root key, encrypted by the seal (`vault/seal.go`: barrierUnsealKeysPath). A rekey replaces it.
SEAL_BLOB_KEY = b"core/hsm/barrier-unseal-keys"
MAX_SEAL_BLOB_BYTES = 64 << 10
#: A namespace with a seal of its own has a seal blob, too.
NAMESPACE_SEAL_BLOB = re.compile(rb"namespaces/[0-9a-f-]{36}/" + re.escape(SEAL_BLOB_KEY))
VERSION_PREFIX = b"core/versions/"
MAX_VERSION_LENGTH = 80
#: Only OpenBao writes these: its root key, and one record for each mount.
OPENBAO_ONLY_PREFIXES = (b"core/root-key", b"core/mounts/")
#: Only Vault writes this. It stays after a migration to OpenBao.
VAULT_ONLY_KEY = b"core/cluster/local/name"

#: Limits of the record layout cache.
MAX_CACHED_LAYOUTS = 4096
MAX_CACHED_PREFIX_BYTES = 200

VERSION_PATTERN = re.compile(
    r"([0-9]{1,9})\.([0-9]{1,9})\.([0-9]{1,9})(?:-([0-9A-Za-z.-]{1,64}))?(?:\+[0-9A-Za-z.-]{1,64})?"
)


class SealConfig(msgspec.Struct, frozen=True):
    """The fields of `core/seal-config` that are needed here. It is plain JSON."""

    type: Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
    secret_shares: Annotated[int, msgspec.Meta(ge=0, le=255)]
    secret_threshold: Annotated[int, msgspec.Meta(ge=0, le=255)]


class InventoryReader:
    """Reads `state.bin` in pieces of any size. Never raises. Its memory is bounded.

    Args:
        on_key: gets each key and the size of its value. Only for `inspect --keys`.
    """

    def __init__(self, on_key: OnKey | None = None) -> None:
        self._on_key = on_key
        self._areas = AreaCounters()
        self._size = 0
        #: The remaining bytes of the last record, which are skipped.
        self._bytes_to_skip = 0
        #: The beginning of a record whose key did not fit into the piece.
        self._buffer = b""
        self._broken = False
        self._max_term = bytes(TERM_SIZE)
        self._seal: Seal | None = None
        self._version = ""
        self._product = ""
        self._key_generation = ""
        self._seal_keys: tuple[str, ...] = ()
        self._sealed_namespaces = 0
        #: The counter of the last record's area, and the prefix of the keys that share it.
        self._counter = [0, 0]
        self._prefix = b""
        #: The layouts of the records parsed since the prefix last changed. Maps a record's bytes up to the
        #: end of the prefix to: the offset of its key's end, the bytes from there to the end of the barrier
        #: header, and the record's size.
        self._layouts: dict[bytes, tuple[int, bytes, int]] = {}
        #: The size of the newest key of `_layouts`.
        self._width = 0
        self._caching = False

    @property
    def key_generation(self) -> str:
        """The SHA-256 of the seal blob, which identifies the unseal keys. Empty until the blob is read."""
        return self._key_generation

    @property
    def seal_keys(self) -> tuple[str, ...]:
        """The names of an automatic seal's keys. Empty until the seal blob is read."""
        return self._seal_keys

    def feed(self, data: bytes) -> None:
        """Parse the next bytes."""
        self._size += len(data)
        if self._broken:
            return
        if self._bytes_to_skip >= len(data):
            self._bytes_to_skip -= len(data)
            return
        if self._buffer:
            data = self._buffer + data
            self._buffer = b""
        self._read(data, self._bytes_to_skip)

    def finish(self) -> Inventory:
        """Return the inventory. `complete` is false if some bytes were not valid records."""
        if self._bytes_to_skip:  # the stream ended inside a value that was counted in full
            self._counter[1] -= self._bytes_to_skip
            self._bytes_to_skip = 0
            self._broken = True
        areas = self._areas.totals()
        return Inventory(
            entries=sum(area.entries for area in areas),
            size=self._size,
            areas=areas,
            parts=self._areas.parts(),
            kinds=self._areas.kinds(),
            seal=self._seal,
            barrier_term=int.from_bytes(self._max_term, "big"),
            server_version=self._version,
            product=self._product,
            key_generation=self._key_generation,
            seal_keys=self._seal_keys,
            sealed_namespaces=self._sealed_namespaces,
            complete=not (self._broken or self._buffer),
        )

    def _read(self, data: bytes, position: int) -> None:  # noqa: C901, PLR0912, PLR0915 - a call costs as much as a record
        """Count the records that begin in `data`, from `position` on.

        This is the hot loop: it decodes short varints inline, and looks up the area only when it changes. A
        record that matches a cached layout in every byte that the loop inspects is counted without parsing.
        """
        end = len(data)
        on_key = self._on_key
        term = self._max_term
        counter = self._counter
        prefix = self._prefix
        layouts = self._layouts
        width = self._width
        # A run is a sequence of records with the same counter.
        run_start = position
        run_entries = 0
        while position < end:
            if layouts and (layout := layouts.get(data[position : position + width])):
                key_end, value_header, length = layout
                if data.startswith(value_header, position + key_end):
                    run_entries += 1
                    position += length
                    continue
            start = position
            try:
                length = data[position]
                position += 1
                if length > 127:
                    high = data[position]
                    if high < 128:
                        length += (high << 7) - 128
                        position += 1
                    else:
                        length, position = read_varint(data, start)
                record_end = position + length
                if data[position] != KEY_TAG:
                    raise invalid_record_error()
                length = data[position + 1]
                key_start = position + 2
                if length > 127:
                    high = data[key_start]
                    if high < 128:
                        length += (high << 7) - 128
                        key_start += 1
                    else:
                        length, key_start = read_varint(data, position + 1)
                key_end = value_start = key_start + length
                if key_end > record_end or not 0 < length <= MAX_KEY_BYTES:
                    raise invalid_record_error()
                length = 0
                if key_end == record_end:  # protobuf omits an empty value
                    prefix = b""
                    if record_end > end:
                        raise IndexError
                elif data[key_end] == VALUE_TAG:
                    length = data[key_end + 1]
                    value_start = key_end + 2
                    if length > 127:
                        high = data[value_start]
                        if high < 128:
                            length += (high << 7) - 128
                            value_start += 1
                        else:
                            length, value_start = read_varint(data, key_end + 1)
                    if value_start + length > record_end:
                        raise invalid_record_error()
                    if value_start + TERM_SIZE >= end and record_end > end:
                        raise IndexError
                    if data[value_start : value_start + TERM_SIZE] > term and is_encrypted(
                        data, value_start, length
                    ):
                        self._max_term = term = data[value_start : value_start + TERM_SIZE]
                if not prefix or not data.startswith(prefix, key_start):
                    counter[0] += run_entries
                    counter[1] += start - run_start
                    run_start = start
                    run_entries = 0
                    counter, prefix = self._inspect_record(
                        data[key_start:key_end], data[value_start : value_start + length], length
                    )
                    layouts.clear()
                    self._caching = not on_key and len(prefix) <= MAX_CACHED_PREFIX_BYTES
                elif self._caching and length > TERM_SIZE:
                    self._width = width = key_start + len(prefix) - start
                    value_header = data[key_end : value_start + TERM_SIZE + 1]
                    layouts[data[start : start + width]] = (key_end - start, value_header, record_end - start)
                    if len(layouts) > MAX_CACHED_LAYOUTS:  # too few records are alike: lookups only cost time
                        layouts.clear()
                        self._caching = False
            except IndexError:  # the rest of the needed value is in the next piece
                self._buffer = data[start:]
                position = start
                break
            except ArchiveError:
                self._broken = True
                position = start
                break
            run_entries += 1
            if on_key:
                on_key(data[key_start:key_end], length)
            position = record_end
        counter[0] += run_entries
        counter[1] += position - run_start
        self._counter = counter
        self._prefix = prefix
        self._bytes_to_skip = max(position - end, 0)

    def _inspect_record(self, key: bytes, value: bytes, size: int) -> tuple[list[int], bytes]:
        """Collect what a record reveals about the seal, the server version and the product.

        Returns the counter of the record's area, and the prefix of the keys that share this counter. `size`
        is the full size of the value, of which `value` may be only the beginning. Raises IndexError if the
        rest is needed.
        """
        if key == SEAL_CONFIG_KEY and size <= MAX_SEAL_CONFIG_BYTES:
            if len(value) < size:
                raise IndexError
            self._seal = parse_seal_config(value) or self._seal
        elif key == SEAL_BLOB_KEY and size <= MAX_SEAL_BLOB_BYTES:
            if len(value) < size:
                raise IndexError
            self._key_generation = hashlib.sha256(value).hexdigest()
            self._seal_keys = read_key_ids(value)
        elif NAMESPACE_SEAL_BLOB.fullmatch(key):
            self._sealed_namespaces += 1
        elif key.startswith(VERSION_PREFIX):
            version = key[len(VERSION_PREFIX) : len(VERSION_PREFIX) + MAX_VERSION_LENGTH].decode(
                "ascii", "replace"
            )
            if version_sort_key(version) > version_sort_key(self._version):
                self._version = version
        elif key.startswith(OPENBAO_ONLY_PREFIXES):
            self._product = OPENBAO
        elif key == VAULT_ONLY_KEY:
            self._product = self._product or VAULT
        return self._areas.find_counter(key)


def parse_seal_config(value: bytes) -> Seal | None:
    """Parse `core/seal-config`. Returns None for an unknown format."""
    try:
        config = msgspec.json.decode(value, type=SealConfig)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None
    return Seal(type=config.type, shares=config.secret_shares, threshold=config.secret_threshold)


def version_sort_key(version: str) -> tuple[object, ...]:
    """Return the sort key of a version, by semver.org (2.0.0). Invalid versions sort first."""
    match = VERSION_PATTERN.fullmatch(version)
    if not match:
        return ()
    major, minor, patch, prerelease = match.groups()
    identifiers = prerelease.split(".") if prerelease else []
    prerelease_key = tuple(
        (not part.isdigit(), int(part) if part.isdigit() else 0, part) for part in identifiers
    )
    return (int(major), int(minor), int(patch), not prerelease, prerelease_key)
