"""Writes an encrypted snapshot with many KV secrets, without a server."""

from base64 import b64encode
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.secrets.kv import NAME_KEYS, SALT, metadata_path, version_path
from bao_backup.core.snapshot.writer import Record, varint
from bench.archives import MOUNT
from bench.opening import Barrier

_INNER = "5f0c1d2e-7a34-4b6c-8d9e-0f1a2b3c4d5e"
_FOLDER = MOUNT + _INNER.encode() + b"/"
_SALT = b"the salt of the benchmark"
_NAME_KEY = bytes(range(32))
_CREATED = datetime(2026, 1, 1, tzinfo=UTC)
_VERSION = 1


def name_of(number: int) -> str:
    """Return the name of the secret with this number in the engine `secret/`."""
    return f"app-{number // 100}/key-{number}"


def write_secrets(barrier: Barrier, file: Path, count: int) -> None:
    """Write a snapshot with this many secrets in `secret/`, each with one version."""
    values = sorted((version_path(_SALT, name_of(number), _VERSION), number) for number in range(count))
    created = _field(1, b"\x08" + varint(int(_CREATED.timestamp())))
    versions = _field(2, b"\x08" + varint(_VERSION) + _field(2, created)) + b"\x18" + varint(_VERSION)

    def texts() -> Iterator[Record]:
        yield _FOLDER + NAME_KEYS, b'{"keys":[{},{"key":"%b"}]}' % b64encode(_NAME_KEY)
        for path, number in _metadata_paths(count):
            yield path, _field(1, name_of(number).encode()) + versions
        yield _FOLDER + SALT, _SALT
        for path, number in values:
            yield _FOLDER + path, _field(1, b'{"password":"%0100d"}' % number)

    barrier.write(file, texts, {"options": {"version": "2"}, "backend_aware_uuid": _INNER})


@cache
def _metadata_paths(count: int) -> list[tuple[bytes, int]]:
    """Return the storage path of each secret's metadata with the secret's number, sorted by path."""
    aes = load_aes_gcm()
    return sorted((metadata_path(aes, _NAME_KEY, _FOLDER, name_of(each)), each) for each in range(count))


def _field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(content)) + content
