"""Transit keys (https://openbao.org/api-docs/secret/transit/).

`transit/restore` takes a key's two records as they are stored, so no flag is ever loosened for an export.
Only the number of the key's type may need a translation.
"""

from __future__ import annotations

import hmac
import shlex
from base64 import b64encode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cached_property
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Kind, Part, Setting, StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.fields import UPGRADE, unknown_form
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.plan import CONFLICT, Found, Presence, Right
from bao_backup.core.secrets.transit import (
    KDFS,
    MLDSA_TYPES,
    KeyRecord,
    KeyVersion,
    is_portable,
    type_number,
    unknown_value,
    why_unsupported,
)

#: What the record and the API both call the same.
_FLAGS = (
    "exportable",
    "allow_plaintext_backup",
    "deletion_allowed",
    "min_decryption_version",
    "min_encryption_version",
)
#: What decides how the key works, by the API's names.
_USE = ("type", "derived", "kdf", "convergent_encryption", "soft_deleted")
_CACHE = "cache-config"
_ANOTHER = "the server has a different key with this name"
#: The engine stores its own key for imports among the others.
_WRAPPING = "import/"
#: The text whose HMAC tells keys apart. Each version of each type has a random key for HMACs.
_PROBE = b"bao-backup: is this the same key?"


class _Archive(msgspec.Struct):
    """All versions from the lowest available one. Before a trim, an empty version 0 comes first."""

    keys: list[KeyVersion]


class Keys(Part):
    """The keys of an engine. One that exists is never written."""

    verifies_writes = True

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Join the two records of each key."""
        if name is not None:
            if not name.startswith(_WRAPPING) and (policy := backup.record(f"policy/{name}")) is not None:
                yield self._item(backup, name, policy, backup.record(f"archive/{name}") or b"")
            return
        archives = backup.records("archive/")
        archive = next(archives, None)
        for each, policy in backup.records("policy/"):
            while archive is not None and archive[0] < each:
                archive = next(archives, None)
            if not each.startswith(_WRAPPING):
                versions = archive[1] if archive is not None and archive[0] == each else b""
                yield self._item(backup, each, policy, versions)

    def look(self, item: Item) -> Found:
        """Compare the types and the times of the versions, and then the newest one that both have."""
        key, ours, path = self._session.read(self.path(item.name)), item.settings, self.path(item.name)
        if key is None:
            cached = ours["type"] in MLDSA_TYPES and not self._may_empty_cache
            return Found(Presence.MISSING, plan_warning=self._stale_cache if cached else "")
        theirs = {number: _created(version) for number, version in (key.get("keys") or {}).items()}
        shared = theirs.keys() & ours["created"].keys()
        trimmed = False
        if key.get("type") != ours["type"]:
            why = f"{_ANOTHER}, of type {key.get('type')} instead of {ours['type']}"
        elif any(theirs[number] != ours["created"][number] for number in shared):
            why = _ANOTHER
        elif key.get("soft_deleted") and not ours["soft_deleted"]:
            return Found(
                Presence.KEPT, note=f"the server's key is soft-deleted: write to {path}/soft-delete-restore"
            )
        elif key.get("latest_version", 0) < ours["latest_version"]:
            why = f"the server's key lacks the backup's version {ours['latest_version']}"
        elif (same := self._verifies(item, max(shared or ours["created"], key=int, default=""))) is False:
            why = _ANOTHER
        elif trimmed := key.get("min_available_version", 0) > max(1, ours["min_available_version"]):
            why = f"the server has trimmed the versions below {key['min_available_version']}"
        else:
            flags = [name for name in _FLAGS if key.get(name) != ours[name]]
            notes = [f"the server keeps its own values of {', '.join(flags)}"] if flags else []
            if same is None and theirs and not shared:  # a key of the type hmac never shows its versions
                notes.append("the server shows none of the backup's versions, so it may be a different key")
            elif same is None:
                notes.append(
                    "not known to be the same key: the server returns no key material, and comparing needs "
                    f"update on {self._engine}verify/{item.name}"
                )
            if key.get("min_decryption_version", 0) > (oldest := max(1, ours["min_decryption_version"])):
                command = shlex.join(["bao", "write", f"{path}/config", f"min_decryption_version={oldest}"])
                notes.append(f"the key rejects data from older versions; to allow them again, run: {command}")
                return Found(Presence.KEPT, note="; ".join(notes))
            return Found(Presence.SAME if same else Presence.NOT_COMPARED, note="; ".join(notes))
        options = shlex.join([ours["source"], "--into", f"{path}-restored"])
        advice = f"a key is never replaced; to get the backup's key under another name, restore {options}"
        return Found(Presence.KEPT, note=f"{why}; {advice}", displaced=not trimmed)

    def _verifies(self, item: Item, version: str) -> bool | None:
        """Whether the server accepts an HMAC by the backup's key. None if it does not say."""
        if version not in item.settings["hmacs"]:
            return None
        path = f"{self._engine}verify/{item.name}"
        body = {"input": b64encode(_PROBE).decode(), "hmac": item.settings["hmacs"][version]}
        doing = f"compare {self.path(item.name)} at {self._session.address}"
        reply = self._session.call(doing, "POST", path, body, writes=False)
        data = reply.decode().get("data") if reply.status == 200 else None
        valid = data.get("valid") if isinstance(data, dict) else None
        return valid if isinstance(valid, bool) else None

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """Only the path that restores."""
        return [Right(f"{self._engine}restore/{item.name}", "update")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """Without `force`, the server refuses a name that exists."""
        path = f"{self._engine}restore/{item.name}"
        doing = f"write {path} at {self._session.address}"
        reply = self._session.call(doing, "POST", path, item.data)
        if "already exists" in reply.errors():
            return f"{CONFLICT}; {self.look(item).note}".removesuffix("; ")
        return self._session.judge(doing, path, reply) or self._read_back(item) or self._empty_cache(item)

    def _empty_cache(self, item: Item) -> str:
        """OpenBao 2.7 caches a restored ML-DSA key in a form with which each signing request panics."""
        if item.settings["type"] not in MLDSA_TYPES or not self._may_empty_cache:
            return ""
        path = self._engine + _CACHE
        reply = self._session.call(f"read {path} at {self._session.address}", "GET", path)
        if "caching is disabled" in reply.errors():
            return ""
        config = reply.decode().get("data")
        failed = not isinstance(config, dict) or self._session.post(path, config)
        return self._stale_cache if failed else ""

    @cached_property
    def _may_empty_cache(self) -> bool:
        try:
            return not self.lacking([Right(self._engine + _CACHE, verb) for verb in ("read", "update")])
        except SecretNotWrittenError:  # the check of all permissions reports that
            return False

    @property
    def _stale_cache(self) -> str:
        return (
            "OpenBao cannot sign with a restored ML-DSA key until its cache is cleared, which needs read and "
            f"update on {self._engine}{_CACHE}: write the current size to that path again"
        )

    def _read_back(self, item: Item) -> str:
        key = self._session.read(self.path(item.name)) or {}
        expected = {name: item.settings[name] for name in (*_FLAGS, *_USE)}
        changed = [name for name, value in expected.items() if (key.get(name) or None) != (value or None)]
        if changed:
            return (
                f"the server stored it with different {', '.join(changed)}; delete it before a client uses it"
            )
        return ""

    def _item(self, backup: StoredEngine, name: str, policy: bytes, archive: bytes) -> Item:
        try:
            key = msgspec.json.decode(policy, type=KeyRecord)
            versions = msgspec.json.decode(archive, type=_Archive)
            fields = msgspec.json.decode(policy, type=dict[str, msgspec.Raw])  # keys have huge numbers
            settings = {flag: msgspec.json.decode(fields[flag]) for flag in _FLAGS}
        except (msgspec.DecodeError, KeyError):
            return unknown_form(name)
        every = dict(enumerate(versions.keys, key.min_available_version)) | key.keys
        if key.archive_version != key.latest_version or key.latest_version not in every:
            return unknown_form(name)
        if unknown := unknown_value(key):
            return Item(name, absent=f"{unknown} is unknown; {UPGRADE}", left_out=True)
        if not is_portable(key):
            if why := why_unsupported(key, *self._session.server):
                return Item(name, absent=why, left_out=True)
            fields["type"] = msgspec.Raw(b"%d" % type_number(key.type_name, self._session.server[0]))
        blob = b'{"policy":%b,"archived_keys":%b}' % (msgspec.json.encode(fields), archive)
        settings |= _settings(key, every) | {"source": backup.mount.full_path + self.prefix + name}
        notes = [
            f"up to version {key.latest_version}: data encrypted after a later rotation stays unreadable"
        ]
        notes += ["the server rotates it as soon as a rotation is due"] if key.auto_rotate_period else []
        notes += ["soft-deleted, as in the backup"] if key.soft_deleted else []
        return Item(name, {"backup": b64encode(blob).decode()}, settings, note="; ".join(notes))


class KeysConfig(TemporaryFlag, Setting):
    """`config/keys`. Without `disable_upsert`, an encryption under a missing name creates a new key."""

    flag, covered, protects = "disable_upsert", "keys/", True
    first_stage = Stage.MOUNT
    without = (
        "an application that encrypts during the restore can create a new key under an old name, which "
        "blocks the backup's key; stop such applications first"
    )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Upserts are allowed only after the keys are back."""
        for item in super().load(backup, name):
            allows_upserts = not (item.absent or item.data.get(self.flag))
            yield replace(item, stage=Stage.ITEM + 1) if allows_upserts else item


def _settings(key: KeyRecord, versions: Mapping[int, KeyVersion]) -> dict[str, Any]:
    """What the server's key is compared with."""
    return {
        "created": {str(number): version.created for number, version in versions.items() if number},
        "hmacs": {
            str(
                number
            ): f"vault:v{number}:{b64encode(hmac.digest(version.hmac_key, _PROBE, 'sha256')).decode()}"
            for number, version in versions.items()
            if version.hmac_key
        },
        "latest_version": key.latest_version,
        "min_available_version": key.min_available_version,
        "type": key.type_name,
        "derived": key.derived,
        "kdf": KDFS[key.kdf] if key.derived else "",
        "convergent_encryption": key.convergent_encryption,
        "soft_deleted": bool(key.soft_deleted),
    }


def _created(version: Any) -> int | None:
    """The API returns a number for a symmetric key, and an object for the others."""
    if isinstance(version, dict) and isinstance(text := version.get("creation_time"), str):
        return int(datetime.fromisoformat(text).timestamp())
    return version if isinstance(version, int) else None


def _parts(session: Session, engine: str) -> Sequence[Part]:
    cache = Setting(session, engine, _CACHE, record="config/cache")
    cache.stage, cache.blocks = Stage.ITEM - 1, False  # no key depends on it, but its write may repeat it
    return Keys(session, engine, "keys/"), KeysConfig(session, engine, "config/keys"), cache


TRANSIT = Kind(
    _parts,
    dict.fromkeys(("policy/", "archive/", "config/keys", "config/cache"), "")
    | {f"policy/{_WRAPPING}": "the engine creates a new wrapping key; wrap pending imports again"},
)
