"""Measures decrypting every record of a backup."""

import hashlib
import os
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import msgspec

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.keyring import KEYRING_PATH, Keyring
from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY
from bao_backup.core.snapshot.writer import Record, build_archive, varint
from bench.archives import MOUNT
from bench.comparison import alone, most_memory
from bench.contenders import PROGRAM, Contender
from bench.plan import KIB, Plan
from bench.report import Section, size_in_words
from bench.stage import Stage

MEANING = "`prove` decrypts every entry of 1 KiB in {size}. Rounds: {runs}."
#: The limit of the peak memory, in MiB. A higher peak would mean that larger snapshots need larger machines.
PEAK_LIMIT = 120
_AES = load_aes_gcm()
_MOUNT_PATH = b"core/mounts/1"


def sealed_with(key: bytes, text: bytes) -> bytes:
    """Return `text` encrypted as a Shamir seal with this key would encrypt it."""
    sealed = _AES.encrypt(key, hashlib.sha256(text).digest()[:12], text)
    return b"\x0a" + varint(len(sealed)) + sealed


class Barrier:
    """Writes encrypted snapshots with one engine, `secret/`. Their only unseal key is in the file `keys`."""

    def __init__(self, keys: Path) -> None:
        self.keys = keys
        self._seal_key, root_key, key = (os.urandom(32) for _ in range(3))
        self._keyring = Keyring({1: key}, _AES)
        texts = {name: b64encode(value).decode() for name, value in (("root", root_key), ("key", key))}
        ring = {"MasterKey": texts["root"], "Keys": [{"Term": 1, "Value": texts["key"]}]}
        closed = _AES.encrypt(root_key, os.urandom(12), msgspec.json.encode(ring), KEYRING_PATH)
        self._blob = self._seal(msgspec.json.encode([texts["root"]]))
        self._closed = b"\0\0\0\1\2" + closed
        keys.write_bytes(b64encode(self._seal_key))

    def write(self, file: Path, texts: Callable[[], Iterator[Record]], options: Mapping[str, object]) -> None:
        """Write an encrypted snapshot to `file`.

        `texts` yields the engine's plaintext records, and must yield the same ones on each call. `options`
        has additional fields for the engine's mount entry.
        """
        uuid = MOUNT.split(b"/")[1].decode()
        mount = msgspec.json.encode({"path": "secret/", "type": "kv", "uuid": uuid, **options})

        def records() -> Iterator[Record]:
            yield SEAL_BLOB_KEY, self._blob
            yield KEYRING_PATH, self._closed
            yield _MOUNT_PATH, self._keyring.encrypt(_MOUNT_PATH, bytes(12), mount)
            yield SEAL_CONFIG_KEY, b'{"type":"shamir","secret_shares":1,"secret_threshold":1}'
            for path, text in texts():
                yield path, self._keyring.encrypt(path, hashlib.sha256(path + text[:64]).digest()[:12], text)

        with file.open("wb") as out:
            out.writelines(build_archive(records, sealed=self._seal, level=0))

    def _seal(self, text: bytes) -> bytes:
        return sealed_with(self._seal_key, text)


def opening(stage: Stage, plan: Plan) -> Section:
    """Measure `prove` on a local file, whose secrets have 1 KiB each."""
    size = size_in_words(plan.verify)
    stage.say(f"encrypting a snapshot of {size}")
    file, barrier = stage.folder / "encrypted.snap", Barrier(stage.folder / "unseal.keys")
    text, numbers = msgspec.json.encode({"value": "x" * (KIB - 12)}), range(plan.verify // KIB)
    barrier.write(file, lambda: ((MOUNT + b"%032x" % each, text) for each in numbers), {})
    prove = Contender(((PROGRAM, "prove", file, "--unseal-keys", barrier.keys, "--quiet"),), {})
    usages = [stage.run(prove) for _ in range(plan.runs)]
    rows = [alone(size, [each.wall for each in usages]), most_memory("peak memory", usages, PEAK_LIMIT)]
    return Section("Opening with keys", MEANING.format(size=size, runs=plan.runs), rows)
