"""Database connections and their roles (https://openbao.org/api-docs/secret/databases/).

Everything is read from storage records, since no API returns a connection's password. Error messages never
quote the server, because a driver's error may contain the password.
"""

from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import unquote

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import (
    EngineKind,
    EnginePart,
    ObjectPart,
    StoredEngine,
)
from bao_backup.adapters.openbao.secrets.policies import PASSWORD_POLICIES
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.secrets.fields import UnknownFieldsError, decode_record, is_set, unknown_format_item
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import Comparison, Presence

_CONNECTIONS = "config/"
_NANOSECONDS_PER_SECOND = 10**9
_CREDENTIAL_TYPES = {0: "password", 1: "rsa_private_key", 2: "client_certificate"}
_URL = "connection_url"
_DETAILS = "connection_details"
_POLICY = "password_policy"
#: The connection detail that a plugin adds on its own.
_DERIVED_DETAIL = "supported_credential_types"
_ENTERPRISE_FLAGS = ("skip_static_role_import_rotation", "disable_automated_rotation")
_LOGIN_FAILURE_CAUSES = "the database is down, or the password was rotated after the backup"
_ROTATION_ERROR = "error setting credentials"
_KNOWN_ERRORS = (
    KnownError(
        "error verifying connection",
        "the server cannot log in to the database with these credentials: "
        f"{_LOGIN_FAILURE_CAUSES}; try another backup "
        "(bao-backup secrets history shows when the connection's settings changed)",
    ),
    KnownError(
        "is not an allowed role", "the role is not in the allowed_roles of its connection; add it there"
    ),
    KnownError(
        "failed to find entry for connection",
        "its connection is missing on the server; restore the connection first",
    ),
    KnownError("no password policy found", "its password policy is missing on the server"),
    KnownError(
        "failed to generate password", "the server cannot generate a password with its password policy"
    ),
    KnownError("unsupported credential_type", "the connection's plugin does not support its credential_type"),
    KnownError("names must be unique", "a role and a static role cannot share a name; use --into"),
    KnownError(
        "cannot update static account username", "the role on the server has a different user; use --into"
    ),
    KnownError(
        (_ROTATION_ERROR, "failed to connect"), f"its connection cannot log in: {_LOGIN_FAILURE_CAUSES}"
    ),
    # PostgreSQL's codes for an undefined object, and for a missing privilege.
    KnownError(
        (_ROTATION_ERROR, "SQLSTATE 42704"), "its user does not exist in the database; recreate the user"
    ),
    KnownError(
        (_ROTATION_ERROR, "SQLSTATE 42501"), "the connection's user is not allowed to change that password"
    ),
    KnownError(
        _ROTATION_ERROR,
        "the database rejected the new password; check that the user exists, and check rotation_statements",
    ),
)


class _Connection(msgspec.Struct):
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


class _Statements(msgspec.Struct):
    creation: list[str] = []
    revocation: list[str] = []
    rollback: list[str] = []
    renewal: list[str] = []
    rotation: list[str] = []


class _Account(msgspec.Struct):
    username: str
    rotation_period: int = 0
    rotation_schedule: str = ""
    rotation_window: int = 0
    self_managed_password: str = ""
    #: The state of the rotation, which no API takes.
    password: Any = None
    private_key: Any = None
    last_vault_rotation: Any = None
    next_vault_rotation: Any = None
    schedule: Any = None
    revoke_user_on_delete: Any = None


class _Role(msgspec.Struct):
    db_name: str
    statements: dict[str, Any]
    default_ttl: int
    max_ttl: int
    name: str = ""
    credential_type: int = 0
    credential_config: dict[str, Any] | None = None
    static_account: dict[str, Any] | None = None
    skip_import_rotation: bool = False


class _DatabasePart(ObjectPart):
    """An API folder whose items are read from the records in `storage_folder`."""

    storage_folder: str
    create_capability = "create"
    blocks = False
    quotes_server = False
    known_errors = _KNOWN_ERRORS

    @abstractmethod
    def decode(self, name: str, plaintext: bytes) -> Item:
        """Decode a record into an item. Raises DecodeError or UnknownFieldsError for an unknown format."""

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the items from their records, each with its password policy as a dependency.

        A role without a password policy inherits that of its connection.
        """
        connection_policies = {
            connection: (parse_json_object(text) or {}).get(_POLICY)
            for connection, text in backup.records(_CONNECTIONS)
        }
        for record_name, text in backup.records(self.storage_folder):
            if name in (None, record_name):
                try:
                    item = self.decode(record_name, text)
                except (msgspec.DecodeError, UnknownFieldsError) as error:
                    item = unknown_format_item(record_name, error)
                own_policy = (item.data.get("credential_config") or item.data).get(_POLICY)
                policy = own_policy or connection_policies.get(item.data.get("db_name", ""))
                yield replace(item, needs=(*item.needs, PASSWORD_POLICIES + policy)) if policy else item

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Load the roles that use the connection `name`, or all roles if `name` is None.

        Roles that cannot be restored are always included, because their items do not name a connection.
        Nothing is loaded unless `prefix` is the folder of connections.
        """
        items = self.load(backup, None) if prefix == _CONNECTIONS else ()
        return (item for item in items if item.absent_reason or name in (None, item.data["db_name"]))


class Connections(_DatabasePart):
    """Connections. The server logs in before storing one, so a stale password never replaces a valid one."""

    storage_folder = _CONNECTIONS
    stage: int = Stage.DEPENDENCY
    hidden = frozenset({"password", "private_key", "service_account_json"})
    ignored = frozenset({"verify_connection"})
    has_schema = False  # the plugin gets all other fields

    def decode(self, name: str, plaintext: bytes) -> Item:
        """Decode a connection, with the plugin's details flattened into the other fields."""
        record = decode_record(plaintext, _Connection)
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
            notes.append("its password rotation schedule is not restored")
        notes += (f"{flag} is not restored" for flag in _ENTERPRISE_FLAGS if getattr(record, flag))
        return Item(name, data, note="; ".join(notes))

    def read(self, name: str) -> dict[str, Any] | None:
        """Read a connection, and convert it to the format of a write request."""
        if (fields := super().read(name)) is None:
            return None
        statements = {"root_rotation_statements": fields.get("root_credentials_rotate_statements")}
        return (fields.get(_DETAILS) or {}) | fields | statements

    def compare(self, item: Item) -> Comparison:
        """Compare a connection, and warn if the write will not verify its password."""
        comparison = super().compare(item)
        if comparison.presence is Presence.MISSING and not item.data["verify_connection"]:
            return replace(comparison, warning="its password is not tested, because verify_connection is off")
        return comparison

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:
        """Return the body of the write request. An overwrite always verifies the connection.

        The server keeps any connection detail that a write omits. So details that are set on the server, but
        not in the backup, are sent as empty strings.
        """
        if not comparison.state:
            return super().request_body(item, comparison)
        cleared = dict.fromkeys(_server_only_details(item, self.read(item.name) or {}), "")
        return super().request_body(item, comparison) | cleared | {"verify_connection": True}

    def changed_fields(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the changed fields, including the details that only the server has."""
        return sorted([*super().changed_fields(item, fields), *_server_only_details(item, fields)])

    def split_comparable(self, item: Item, fields: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Return the connection's comparable fields, and the names of its fields that the server hides.

        The connection URL needs special handling: the server returns it percent-encoded, and with "xxxxx" in
        place of a password. If the URLs match apart from that mask, the password is reported as hidden.
        """
        visible, hidden = super().split_comparable(item, fields)
        backup_url = unquote(str(visible.get(_URL)))
        server_url = unquote(str(fields.get(_URL)))
        before, masked, after = server_url.partition(":xxxxx@")
        if masked and backup_url.startswith(f"{before}:") and backup_url.endswith(f"@{after}"):
            del visible[_URL]
            hidden.append(f"the password in {_URL}")
        elif backup_url == server_url:
            visible.pop(_URL, None)
        return visible, hidden


class Roles(_DatabasePart):
    """Roles that create users. A write does not reach the database."""

    storage_folder = "role/"

    def decode(self, name: str, plaintext: bytes) -> Item:
        """Decode a dynamic role. Durations are stored in nanoseconds."""
        record = decode_record(plaintext, _Role)
        statements = decode_record(record.statements, _Statements)
        data = {
            "default_ttl": record.default_ttl // _NANOSECONDS_PER_SECOND,
            "max_ttl": record.max_ttl // _NANOSECONDS_PER_SECOND,
            "creation_statements": statements.creation,
            "revocation_statements": statements.revocation,
            "rollback_statements": statements.rollback,
            "renew_statements": statements.renewal,
        }
        note = "leases are not restored: users whose leases were force-revoked remain in the database"
        return Item(name, _common_role_fields(record) | data, note=note)


class StaticRoles(_DatabasePart):
    """Roles that rotate one user's password. The server rotates it for each new role, so they come last."""

    storage_folder = "static-role/"
    stage: int = Stage.ITEM + 1

    def decode(self, name: str, plaintext: bytes) -> Item:
        """Decode a static role, which has either a rotation period or a schedule."""
        record = decode_record(plaintext, _Role)
        if record.static_account is None:
            return unknown_format_item(name)
        account = decode_record(record.static_account, _Account)
        if account.self_managed_password:
            return Item(name, absent_reason="the role manages its own password: recreate it", left_out=True)
        rotation = {
            "rotation_period": account.rotation_period // _NANOSECONDS_PER_SECOND,
            "rotation_schedule": account.rotation_schedule,
            "rotation_window": account.rotation_window // _NANOSECONDS_PER_SECOND,
        }
        statements = decode_record(record.statements, _Statements)
        data: dict[str, Any] = {"username": account.username, "rotation_statements": statements.rotation}
        data |= {field: value for field, value in rotation.items() if value}
        return Item(
            name, _common_role_fields(record) | data, needs=(self._engine + _CONNECTIONS + record.db_name,)
        )

    def compare(self, item: Item) -> Comparison:
        """Compare a static role, and note that writing it may rotate the user's password."""
        comparison = super().compare(item)
        user = item.data["username"]
        if comparison.presence is Presence.MISSING:
            loss = f"the server rotates the password of {user} immediately: clients must read the new one"
            return replace(comparison, loss=loss)
        return replace(comparison, warning=f"the server rotates the password of {user} if a rotation is due")


def _server_only_details(item: Item, fields: Mapping[str, Any]) -> list[str]:
    """Return the names of the connection details that are set on the server, but not in the backup."""
    details = fields.get(_DETAILS) or {}
    return [name for name in details.keys() - {*item.data, _DERIVED_DETAIL} if is_set(details[name])]


def _common_role_fields(record: _Role) -> dict[str, Any]:
    if record.credential_type not in _CREDENTIAL_TYPES:
        raise UnknownFieldsError(["credential_type"])
    return {
        "db_name": record.db_name,
        "credential_type": _CREDENTIAL_TYPES[record.credential_type],
        "credential_config": record.credential_config,
    }


def _create_parts(session: Session, engine: str) -> Sequence[EnginePart]:
    return (
        Connections(session, engine, _CONNECTIONS),
        Roles(session, engine, "roles/"),
        StaticRoles(session, engine, "static-roles/"),
    )


DATABASE = EngineKind(
    _create_parts,
    dict.fromkeys((Connections.storage_folder, Roles.storage_folder, StaticRoles.storage_folder), "")
    | {"wal/": "a rotation was in progress, so the password in the database may differ from the backup's"},
    uses_password_policies=True,
)
