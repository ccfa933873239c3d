"""Reads the inventory from the stream of `state.bin`, without keys: counts, seal, key generation, version.

The inventory does not decide whether a snapshot is good: its checksums do. Future servers may write unknown
records. Then the inventory is marked as incomplete.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from typing import Annotated

import msgspec

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.snapshot.areas import Areas
from bao_backup.core.snapshot.contents import Inventory, Seal
from bao_backup.core.snapshot.record_format import (
    KEY_LIMIT,
    KEY_TAG,
    TERM_SIZE,
    VALUE_TAG,
    is_encrypted,
    not_a_record,
    read_varint,
)
from bao_backup.core.snapshot.seal_blob import read_seal_blobs

OnKey = Callable[[bytes, int], None]

SEAL_KEY = b"core/seal-config"
SEAL_LIMIT = 16 << 10
#: The root key, encrypted by the seal (`vault/seal.go`: barrierUnsealKeysPath). A rekey replaces it.
SEAL_BLOB_KEY = b"core/hsm/barrier-unseal-keys"
SEAL_BLOB_LIMIT = 64 << 10
#: A namespace with a seal of its own has a seal blob, too.
NAMESPACE_SEAL_BLOB = re.compile(rb"namespaces/[0-9a-f-]{36}/" + re.escape(SEAL_BLOB_KEY))
VERSION_PREFIX = b"core/versions/"
VERSION_LIMIT = 80
#: Only OpenBao writes these: its root key, and one record for each mount.
OF_OPENBAO = (b"core/root-key", b"core/mounts/")
#: Only Vault writes this. It stays after a migration to OpenBao.
OF_VAULT = b"core/cluster/local/name"

#: Limits of the record layout cache.
LAYOUT_LIMIT = 4096
PREFIX_LIMIT = 200

VERSION = re.compile(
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
        self._areas = Areas()
        self._size = 0
        #: The remaining bytes of the last record, which are skipped.
        self._skip = 0
        #: The beginning of a record whose key did not fit into the piece.
        self._held = b""
        self._broken = False
        self._term = bytes(TERM_SIZE)
        self._seal: Seal | None = None
        self._version = ""
        self._product = ""
        self._key_generation = ""
        self._seal_keys: tuple[str, ...] = ()
        self._sealed_namespaces = 0
        #: The counter of the last record's area, and the prefix of the keys that share it.
        self._count = [0, 0]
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
        """The key generation, available as soon as its record was read."""
        return self._key_generation

    @property
    def seal_keys(self) -> tuple[str, ...]:
        """The seal keys, available together with the key generation."""
        return self._seal_keys

    def feed(self, data: bytes) -> None:
        """Parse the next bytes."""
        self._size += len(data)
        if self._broken:
            return
        if self._skip >= len(data):
            self._skip -= len(data)
            return
        if self._held:
            data = self._held + data
            self._held = b""
        self._read(data, self._skip)

    def finish(self) -> Inventory:
        """Return the inventory. `complete` is false if some bytes were not valid records."""
        if self._skip:  # the stream ended inside a value that was counted in full
            self._count[1] -= self._skip
            self._skip = 0
            self._broken = True
        areas = self._areas.listed()
        return Inventory(
            entries=sum(area.entries for area in areas),
            size=self._size,
            areas=areas,
            parts=self._areas.parts(),
            kinds=self._areas.kinds(),
            seal=self._seal,
            barrier_term=int.from_bytes(self._term, "big"),
            server_version=self._version,
            product=self._product,
            key_generation=self._key_generation,
            seal_keys=self._seal_keys,
            sealed_namespaces=self._sealed_namespaces,
            complete=not (self._broken or self._held),
        )

    def _read(self, data: bytes, position: int) -> None:  # noqa: C901, PLR0912, PLR0915 - a call costs as much as a record
        """Count the records that begin in `data`, from `position` on.

        This is the hot loop: it decodes short varints inline, and looks up the area only when it changes. A
        record that matches a cached layout in every byte that the loop inspects is counted without parsing.
        """
        end = len(data)
        on_key = self._on_key
        term = self._term
        counter = self._count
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
                    raise not_a_record()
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
                if key_end > record_end or not 0 < length <= KEY_LIMIT:
                    raise not_a_record()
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
                        raise not_a_record()
                    if value_start + TERM_SIZE >= end and record_end > end:
                        raise IndexError
                    if data[value_start : value_start + TERM_SIZE] > term and is_encrypted(
                        data, value_start, length
                    ):
                        self._term = term = data[value_start : value_start + TERM_SIZE]
                if not prefix or not data.startswith(prefix, key_start):
                    counter[0] += run_entries
                    counter[1] += start - run_start
                    run_start = start
                    run_entries = 0
                    counter, prefix = self._look(
                        data[key_start:key_end], data[value_start : value_start + length], length
                    )
                    layouts.clear()
                    self._caching = not on_key and len(prefix) <= PREFIX_LIMIT
                elif self._caching and length > TERM_SIZE:
                    self._width = width = key_start + len(prefix) - start
                    value_header = data[key_end : value_start + TERM_SIZE + 1]
                    layouts[data[start : start + width]] = (key_end - start, value_header, record_end - start)
                    if len(layouts) > LAYOUT_LIMIT:  # too few records are alike: lookups only cost time
                        layouts.clear()
                        self._caching = False
            except IndexError:  # the rest of the needed value is in the next piece
                self._held = data[start:]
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
        self._count = counter
        self._prefix = prefix
        self._skip = max(position - end, 0)

    def _look(self, key: bytes, value: bytes, size: int) -> tuple[list[int], bytes]:
        """Collect what this record reveals about seal, version and product. Return its counter and prefix.

        Raises IndexError if `value` is needed, but incomplete.
        """
        if key == SEAL_KEY and size <= SEAL_LIMIT:
            if len(value) < size:
                raise IndexError
            self._seal = read_seal(value) or self._seal
        elif key == SEAL_BLOB_KEY and size <= SEAL_BLOB_LIMIT:
            if len(value) < size:
                raise IndexError
            self._key_generation = hashlib.sha256(value).hexdigest()
            self._seal_keys = tuple(blob.key_id for blob in read_seal_blobs(value) if blob.key_id)
        elif NAMESPACE_SEAL_BLOB.fullmatch(key):
            self._sealed_namespaces += 1
        elif key.startswith(VERSION_PREFIX):
            version = key[len(VERSION_PREFIX) : len(VERSION_PREFIX) + VERSION_LIMIT].decode(
                "ascii", "replace"
            )
            if version_order(version) > version_order(self._version):
                self._version = version
        elif key.startswith(OF_OPENBAO):
            self._product = OPENBAO
        elif key == OF_VAULT:
            self._product = self._product or VAULT
        return self._areas.find(key)


def read_seal(value: bytes) -> Seal | None:
    """Parse `core/seal-config`. Returns None for an unknown format."""
    try:
        config = msgspec.json.decode(value, type=SealConfig)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None
    return Seal(type=config.type, shares=config.secret_shares, threshold=config.secret_threshold)


def version_order(version: str) -> tuple[object, ...]:
    """Return the sort key of a version, by semver.org (2.0.0). Invalid versions sort first."""
    match = VERSION.fullmatch(version)
    if not match:
        return ()
    major, minor, patch, prerelease = match.groups()
    identifiers = prerelease.split(".") if prerelease else []
    prerelease_key = tuple(
        (not part.isdigit(), int(part) if part.isdigit() else 0, part) for part in identifiers
    )
    return (int(major), int(minor), int(patch), not prerelease, prerelease_key)
