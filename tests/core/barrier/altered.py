"""Builds variants of a real server's snapshot, with changed records and valid sealed checksums."""

import os
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path

from tests.core.barrier.test_genuine import AES, KEY, RECORDS, keyring

from bao_backup.core.barrier.mounts import MountCollector
from bao_backup.core.snapshot.writer import build_archive, varint

#: Storage path -> its new value, or None to remove the record.
Changes = Mapping[bytes, bytes | None]


def field(number: int, content: bytes) -> bytes:
    """Encode a length-delimited protobuf field."""
    return bytes([number << 3 | 2]) + varint(len(content)) + content


def seal_blob(text: bytes, key: bytes = KEY, key_id: str = "") -> bytes:
    """Return a seal blob that holds `text`, encrypted with `key`."""
    named = field(5, field(3, key_id.encode())) if key_id else b""
    return field(1, AES.encrypt(key, os.urandom(12), text)) + named


def seal_wrapped(value: bytes, *, encrypted: bool = True) -> bytes:
    """Return the value as Vault Enterprise stores it with seal wrap."""
    return (seal_blob(value) + b"\x20\x01" if encrypted else field(1, value)) + b"s"


def encrypted(path: bytes, text: bytes) -> bytes:
    """Encrypt `text` with the barrier's keyring, as the value of the record at `path`."""
    return keyring().encrypt(path, os.urandom(12), text)


def flipped(value: bytes) -> bytes:
    """Return the value with one bit of its last byte flipped."""
    return value[:-1] + bytes([value[-1] ^ 1])


def altered(changes: Changes, key: bytes = KEY, key_id: str = "", **options) -> bytes:
    """Return the archive with these changes. `key` seals its checksums; `options` go to `build_archive`."""
    records = sorted((path, value) for path, value in {**RECORDS, **changes}.items() if value is not None)
    return b"".join(build_archive(records, sealed=lambda sums: seal_blob(sums, key, key_id), **options))


def write_keys(file: Path, *keys: bytes | str) -> str:
    """Write one key per line, and return the file's path."""
    file.write_text("\n".join(key if isinstance(key, str) else b64encode(key).decode() for key in keys))
    return str(file)


def kv_folder() -> bytes:
    """Return the storage folder of the KV v2 engine at `secret/`."""
    collector = MountCollector()
    for path in filter(collector.wants, RECORDS):
        collector.add(path, keyring().decrypt(path, RECORDS[path]))
    (mount,) = (mount for mount in collector.mounts if mount.path == "secret/")
    return mount.folder
