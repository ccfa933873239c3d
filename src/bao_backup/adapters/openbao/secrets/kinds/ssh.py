"""SSH CAs and their roles (https://openbao.org/api-docs/secret/ssh/).

Vault has one CA. OpenBao has several issuers, which get new IDs on import, so they are matched by public key.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import (
    ConfigPart,
    EngineKind,
    EnginePart,
    ObjectPart,
    StoredEngine,
)
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.products import VAULT
from bao_backup.core.secrets.fields import UnknownFieldsError, reject_unknown_fields, unknown_format_item
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, PathCapability, Presence

_ISSUER_RECORDS = "config/issuer/"
_PUBLIC_KEY = "public_key"
_PRIVATE_KEY = "private_key"
_ISSUER_REF = "issuer_ref"
_CA = "config/ca"
_ISSUER = "issuer/"
_ROLES = "roles/"
_DEFAULT_ISSUER = "config/issuers"
_DEFAULT = "default"
_KEY_ERRORS = (
    KnownError("could not parse", "the server does not support its key type"),
    KnownError("keys are already configured", CONFLICT_REASON),
)


def _normalize_key(text: Any) -> list[str]:
    """Return the type and the data of a public key, without its comment."""
    return str(text).split()[:2]


def _stored_issuers(backup: StoredEngine) -> dict[str, Item]:
    """Load OpenBao's issuers from the backup, by ID. Each item has the issuer's name, or else its ID."""
    default_id = (parse_json_object(backup.record(_DEFAULT_ISSUER) or b"") or {}).get(_DEFAULT)
    issuers = {}
    for identifier, text in backup.records(_ISSUER_RECORDS):
        fields = parse_json_object(text) or {}
        name = fields.get("name") or ""
        keys = {field: fields.get(field) for field in (_PUBLIC_KEY, _PRIVATE_KEY)}
        item = (
            Item(name or identifier, keys) if all(keys.values()) else unknown_format_item(name or identifier)
        )
        try:
            reject_unknown_fields(fields, ("id", "name", *keys), {"version": 1})
        except UnknownFieldsError as error:
            item = unknown_format_item(item.name, error)
        # A server makes its first issuer the default.
        is_default = identifier == default_id
        stage = Stage.DEPENDENCY - 1 if is_default else Stage.DEPENDENCY
        issuers[identifier] = replace(item, settings={"name": name, _DEFAULT: is_default}, stage=stage)
    return issuers


def _default_issuer(issuers: Mapping[str, Item]) -> Item | None:
    return next((item for item in issuers.values() if item.settings[_DEFAULT]), None)


def _supports_issuers(session: Session) -> bool:
    product, _ = session.product_and_version
    return product != VAULT


def _find_issuer(issuers: Mapping[str, Mapping[str, Any]], public_key: Any) -> str:
    """Return the ID of the server's issuer with this public key, or ""."""
    for identifier, fields in issuers.items():
        if _normalize_key(fields.get(_PUBLIC_KEY)) == _normalize_key(public_key):
            return identifier
    return ""


def _server_issuers(session: Session, engine: str) -> dict[str, dict[str, Any]]:
    """Read the server's issuers, by ID."""
    issuers = {
        identifier: session.read(f"{engine}issuer/{identifier}")
        for identifier in session.list(f"{engine}issuers/", optional=True)
    }
    return {identifier: fields for identifier, fields in issuers.items() if fields}


class SingleCa(EnginePart):
    """`config/ca`, the only CA of Vault and of older OpenBao.

    If the backup has issuers, its default issuer is used when this path is requested by name, or when the
    server is Vault.
    """

    stage = Stage.DEPENDENCY
    blocks = False
    known_errors = _KEY_ERRORS

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """Load the CA. Issuers take precedence, since an OpenBao upgrade may leave the old records behind."""
        if issuers := _stored_issuers(backup):
            default = _default_issuer(issuers)
            wanted = name is not None or not _supports_issuers(self._session)
            return [replace(default, name="")] if default and wanted else []
        records = {field: backup.record(f"config/ca_{field}") for field in (_PUBLIC_KEY, _PRIVATE_KEY)}
        if all(text is None for text in records.values()):
            return []
        keys = {field: (parse_json_object(text or b"") or {}).get("key") for field, text in records.items()}
        return [Item("", keys) if all(keys.values()) else unknown_format_item("")]

    def compare(self, item: Item) -> Comparison:
        """Compare the public keys."""
        server_ca = self._session.read(self.path(""), missing_is_400=True)
        if server_ca is None:
            return Comparison(Presence.MISSING)
        if _normalize_key(server_ca.get(_PUBLIC_KEY)) == _normalize_key(item.data[_PUBLIC_KEY]):
            return Comparison(Presence.SAME)
        why = "the server has a different CA, which its roles sign with; a key is never replaced: use --into"
        return Comparison(Presence.KEPT, note=why, displaced=True)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on `config/ca`."""
        return [PathCapability(self.path(""), "update")]

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Send the public and the private key."""
        return self._session.post(self.path(""), item.data, known_errors=self.known_errors)


class Issuers(EnginePart):
    """OpenBao's issuers. The backup's default becomes the server's only if that has none."""

    stage = Stage.DEPENDENCY
    blocks = False
    known_errors = _KEY_ERRORS

    def names(self) -> Iterator[str]:
        """Return the names of the server's issuers.

        Unnamed issuers are omitted: a restore gives them new IDs, so they would seem to exist only on the
        server.
        """
        issuers = _server_issuers(self._session, self._engine).values()
        return (fields["issuer_name"] for fields in issuers if fields.get("issuer_name"))

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the issuer with this name or ID, or all issuers if `name` is None.

        Every non-default issuer depends on the default one, because a server makes its first issuer the
        default. Vault has no issuers: there, `SingleCa` restores the default issuer, and the rest are left
        out.
        """
        issuers = _stored_issuers(backup)
        default = _default_issuer(issuers)
        for identifier, item in issuers.items():
            if name not in (None, identifier, item.name):
                continue
            if _supports_issuers(self._session):
                if default and item is not default:
                    yield replace(item, needs=(self.path(default.name),))
                else:
                    yield item
            elif item is not default:
                yield Item(item.name, absent_reason="Vault supports only one CA per engine", left_out=True)
            elif name is not None:
                yield Item(
                    item.name, absent_reason=f"Vault has no issuers; restore it as {_CA}", left_out=True
                )

    def compare(self, item: Item) -> Comparison:
        """Look the issuer up by its public key, and compare its name, which roles refer to."""
        issuers = _server_issuers(self._session, self._engine)
        server_id = _find_issuer(issuers, item.data[_PUBLIC_KEY])
        if any(
            fields.get("issuer_name") == item.name and other != server_id for other, fields in issuers.items()
        ):
            why = (
                "the server has a different issuer with this name, which roles that name it sign with; a key "
                "is never replaced: rename it, or use --into"
            )
            return Comparison(Presence.KEPT, note=why, displaced=not server_id)
        if server_id:
            server_name = issuers[server_id].get("issuer_name") or server_id
            if server_name == item.name or not self._is_named(item):
                return Comparison(Presence.SAME)
            return Comparison(
                Presence.DIFFERENT,
                {"id": server_id},
                f"named {server_name} on the server",
                loss="the server's issuer is renamed",
            )
        set_default = item.settings[_DEFAULT]
        warning = "it gets a new id"
        if not set_default:
            warning += "; it becomes the default only if the engine has no default by then"
        elif self._session.read(self._engine + _CA, missing_is_400=True):
            set_default = False
            warning += "; it was the default, but the server keeps its current default"
        return Comparison(Presence.MISSING, {_DEFAULT: set_default}, warning=warning)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return `update` on the path that imports or renames the issuer."""
        return [PathCapability(self._write_path(item, comparison), "update")]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Import the key pair, or rename the existing issuer."""
        renames = "id" in comparison.state
        body = (
            {"issuer_name": item.name} if renames else item.data | {"set_default": comparison.state[_DEFAULT]}
        )
        return self._session.post(self._write_path(item, comparison), body, known_errors=self.known_errors)

    def _write_path(self, item: Item, comparison: Comparison) -> str:
        if "id" in comparison.state:
            return self.path(comparison.state["id"])
        suffix = f"/{item.name}" if self._is_named(item) else ""
        return f"{self._engine}issuers/import{suffix}"

    def _is_named(self, item: Item) -> bool:
        """Return whether the issuer is restored under a name, either from the backup or from --into.

        The item of an unnamed issuer has the issuer's UUID as its name.
        """
        return bool(item.settings["name"]) or not (len(item.name) == 36 and item.name.count("-") == 4)


class DefaultIssuer(EnginePart):
    """The setting that selects which OpenBao issuer signs for the roles that specify none."""

    stage = Stage.DEPENDENCY + 1
    blocks = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """Load an item with the public key of the backup's default issuer."""
        default = _default_issuer(_stored_issuers(backup))
        if default is None or default.absent_reason:
            return []
        if not _supports_issuers(self._session):
            why = f"this server has only one CA; restore {self._engine}{_CA} instead"
            return [] if name is None else [Item("", absent_reason=why, left_out=True)]
        path = self._engine + _ISSUER + default.name
        return [Item("", {_PUBLIC_KEY: default.data[_PUBLIC_KEY]}, {"issuer": path}, needs=(path,))]

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:
        """Load the setting only if the backup's default is among the selected issuers."""
        issuers = _stored_issuers(backup).items() if prefix == _ISSUER else ()
        is_selected = any(item.settings[_DEFAULT] and name in (None, key, item.name) for key, item in issuers)
        return self.load(backup, None) if is_selected else ()

    def compare(self, item: Item) -> Comparison:
        """Compare the public key of the server's default issuer with that of the backup's.

        This restore may itself set the default by importing an issuer, which is not a conflict. So the result
        is marked as `guarded`, and `write` does its own check for concurrent changes.
        """
        current = self._current_default_key()
        if current == _normalize_key(item.data[_PUBLIC_KEY]):
            return Comparison(Presence.SAME)
        if not current:
            return Comparison(Presence.MISSING, guarded=True)
        note = (
            "a different CA is the default, and signs for roles that name no issuer; to switch back, restore "
            f"{self.path('')}"
        )
        loss = "hosts that trust only the server's current default CA will reject new certificates"
        return Comparison(Presence.DIFFERENT, {_PUBLIC_KEY: current}, note, guarded=True, loss=loss)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return `update` on `config/issuers` if the default issuer has to be set explicitly.

        That is unnecessary if the server has neither a default nor this issuer: the import then sets the
        default.
        """
        if comparison.state or _find_issuer(
            _server_issuers(self._session, self._engine), item.data[_PUBLIC_KEY]
        ):
            return [PathCapability(self.path(""), "update")]
        return []

    def write(self, item: Item, comparison: Comparison) -> str:
        """Set the default issuer. The server's previous default remains as an ordinary issuer."""
        current = self._current_default_key()
        if current == _normalize_key(item.data[_PUBLIC_KEY]):
            return ""
        if current != comparison.state.get(_PUBLIC_KEY, []):
            return CONFLICT_REASON
        server_id = _find_issuer(_server_issuers(self._session, self._engine), item.data[_PUBLIC_KEY])
        if not server_id:
            return f"that issuer is missing on the server; restore {item.settings['issuer']} first"
        return self._session.post(self.path(""), {_DEFAULT: server_id}, secrets=())

    def _current_default_key(self) -> list[str]:
        return _normalize_key(
            (self._session.read(self._engine + _CA, missing_is_400=True) or {}).get(_PUBLIC_KEY, "")
        )


class Roles(ObjectPart):
    """The roles for certificates and for one-time passwords."""

    blocks = False
    defaults: Mapping[str, Any] = {_ISSUER_REF: _DEFAULT}

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the roles. A role that signs certificates depends on its CA."""
        if next(backup.records(self.prefix), None) is None:
            return  # avoid starting the scratch server
        issuers = _stored_issuers(backup)
        for item in super().load(backup, name):
            yield self._with_issuer(item, issuers) if item.data.get("key_type") == "ca" else item

    def _with_issuer(self, item: Item, issuers: Mapping[str, Item]) -> Item:
        """Return a role with a dependency on the CA that signs for it.

        If the role refers to its issuer by ID, the issuer's public key is recorded too, so that the new ID
        can be looked up after the import. `issuers` are the backup's, by ID.
        """
        reference = item.data.get(_ISSUER_REF) or _DEFAULT
        by_name = {issuer.name: issuer for issuer in issuers.values()} | {_DEFAULT: _default_issuer(issuers)}
        issuer = issuers.get(reference) or by_name.get(reference)
        if not issuers or (issuer and issuer.settings[_DEFAULT] and not _supports_issuers(self._session)):
            return replace(item, data=item.data | {_ISSUER_REF: _DEFAULT}, needs=(self._engine + _CA,))
        settings = {_PUBLIC_KEY: issuers[reference].data.get(_PUBLIC_KEY)} if reference in issuers else {}
        needs = (self._engine + _ISSUER + issuer.name,) if issuer else ()
        return replace(item, data=item.data | {_ISSUER_REF: reference}, settings=settings, needs=needs)

    def compare(self, item: Item) -> Comparison:
        """Compare a role, using the server's ID of its issuer."""
        return super().compare(self._with_server_issuer_id(item) or item)

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write a role, using the server's ID of its issuer."""
        resolved = self._with_server_issuer_id(item)
        if resolved is None:
            return (
                "its issuer is missing on the server; "
                f"restore {self._engine}issuer/{item.data[_ISSUER_REF]} first"
            )
        return super().write(resolved, comparison)

    def _with_server_issuer_id(self, item: Item) -> Item | None:
        """Replace an issuer ID in a role with the server's. Return None if that issuer is missing."""
        if not item.settings:
            return item
        server_id = _find_issuer(_server_issuers(self._session, self._engine), item.settings[_PUBLIC_KEY])
        return replace(item, data=item.data | {_ISSUER_REF: server_id}) if server_id else None


class ZeroAddressConfig(ConfigPart):
    """The list of roles that may create passwords for any address. The roles must exist first."""

    stage = Stage.ITEM + 1
    included_with_enable = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the setting, with its roles as dependencies."""
        for item in super().load(backup, name):
            yield replace(
                item, needs=tuple(self._engine + _ROLES + role for role in item.data.get("roles") or ())
            )


def _create_parts(session: Session, engine: str) -> Sequence[EnginePart]:
    return (
        SingleCa(session, engine, _CA),
        Issuers(session, engine, _ISSUER),
        DefaultIssuer(session, engine, _DEFAULT_ISSUER),
        Roles(session, engine, _ROLES),
        ZeroAddressConfig(session, engine, "config/zeroaddress"),
    )


_RESTORED_RECORDS = (
    "config/ca_p",
    "config/issuer",
    "config/migrationLog",
    "config/zeroaddress",
    "roles/",
    "salt",
)
SSH = EngineKind(
    _create_parts,
    dict.fromkeys(_RESTORED_RECORDS, "") | {"otp/": "unused one-time passwords; request new ones"},
    {_ISSUER: _DEFAULT_ISSUER},
)
