"""SSH CAs and their roles (https://openbao.org/api-docs/secret/ssh/).

Vault has one CA. OpenBao has several issuers, which get new ids: here an issuer is known by its public key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Fields, Kind, Part, Setting, StoredEngine, unknown_form
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.products import VAULT
from bao_backup.core.secrets.fields import UnknownFieldsError, check_known
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.plan import CONFLICT, Found, Presence, Right

_ISSUERS, _PUBLIC, _PRIVATE, _REF = "config/issuer/", "public_key", "private_key", "issuer_ref"
_CA, _ISSUER, _ROLES, _DEFAULT_ISSUER = "config/ca", "issuer/", "roles/", "config/issuers"
_DEFAULT = "default"
_KEY_REASONS = (
    Reason("could not parse", "the server does not support its key type"),
    Reason("keys are already configured", CONFLICT),
)


def _key(text: Any) -> list[str]:
    """A public key without its comment."""
    return str(text).split()[:2]


def _stored_issuers(backup: StoredEngine) -> dict[str, Item]:
    """OpenBao's issuers by their ids. An item has the issuer's name, or else its id."""
    default, found = (read_data(backup.record(_DEFAULT_ISSUER) or b"") or {}).get(_DEFAULT), {}
    for identifier, text in backup.records(_ISSUERS):
        fields = read_data(text) or {}
        name = fields.get("name") or ""
        keys = {each: fields.get(each) for each in (_PUBLIC, _PRIVATE)}
        item = Item(name or identifier, keys) if all(keys.values()) else unknown_form(name or identifier)
        try:
            check_known(fields, ("id", "name", *keys), {"version": 1})
        except UnknownFieldsError as error:
            item = unknown_form(item.name, error)
        # A server makes its first issuer the default.
        stage = Stage.BASIS - (identifier == default)
        found[identifier] = replace(
            item, settings={"name": name, _DEFAULT: identifier == default}, stage=stage
        )
    return found


def _default_of(issuers: Mapping[str, Item]) -> Item | None:
    return next((item for item in issuers.values() if item.settings[_DEFAULT]), None)


def _has_issuers(session: Session) -> bool:
    return session.server[0] != VAULT


def _find_issuer(issuers: Mapping[str, Mapping[str, Any]], public_key: Any) -> str:
    """The id of the server's issuer with this key, or ""."""
    return next(
        (name for name, fields in issuers.items() if _key(fields.get(_PUBLIC)) == _key(public_key)), ""
    )


def _server_issuers(session: Session, engine: str) -> dict[str, dict[str, Any]]:
    """The server's issuers by their ids."""
    issuers = {
        each: session.read(f"{engine}issuer/{each}")
        for each in session.list(f"{engine}issuers/", optional=True)
    }
    return {identifier: fields for identifier, fields in issuers.items() if fields}


class Authority(Part):
    """The one CA of Vault and of older OpenBao. Named alone, or for Vault, it is OpenBao's default issuer."""

    stage = Stage.BASIS
    blocks = False
    reasons = _KEY_REASONS

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """An upgrade of OpenBao may leave the old records beside the issuers."""
        if issuers := _stored_issuers(backup):
            default = _default_of(issuers)
            wanted = name is not None or not _has_issuers(self._session)
            return [replace(default, name="")] if default and wanted else []
        records = {each: backup.record(f"config/ca_{each}") for each in (_PUBLIC, _PRIVATE)}
        if all(text is None for text in records.values()):
            return []
        keys = {each: (read_data(text or b"") or {}).get("key") for each, text in records.items()}
        return [Item("", keys) if all(keys.values()) else unknown_form("")]

    def look(self, item: Item) -> Found:
        """Compare the public keys."""
        found = self._session.read(self.path(""), unset=True)
        if found is None:
            return Found(Presence.MISSING)
        if _key(found.get(_PUBLIC)) == _key(item.data[_PUBLIC]):
            return Found(Presence.SAME)
        why = "the server has a different CA, which its roles sign with; a key is never replaced: use --into"
        return Found(Presence.KEPT, note=why, displaced=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """One right on its path."""
        return [Right(self.path(""), "update")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """Send both keys."""
        return self._session.post(self.path(""), item.data, reasons=self.reasons)


class Issuers(Part):
    """OpenBao's issuers. The backup's default becomes the server's only if that has none."""

    stage = Stage.BASIS
    blocks = False
    reasons = _KEY_REASONS

    def names(self) -> Iterator[str]:
        """Those that have a name: the ids of the others differ after a restore."""
        issuers = _server_issuers(self._session, self._engine).values()
        return (each["issuer_name"] for each in issuers if each.get("issuer_name"))

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """By name or id. Without the default one, the server would take another for that."""
        issuers = _stored_issuers(backup)
        default = _default_of(issuers)
        for identifier, item in issuers.items():
            if name not in (None, identifier, item.name):
                continue
            if _has_issuers(self._session):
                yield (
                    replace(item, needs=(self.path(default.name),))
                    if default and item is not default
                    else item
                )
            elif item is not default:
                yield Item(item.name, absent="Vault supports only one CA per engine", left_out=True)
            elif name is not None:
                yield Item(item.name, absent=f"Vault has no issuers; restore it as {_CA}", left_out=True)

    def look(self, item: Item) -> Found:
        """Find its public key. Roles find it by its name."""
        issuers = _server_issuers(self._session, self._engine)
        own = _find_issuer(issuers, item.data[_PUBLIC])
        if any(fields.get("issuer_name") == item.name and other != own for other, fields in issuers.items()):
            why = (
                "the server has a different issuer with this name, which roles that name it sign with; a key "
                "is never replaced: rename it, or use --into"
            )
            return Found(Presence.KEPT, note=why, displaced=not own)
        if own:
            called = issuers[own].get("issuer_name") or own
            if called == item.name or not self._is_named(item):
                return Found(Presence.SAME)
            return Found(
                Presence.DIFFERENT,
                {"id": own},
                f"named {called} on the server",
                loss="the server's issuer is renamed",
            )
        default, warning = item.settings[_DEFAULT], "it gets a new id"
        if not default:
            warning += "; it becomes the default only if the engine has no default by then"
        elif self._session.read(self._engine + _CA, unset=True):
            default, warning = (
                False,
                f"{warning}; it was the default, but the server keeps its current default",
            )
        return Found(Presence.MISSING, {_DEFAULT: default}, warning=warning)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """One right, on the path that imports or renames."""
        return [Right(self._path_of_write(item, found), "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send both keys, or only the name."""
        renames = "id" in found.state
        body = {"issuer_name": item.name} if renames else item.data | {"set_default": found.state[_DEFAULT]}
        return self._session.post(self._path_of_write(item, found), body, reasons=self.reasons)

    def _path_of_write(self, item: Item, found: Found) -> str:
        if "id" in found.state:
            return self.path(found.state["id"])
        return f"{self._engine}issuers/import{f'/{item.name}' if self._is_named(item) else ''}"

    def _is_named(self, item: Item) -> bool:
        """Whether the item has a name, its own or that of --into, and not just an id."""
        return bool(item.settings["name"]) or not (len(item.name) == 36 and item.name.count("-") == 4)


class DefaultIssuer(Part):
    """Which of OpenBao's issuers signs for the roles that name none."""

    stage = Stage.BASIS + 1
    blocks = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """The public key of the backup's default."""
        default = _default_of(_stored_issuers(backup))
        if default is None or default.absent:
            return []
        if not _has_issuers(self._session):
            why = f"this server has only one CA; restore {self._engine}{_CA} instead"
            return [] if name is None else [Item("", absent=why, left_out=True)]
        path = self._engine + _ISSUER + default.name
        return [Item("", {_PUBLIC: default.data[_PUBLIC]}, {"issuer": path}, needs=(path,))]

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:
        """Only with the issuer that was the default."""
        issuers = _stored_issuers(backup).items() if prefix == _ISSUER else ()
        chosen = any(item.settings[_DEFAULT] and name in (None, key, item.name) for key, item in issuers)
        return self.load(backup, None) if chosen else ()

    def look(self, item: Item) -> Found:
        """An import of this restore may set it, so the check for a change is in the write."""
        current = self._current()
        if current == _key(item.data[_PUBLIC]):
            return Found(Presence.SAME)
        if not current:
            return Found(Presence.MISSING, guarded=True)
        note = (
            "a different CA is the default, and signs for roles that name no issuer; to switch back, restore "
            f"{self.path('')}"
        )
        loss = "hosts that trust only the server's current default CA will reject new certificates"
        return Found(Presence.DIFFERENT, {_PUBLIC: current}, note, guarded=True, loss=loss)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """The import of a missing issuer fills a missing default."""
        imported = not (
            found.state or _find_issuer(_server_issuers(self._session, self._engine), item.data[_PUBLIC])
        )
        return [] if imported else [Right(self.path(""), "update")]

    def write(self, item: Item, found: Found) -> str:
        """The server's former default stays as an issuer."""
        if (current := self._current()) == _key(item.data[_PUBLIC]):
            return ""
        if current != found.state.get(_PUBLIC, []):
            return CONFLICT
        if not (own := _find_issuer(_server_issuers(self._session, self._engine), item.data[_PUBLIC])):
            return f"that issuer is missing on the server; restore {item.settings['issuer']} first"
        return self._session.post(self.path(""), {_DEFAULT: own}, secrets=())

    def _current(self) -> list[str]:
        return _key((self._session.read(self._engine + _CA, unset=True) or {}).get(_PUBLIC, ""))


class Roles(Fields):
    """The roles for certificates and for one-time passwords."""

    blocks = False
    defaults: Mapping[str, Any] = {_REF: _DEFAULT}

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """A role for certificates needs its CA."""
        if next(backup.records(self.prefix), None) is None:
            return  # no server needs to start
        issuers = _stored_issuers(backup)
        for item in super().load(backup, name):
            yield self._with_issuer(item, issuers) if item.data.get("key_type") == "ca" else item

    def _with_issuer(self, item: Item, issuers: Mapping[str, Item]) -> Item:
        """A role that names its issuer by the id gets that issuer's public key."""
        reference = item.data.get(_REF) or _DEFAULT
        by_name = {issuer.name: issuer for issuer in issuers.values()} | {_DEFAULT: _default_of(issuers)}
        issuer = issuers.get(reference) or by_name.get(reference)
        if not issuers or (issuer and issuer.settings[_DEFAULT] and not _has_issuers(self._session)):
            return replace(item, data=item.data | {_REF: _DEFAULT}, needs=(self._engine + _CA,))
        settings = {_PUBLIC: issuers[reference].data.get(_PUBLIC)} if reference in issuers else {}
        needs = (self._engine + _ISSUER + issuer.name,) if issuer else ()
        return replace(item, data=item.data | {_REF: reference}, settings=settings, needs=needs)

    def look(self, item: Item) -> Found:
        """Compare it with the server's id of its issuer."""
        return super().look(self._resolved(item) or item)

    def write(self, item: Item, found: Found) -> str:
        """Send it with the server's id of its issuer."""
        resolved = self._resolved(item)
        if resolved is None:
            return (
                f"its issuer is missing on the server; restore {self._engine}issuer/{item.data[_REF]} first"
            )
        return super().write(resolved, found)

    def _resolved(self, item: Item) -> Item | None:
        if not item.settings:
            return item
        own = _find_issuer(_server_issuers(self._session, self._engine), item.settings[_PUBLIC])
        return replace(item, data=item.data | {_REF: own}) if own else None


class AnyAddress(Setting):
    """The roles that may make passwords for any address. They must exist first."""

    stage = Stage.ITEM + 1
    with_enable = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """With the roles that it needs."""
        for item in super().load(backup, name):
            yield replace(
                item, needs=tuple(self._engine + _ROLES + role for role in item.data.get("roles") or ())
            )


def _parts(session: Session, engine: str) -> Sequence[Part]:
    return (
        Authority(session, engine, _CA),
        Issuers(session, engine, _ISSUER),
        DefaultIssuer(session, engine, _DEFAULT_ISSUER),
        Roles(session, engine, _ROLES),
        AnyAddress(session, engine, "config/zeroaddress"),
    )


_RESTORED = ("config/ca_p", "config/issuer", "config/migrationLog", "config/zeroaddress", "roles/", "salt")
SSH = Kind(
    _parts,
    dict.fromkeys(_RESTORED, "") | {"otp/": "unused one-time passwords; request new ones"},
    {_ISSUER: _DEFAULT_ISSUER},
)
