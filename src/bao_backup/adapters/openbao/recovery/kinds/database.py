"""Database connections and their roles (https://openbao.org/api-docs/secret/databases/).

All is read from records, since no API returns a connection's password. No refusal quotes the server: a
driver's error may hold the password.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Fields, Kind, Part, StoredEngine, unknown_form
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.plan import Found, Presence

_CONNECTIONS = "config/"
_SECOND = 10**9
_CREDENTIAL_TYPES = {0: "password", 1: "rsa_private_key", 2: "client_certificate"}
_URL = "connection_url"
_NO_LOGIN = (
    "the server cannot log in to the database with it: the database is down, or the password was rotated "
    "after the backup; try a newer backup"
)


class _Connection(msgspec.Struct, forbid_unknown_fields=True):
    plugin_name: str
    connection_details: dict[str, Any]
    plugin_version: str = ""
    allowed_roles: list[str] | None = None
    root_credentials_rotate_statements: list[str] | None = None
    password_policy: str = ""
    #: Only Vault has the rest, and only its Enterprise edition sets the rotation.
    verify_connection: bool = True
    skip_static_role_import_rotation: bool = False
    disable_automated_rotation: bool = False
    rotation_schedule: str = ""
    rotation_window: int = 0
    rotation_period: int = 0
    rotation_policy: str = ""


class _Statements(msgspec.Struct, forbid_unknown_fields=True):
    creation: list[str] = []
    revocation: list[str] = []
    rollback: list[str] = []
    renewal: list[str] = []
    rotation: list[str] = []


class _Account(msgspec.Struct):
    """Its other fields are the state of the rotation, which no API takes."""

    username: str
    rotation_period: int = 0
    rotation_schedule: str = ""
    rotation_window: int = 0
    self_managed_password: str = ""


class _Role(msgspec.Struct, forbid_unknown_fields=True):
    db_name: str
    statements: _Statements
    default_ttl: int
    max_ttl: int
    name: str = ""
    credential_type: int = 0
    credential_config: dict[str, Any] | None = None
    static_account: _Account | None = None
    skip_import_rotation: bool = False


class _Records(Fields):
    """A folder of the API whose items are read from the storage folder `stored`."""

    stored: str
    creates = "create"

    @abstractmethod
    def decode(self, name: str, text: bytes) -> Item:
        """Raises DecodeError or KeyError for an unknown form."""

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """From the records."""
        for each, text in backup.records(self.stored):
            if name in (None, each):
                try:
                    yield self.decode(each, text)
                except (msgspec.DecodeError, KeyError):
                    yield unknown_form(each)

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """The roles of a connection."""
        items = self.load(backup, None) if prefix == _CONNECTIONS else ()
        return (item for item in items if item.absent or name in (None, item.data["db_name"]))

    def write(self, item: Item, found: Found) -> str:
        """Send it, and read it back."""
        path = self.path(item.name)
        doing = f"write {path} at {self._session.address}"
        reply = self._session.call(doing, "POST", path, self.body(item, found))
        if reply.status == 400 and "error verifying connection" in reply.errors():
            return _NO_LOGIN
        return self._session.judge(doing, path, reply) or self._read_back(item)


class Connections(_Records):
    """The server logs in before it stores one, so a stale password never replaces a valid one."""

    stored = _CONNECTIONS
    hidden = frozenset({"verify_connection"})

    def decode(self, name: str, text: bytes) -> Item:
        """The details of the plugin stand beside the other fields."""
        record = msgspec.json.decode(text, type=_Connection)
        data = record.connection_details | {
            "plugin_name": record.plugin_name,
            "plugin_version": record.plugin_version,
            "allowed_roles": record.allowed_roles or [],
            "root_rotation_statements": record.root_credentials_rotate_statements or [],
            "password_policy": record.password_policy,
            "verify_connection": record.verify_connection,
        }
        notes = [
            "its password is not rotated, but the server resumes due rotations and revocations of leases"
        ]
        if record.rotation_schedule or record.rotation_period or record.rotation_policy:
            notes.append("the schedule that rotated its password is not restored")
        if record.skip_static_role_import_rotation:
            notes.append("skip_static_role_import_rotation is not restored")
        if record.password_policy:
            notes.append(f"its roles need the password policy {record.password_policy}")
        return Item(name, data, note="; ".join(notes))

    def read(self, name: str) -> dict[str, Any] | None:
        """In the form of a write."""
        if (fields := super().read(name)) is None:
            return None
        statements = {"root_rotation_statements": fields.get("root_credentials_rotate_statements")}
        return (fields.get("connection_details") or {}) | fields | statements

    def look(self, item: Item) -> Found:
        """Say what cannot be compared."""
        found = super().look(item)
        if found.presence is Presence.SAME:
            return replace(found, note="its password is not compared: no API shows it")
        if found.presence is Presence.MISSING and not item.data["verify_connection"]:
            return replace(found, warning="its password is not tried, as verify_connection is off")
        return found

    def body(self, item: Item, found: Found) -> dict[str, Any]:
        """An overwrite is always verified."""
        return super().body(item, found) | ({"verify_connection": True} if found.state else {})

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Without the secrets that the API leaves out, or masks in the URL."""
        unseen = {"password", "private_key", "service_account_json"} - fields.keys()
        before, masked, after = str(fields.get(_URL)).partition(":xxxxx@")
        url = str(item.data.get(_URL))
        if masked and url.startswith(f"{before}:") and url.endswith(f"@{after}"):
            unseen.add(_URL)
        return [name for name in super().differing(item, fields) if name not in unseen]


class Roles(_Records):
    """Roles that create users. A write does not reach the database."""

    stored = "role/"

    def decode(self, name: str, text: bytes) -> Item:
        """Durations are stored in nanoseconds."""
        record = msgspec.json.decode(text, type=_Role)
        data = {
            "default_ttl": record.default_ttl // _SECOND,
            "max_ttl": record.max_ttl // _SECOND,
            "creation_statements": record.statements.creation,
            "revocation_statements": record.statements.revocation,
            "rollback_statements": record.statements.rollback,
            "renew_statements": record.statements.renewal,
        }
        note = "leases do not come back: users whose leases were revoked by force stay in the database"
        return Item(name, _common(record) | data, note=note)


class StaticRoles(_Records):
    """Roles that rotate one user's password. The server rotates it for each new role, so they come last."""

    stored = "static-role/"
    stage: int = Stage.ITEM + 1

    def decode(self, name: str, text: bytes) -> Item:
        """It has a period or a schedule."""
        record = msgspec.json.decode(text, type=_Role)
        if (account := record.static_account) is None:
            return unknown_form(name)
        if account.self_managed_password:
            return Item(name, absent="it manages its own password: create it anew", left_out=True)
        rotation = {
            "rotation_period": account.rotation_period // _SECOND,
            "rotation_schedule": account.rotation_schedule,
            "rotation_window": account.rotation_window // _SECOND,
        }
        data = {"username": account.username, "rotation_statements": record.statements.rotation}
        return Item(name, _common(record) | data | {key: value for key, value in rotation.items() if value})

    def look(self, item: Item) -> Found:
        """The plan names the rotation."""
        found, user = super().look(item), item.data["username"]
        if found.presence is Presence.MISSING:
            loss = f"the server rotates the password of {user} at once: its users must read the new one"
            return replace(found, loss=loss)
        return replace(found, warning=f"the server rotates the password of {user} if that is then due")


def _common(record: _Role) -> dict[str, Any]:
    return {
        "db_name": record.db_name,
        "credential_type": _CREDENTIAL_TYPES[record.credential_type],
        "credential_config": record.credential_config,
    }


def _parts(session: Session, engine: str) -> Sequence[Part]:
    return (
        Connections(session, engine, _CONNECTIONS),
        Roles(session, engine, "roles/"),
        StaticRoles(session, engine, "static-roles/"),
    )


DATABASE = Kind(
    _parts,
    dict.fromkeys((Connections.stored, Roles.stored, StaticRoles.stored), "")
    | {"wal/": "a rotation was under way, so the database may have another password than the backup"},
)
