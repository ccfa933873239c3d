"""Transit keys (https://openbao.org/api-docs/secret/transit/).

`transit/restore` takes a key's two records as they are stored. So no flag is ever loosened for an export.
"""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Any

import msgspec

from bao_backup.adapters.openbao.recovery.kind import Kind, Part, Setting, StoredEngine, unknown_form
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.plan import CONFLICT, Found, Presence, Right

#: What the record and the API both call the same.
_FLAGS = (
    "exportable",
    "allow_plaintext_backup",
    "deletion_allowed",
    "min_decryption_version",
    "min_encryption_version",
)
#: The engine stores its own key for imports among the others.
_WRAPPING = "import/"
_BESIDE = "a key is never replaced: --into restores the backup's beside it"
#: The text whose HMAC tells keys apart. Each version of each type has a random key for HMACs.
_PROBE = b"bao-backup: is this the same key?"


class _Version(msgspec.Struct):
    time: datetime
    creation_time: int
    hmac_key: bytes | None = None

    @property
    def created(self) -> int:
        """In seconds since 1970. Old versions have only the number."""
        return self.creation_time or int(self.time.timestamp())


class _Policy(msgspec.Struct):
    """What is checked of a key's record."""

    type: int
    keys: dict[int, _Version]
    latest_version: int
    archive_version: int
    min_available_version: int = 0
    auto_rotate_period: int = 0
    soft_deleted: bool = False


class _Archive(msgspec.Struct):
    """All versions from the lowest available one. Before a trim, an empty version 0 comes first."""

    keys: list[_Version]


class Keys(Part):
    """The keys of an engine. One that exists is never written."""

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Join the two records of each key."""
        if name is not None:
            if not name.startswith(_WRAPPING) and (policy := backup.record(f"policy/{name}")) is not None:
                yield _item(name, policy, backup.record(f"archive/{name}") or b"")
            return
        archives = backup.records("archive/")
        archive = next(archives, None)
        for each, policy in backup.records("policy/"):
            while archive is not None and archive[0] < each:
                archive = next(archives, None)
            if not each.startswith(_WRAPPING):
                yield _item(each, policy, archive[1] if archive is not None and archive[0] == each else b"")

    def look(self, item: Item) -> Found:
        """Compare the times of the versions, and then the newest one that both have."""
        key, ours = self._session.read(self.path(item.name)), item.settings
        if key is None:
            return Found(Presence.MISSING)
        theirs = {number: _created(version) for number, version in (key.get("keys") or {}).items()}
        shared = theirs.keys() & ours["created"].keys()
        if key.get("soft_deleted") and not ours["soft_deleted"]:
            why = f"the server's key is soft-deleted: write to {self.path(item.name)}/soft-delete-restore"
        elif any(theirs[number] != ours["created"][number] for number in shared):
            why = f"the server has another key of this name; {_BESIDE}"
        elif key.get("latest_version", 0) < ours["latest_version"]:
            why = f"the server's key lacks the backup's version {ours['latest_version']}; {_BESIDE}"
        elif key.get("min_available_version", 0) > max(1, ours["min_available_version"]):
            why = f"the server has trimmed the versions below {key['min_available_version']}; {_BESIDE}"
        elif (same := self._verifies(item, max(shared or ours["created"], key=int, default=""))) is False:
            why = f"the server has another key of this name; {_BESIDE}"
        elif not (shared or same):  # a key of the type hmac never shows its versions
            why = f"the server shows none of the backup's versions, so it may be another key; {_BESIDE}"
        else:
            flags = [name for name in _FLAGS if key.get(name) != ours[name]]
            notes = [f"the server keeps its other {', '.join(flags)}"] if flags else []
            if same is None:
                notes.append(
                    "not known to be the same key: only its times are equal, to the second; "
                    f"comparing it takes update on {self._engine}verify/{item.name}"
                )
            return Found(Presence.SAME, note="; ".join(notes))
        return Found(Presence.KEPT, note=why)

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
        return CONFLICT if "already exists" in reply.errors() else self._session.judge(doing, path, reply)


def _item(name: str, policy: bytes, archive: bytes) -> Item:
    try:
        key, versions = msgspec.json.decode(policy, type=_Policy), msgspec.json.decode(archive, type=_Archive)
        flags = msgspec.json.decode(policy, type=dict[str, msgspec.Raw])
        settings = {flag: msgspec.json.decode(flags[flag]) for flag in _FLAGS}
    except (msgspec.DecodeError, KeyError):
        return unknown_form(name)
    every = dict(enumerate(versions.keys, key.min_available_version)) | key.keys
    if key.archive_version != key.latest_version or key.latest_version not in every:
        return unknown_form(name)
    settings |= {
        "created": {str(number): version.created for number, version in every.items() if number},
        "hmacs": {
            str(number): f"vault:v{number}:{b64encode(hmac.digest(each.hmac_key, _PROBE, 'sha256')).decode()}"
            for number, each in every.items()
            if each.hmac_key
        },
        "latest_version": key.latest_version,
        "min_available_version": key.min_available_version,
        "soft_deleted": key.soft_deleted,
    }
    notes = [f"up to version {key.latest_version}: data of a later rotation stays unreadable"]
    notes += ["the server rotates it as soon as that is due"] if key.auto_rotate_period else []
    notes += ["it is soft-deleted, as in the backup"] if key.soft_deleted else []
    blob = b64encode(b'{"policy":%b,"archived_keys":%b}' % (policy, archive)).decode()
    return Item(name, {"backup": blob}, settings, note="; ".join(notes))


def _created(version: Any) -> int | None:
    """The API returns a number for a symmetric key, and an object for the others."""
    if isinstance(version, dict) and isinstance(text := version.get("creation_time"), str):
        return int(datetime.fromisoformat(text).timestamp())
    return version if isinstance(version, int) else None


def _parts(session: Session, engine: str) -> Sequence[Part]:
    cache = Setting(session, engine, "cache-config", record="config/cache")
    cache.stage = Stage.ITEM  # no key depends on it
    return Keys(session, engine, "keys/"), Setting(session, engine, "config/keys"), cache


TRANSIT = Kind(
    _parts,
    dict.fromkeys(("policy/", "archive/", "config/keys", "config/cache"), "")
    | {f"policy/{_WRAPPING}": "the engine makes a new wrapping key; wrap pending imports anew"},
)
