"""Transit keys (https://openbao.org/api-docs/secret/transit/).

`transit/restore` takes a key's two records as they are stored, so no flag is ever loosened for an export.
Only the number of the key's type may need a translation.
"""

import hmac
from base64 import b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cached_property
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import ConfigPart, EngineKind, EnginePart, StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core import shell
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.fields import UPGRADE_HINT, unknown_format_item
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, PathCapability, Presence
from bao_backup.core.secrets.transit import (
    KDFS,
    MLDSA_TYPES,
    KeyRecord,
    KeyVersion,
    describe_unknown_enum,
    is_portable,
    type_number,
    unsupported_reason,
)

#: Fields with the same name in the record and in the API.
_FLAGS = (
    "exportable",
    "allow_plaintext_backup",
    "deletion_allowed",
    "min_decryption_version",
    "min_encryption_version",
)
#: The API fields that determine how a key works.
_BEHAVIOR_FIELDS = ("type", "derived", "kdf", "convergent_encryption", "soft_deleted")
_CACHE_CONFIG = "cache-config"
_DIFFERENT_KEY_REASON = "the server has a different key with this name"
#: The engine stores its own key for imports among the others.
_WRAPPING_KEY_PREFIX = "import/"
#: The message whose HMAC distinguishes keys. Every version of every key type has a random HMAC key.
_HMAC_PROBE = b"bao-backup: is this the same key?"


class _Archive(msgspec.Struct):
    """All versions from the lowest available one. Before a trim, an empty version 0 comes first."""

    keys: list[KeyVersion]


class Keys(EnginePart):
    """The keys of a transit engine. An existing key is never overwritten."""

    verifies_writes = True

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the keys, joining the policy record and the archive record of each."""
        if name is not None:
            if (
                not name.startswith(_WRAPPING_KEY_PREFIX)
                and (policy := backup.record(f"policy/{name}")) is not None
            ):
                yield self._build_item(backup, name, policy, backup.record(f"archive/{name}") or b"")
            return
        archives = backup.records("archive/")
        archive = next(archives, None)
        for key_name, policy in backup.records("policy/"):
            while archive is not None and archive[0] < key_name:
                archive = next(archives, None)
            if not key_name.startswith(_WRAPPING_KEY_PREFIX):
                versions = archive[1] if archive is not None and archive[0] == key_name else b""
                yield self._build_item(backup, key_name, policy, versions)

    def compare(self, item: Item) -> Comparison:
        """Compare a key's type and version timestamps, then the HMAC of the newest version on both sides."""
        path = self.path(item.name)
        key = self._session.read(path)
        expected = item.settings
        if key is None:
            cache_stays_stale = expected["type"] in MLDSA_TYPES and not self._can_clear_cache
            return Comparison(
                Presence.MISSING, plan_warning=self._stale_cache_warning if cache_stays_stale else ""
            )

        server_created = {
            number: _parse_created(version) for number, version in (key.get("keys") or {}).items()
        }
        shared_versions = server_created.keys() & expected["created"].keys()
        if key.get("type") != expected["type"]:
            why = f"{_DIFFERENT_KEY_REASON}, of type {key.get('type')} instead of {expected['type']}"
            return self._keep_server_key(item, why)
        if any(server_created[number] != expected["created"][number] for number in shared_versions):
            return self._keep_server_key(item, _DIFFERENT_KEY_REASON)
        if key.get("soft_deleted") and not expected["soft_deleted"]:
            note = f"the server's key is soft-deleted: write to {path}/soft-delete-restore"
            return Comparison(Presence.KEPT, note=note)
        if key.get("latest_version", 0) < expected["latest_version"]:
            why = f"the server's key lacks the backup's version {expected['latest_version']}"
            return self._keep_server_key(item, why)
        return self._compare_material(item, key, server_created.keys())

    def _compare_material(
        self, item: Item, key: Mapping[str, Any], server_versions: Collection[str]
    ) -> Comparison:
        """Check by HMAC that the server has the same key, and that it has not trimmed any needed version."""
        expected = item.settings
        shared_versions = expected["created"].keys() & server_versions
        newest_version = max(shared_versions or expected["created"], key=int, default="")
        hmac_matches = self._verify_hmac(item, newest_version)
        if hmac_matches is False:
            return self._keep_server_key(item, _DIFFERENT_KEY_REASON)
        if key.get("min_available_version", 0) > max(1, expected["min_available_version"]):
            why = f"the server has trimmed the versions below {key['min_available_version']}"
            return self._keep_server_key(item, why, displaced=False)

        # A key of the type hmac never shows its versions.
        disjoint = bool(server_versions) and not shared_versions
        return self._compare_flags(item, key, verified=bool(hmac_matches), disjoint=disjoint)

    def _keep_server_key(self, item: Item, why: str, *, displaced: bool = True) -> Comparison:
        """Return the result for a key that differs, with a hint to restore it under another name."""
        options = shell.join([item.settings["source"], "--into", f"{self.path(item.name)}-restored"])
        hint = f"a key is never replaced; to get the backup's key under another name, restore {options}"
        return Comparison(Presence.KEPT, note=f"{why}; {hint}", displaced=displaced)

    def _compare_flags(
        self, item: Item, key: Mapping[str, Any], *, verified: bool, disjoint: bool
    ) -> Comparison:
        """Compare the flags of a key on the server that is not known to differ from the backup's.

        `verified` means that an HMAC confirmed the key. `disjoint` means that the server shows versions, but
        none of the backup's.
        """
        flags = [name for name in _FLAGS if key.get(name) != item.settings[name]]
        notes = [f"the server keeps its own values of {', '.join(flags)}"] if flags else []
        if not verified and disjoint:
            notes.append("the server shows none of the backup's versions, so it may be a different key")
        elif not verified:
            notes.append(
                "not known to be the same key: the server returns no key material, and comparing needs "
                f"update on {self._engine}verify/{item.name}"
            )
        oldest = max(1, item.settings["min_decryption_version"])
        if key.get("min_decryption_version", 0) > oldest:
            arguments = (f"{self.path(item.name)}/config", f"min_decryption_version={oldest}")
            command = f"bao write {shell.operands(*arguments)}"
            notes.append(f"the key rejects data from older versions; to allow them again, run: {command}")
            return Comparison(Presence.KEPT, note="; ".join(notes))
        return Comparison(Presence.SAME if verified else Presence.NOT_COMPARED, note="; ".join(notes))

    def _verify_hmac(self, item: Item, version: str) -> bool | None:
        """Test whether the server has the same key material as the backup for one version of a key.

        The server is asked to verify an HMAC that was computed with the backup's key. Return None if there is
        no such HMAC, or if the server gives no result, for example because the request is denied.
        """
        if version not in item.settings["hmacs"]:
            return None
        path = f"{self._engine}verify/{item.name}"
        body = {"input": b64encode(_HMAC_PROBE).decode(), "hmac": item.settings["hmacs"][version]}
        doing = f"compare {self.path(item.name)} at {self._session.address}"
        response = self._session.call(doing, "POST", path, body, writes=False)
        data = response.decode().get("data") if response.status == 200 else None
        valid = data.get("valid") if isinstance(data, dict) else None
        return valid if isinstance(valid, bool) else None

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the key's restore path."""
        return [PathCapability(f"{self._engine}restore/{item.name}", "update")]

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Restore the key and verify it. `force` is not sent, so the server rejects an existing name."""
        path = f"{self._engine}restore/{item.name}"
        doing = f"write {path} at {self._session.address}"
        response = self._session.call(doing, "POST", path, item.data)
        if "already exists" in response.errors():
            return f"{CONFLICT_REASON}; {self.compare(item).note}".removesuffix("; ")
        return (
            self._session.check_write_response(doing, path, response)
            or self._verify_write(item)
            or self._clear_cache(item)
        )

    def _clear_cache(self, item: Item) -> str:
        """Clear the engine's cache after restoring an ML-DSA key. Return a warning if that fails.

        OpenBao 2.7 caches such a key in a form that makes every signing request panic.
        """
        if item.settings["type"] not in MLDSA_TYPES or not self._can_clear_cache:
            return ""
        path = self._engine + _CACHE_CONFIG
        response = self._session.call(f"read {path} at {self._session.address}", "GET", path)
        if "caching is disabled" in response.errors():
            return ""
        config = response.decode().get("data")
        failed = not isinstance(config, dict) or self._session.post(path, config)
        return self._stale_cache_warning if failed else ""

    @cached_property
    def _can_clear_cache(self) -> bool:
        try:
            return not self.missing_capabilities(
                [PathCapability(self._engine + _CACHE_CONFIG, verb) for verb in ("read", "update")]
            )
        except SecretNotWrittenError:  # the check of all permissions reports that
            return False

    @property
    def _stale_cache_warning(self) -> str:
        return (
            "OpenBao cannot sign with a restored ML-DSA key until its cache is cleared, which needs read and "
            f"update on {self._engine}{_CACHE_CONFIG}: write the current size to that path again"
        )

    def _verify_write(self, item: Item) -> str:
        """Read a restored key back. Return a message if its settings differ from the item's, else ""."""
        key = self._session.read(self.path(item.name)) or {}
        expected = {name: item.settings[name] for name in (*_FLAGS, *_BEHAVIOR_FIELDS)}
        changed = [name for name, value in expected.items() if (key.get(name) or None) != (value or None)]
        if changed:
            return (
                f"the server stored it with different {', '.join(changed)}; delete it before a client uses it"
            )
        return ""

    def _build_item(self, backup: StoredEngine, name: str, policy: bytes, archive: bytes) -> Item:
        """Build the item for `transit/restore` from a key's two records, translating its type if needed."""
        try:
            key = msgspec.json.decode(policy, type=KeyRecord)
            archived = msgspec.json.decode(archive, type=_Archive)
            fields = msgspec.json.decode(policy, type=dict[str, msgspec.Raw])  # keys have huge numbers
            settings = {flag: msgspec.json.decode(fields[flag]) for flag in _FLAGS}
        except msgspec.DecodeError, KeyError:
            return unknown_format_item(name)
        all_versions = dict(enumerate(archived.keys, key.min_available_version)) | key.keys
        if key.archive_version != key.latest_version or key.latest_version not in all_versions:
            return unknown_format_item(name)
        if unknown := describe_unknown_enum(key):
            return Item(name, absent_reason=f"{unknown} is unknown; {UPGRADE_HINT}", left_out=True)
        if not is_portable(key):
            product, server_version = self._session.product_and_version
            if why := unsupported_reason(key, product, server_version):
                return Item(name, absent_reason=why, left_out=True)
            fields["type"] = msgspec.Raw(b"%d" % type_number(key.type_name, product))
        blob = b'{"policy":%b,"archived_keys":%b}' % (msgspec.json.encode(fields), archive)
        settings |= _comparison_fields(key, all_versions) | {
            "source": backup.mount.full_path + self.prefix + name
        }
        notes = [
            f"up to version {key.latest_version}: data encrypted after a later rotation stays unreadable"
        ]
        if key.auto_rotate_period:
            notes.append("the server rotates it as soon as a rotation is due")
        if key.soft_deleted:
            notes.append("soft-deleted, as in the backup")
        return Item(name, {"backup": b64encode(blob).decode()}, settings, note="; ".join(notes))


class KeysConfig(TemporaryFlag, ConfigPart):
    """`config/keys`. Without `disable_upsert`, an encryption under a missing name creates a new key."""

    flag = "disable_upsert"
    covered_folder = "keys/"
    blocks_clients = True
    first_stage = Stage.MOUNT
    risk_without_flag = (
        "an application that encrypts during the restore can create a new key under an old name, which "
        "blocks the backup's key; stop such applications first"
    )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load `config/keys` from the backup.

        If it has `disable_upsert` off, it is written after the keys, so that the flag stays on while they are
        restored.
        """
        for item in super().load(backup, name):
            allows_upserts = not (item.absent_reason or item.data.get(self.flag))
            yield replace(item, stage=Stage.ITEM + 1) if allows_upserts else item


def _comparison_fields(key: KeyRecord, versions: Mapping[int, KeyVersion]) -> dict[str, Any]:
    """Return the attributes of the backup's key that the server's key is compared with."""
    hmacs = {}
    for number, version in versions.items():
        if version.hmac_key:
            digest = hmac.digest(version.hmac_key, _HMAC_PROBE, "sha256")
            hmacs[str(number)] = f"vault:v{number}:{b64encode(digest).decode()}"
    return {
        "created": {str(number): version.created for number, version in versions.items() if number},
        "hmacs": hmacs,
        "latest_version": key.latest_version,
        "min_available_version": key.min_available_version,
        "type": key.type_name,
        "derived": key.derived,
        "kdf": KDFS[key.kdf] if key.derived else "",
        "convergent_encryption": key.convergent_encryption,
        "soft_deleted": bool(key.soft_deleted),
    }


def _parse_created(version: Any) -> int | None:
    """Return a version's creation time. The API gives a number for symmetric keys, else an object."""
    if isinstance(version, dict) and isinstance(text := version.get("creation_time"), str):
        return int(datetime.fromisoformat(text).timestamp())
    return version if isinstance(version, int) else None


def _create_parts(session: Session, engine: str) -> Sequence[EnginePart]:
    cache = ConfigPart(session, engine, _CACHE_CONFIG, record="config/cache")
    cache.stage = Stage.ITEM - 1  # before the keys, since restoring one may write this setting again
    cache.blocks = False  # no key depends on it
    return Keys(session, engine, "keys/"), KeysConfig(session, engine, "config/keys"), cache


TRANSIT = EngineKind(
    _create_parts,
    dict.fromkeys(("policy/", "archive/", "config/keys", "config/cache"), "")
    | {f"policy/{_WRAPPING_KEY_PREFIX}": "the engine creates a new wrapping key; wrap pending imports again"},
)
