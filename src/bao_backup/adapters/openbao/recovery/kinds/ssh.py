"""SSH CAs and their roles (https://openbao.org/api-docs/secret/ssh/).

Vault has one CA. OpenBao has several issuers, which get new ids: here an issuer is known by its public key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Fields, Kind, Part, Setting, StoredEngine, unknown_form
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.barrier.kv import read_data
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.plan import Found, Presence, Right

_ISSUERS, _PUBLIC, _PRIVATE, _REF = "config/issuer/", "public_key", "private_key", "issuer_ref"


def _key(text: Any) -> list[str]:
    """A public key without its comment."""
    return str(text).split()[:2]


def _stored_issuers(backup: StoredEngine) -> dict[str, Item]:
    """OpenBao's issuers by their ids. An item has the issuer's name, or else its id."""
    default, found = (read_data(backup.record("config/issuers") or b"") or {}).get("default"), {}
    for identifier, text in backup.records(_ISSUERS):
        fields = read_data(text) or {}
        name = fields.get("name") or ""
        keys = {each: fields.get(each) for each in (_PUBLIC, _PRIVATE)}
        known = all(keys.values()) and fields.get("version") == 1
        # A server makes its first issuer the default.
        stage = Stage.BASIS - (identifier == default)
        item = Item(name or identifier, keys, {"name": name, "default": identifier == default}, stage=stage)
        found[identifier] = item if known else unknown_form(item.name)
    return found


def _server_issuers(session: Session, engine: str) -> dict[str, dict[str, Any]]:
    """The server's issuers by their ids."""
    issuers = {
        each: session.read(f"{engine}issuer/{each}")
        for each in session.list(f"{engine}issuers/", optional=True)
    }
    return {identifier: fields for identifier, fields in issuers.items() if fields}


class Authority(Part):
    """The one CA of Vault and of older OpenBao. Named alone, it is also OpenBao's default issuer."""

    stage = Stage.BASIS

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """An upgrade of OpenBao may leave the old records beside the issuers."""
        if issuers := _stored_issuers(backup).values():
            defaults = (each for each in issuers if name is not None and each.settings.get("default"))
            return [Item("", each.data) for each in defaults]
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
        why = "the server has another CA, and its roles use that; a key is never replaced: use --into"
        return Found(Presence.KEPT, note=why)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """One right on its path."""
        return [Right(self.path(""), "update")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """Send both keys."""
        return self._session.post(self.path(""), item.data)


class Issuers(Part):
    """OpenBao's issuers. The backup's default becomes the server's only if that has none."""

    stage = Stage.BASIS

    def names(self) -> Iterator[str]:
        """Those that have a name: the ids of the others differ after a restore."""
        issuers = _server_issuers(self._session, self._engine).values()
        return (each["issuer_name"] for each in issuers if each.get("issuer_name"))

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """By name or id."""
        return [item for each, item in _stored_issuers(backup).items() if name in (None, each, item.name)]

    def look(self, item: Item) -> Found:
        """Find its public key."""
        issuers = _server_issuers(self._session, self._engine).values()
        if any(_key(each.get(_PUBLIC)) == _key(item.data[_PUBLIC]) for each in issuers):
            return Found(Presence.SAME)
        if any(each.get("issuer_name") == item.name for each in issuers):
            why = "the server has another issuer of this name; a key is never replaced: use --into"
            return Found(Presence.KEPT, note=why)
        default, warning = item.settings["default"], "it gets a new id"
        if not default:
            warning += "; it becomes the default only if the engine has none by then"
        elif self._session.read(f"{self._engine}config/ca", unset=True):
            default, warning = False, f"{warning}; it was the default, and the server keeps another one"
        return Found(Presence.MISSING, {"default": default}, warning=warning)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """Only the path that imports."""
        return [Right(self._import(item), "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send both keys."""
        return self._session.post(self._import(item), item.data | {"set_default": found.state["default"]})

    def _import(self, item: Item) -> str:
        is_id = not item.settings["name"] and len(item.name) == 36 and item.name.count("-") == 4
        return f"{self._engine}issuers/import{'' if is_id else f'/{item.name}'}"


class Roles(Fields):
    """The roles for certificates and for one-time passwords."""

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """A role that names its issuer by the id gets that issuer's public key."""
        if next(backup.records(self.prefix), None) is None:
            return  # no server needs to start
        issuers = _stored_issuers(backup)
        for item in super().load(backup, name):
            issuer = issuers.get(item.data.get(_REF, ""))
            yield replace(item, settings={_PUBLIC: issuer.data.get(_PUBLIC)}) if issuer else item

    def look(self, item: Item) -> Found:
        """Compare it with the server's id of its issuer."""
        return super().look(self._resolved(item) or item)

    def write(self, item: Item, found: Found) -> str:
        """Send it with the server's id of its issuer."""
        resolved = self._resolved(item)
        if resolved is None:
            return f"the server lacks its issuer; restore {self._engine}issuer/{item.data[_REF]} first"
        return super().write(resolved, found)

    def _resolved(self, item: Item) -> Item | None:
        if not item.settings:
            return item
        for identifier, issuer in _server_issuers(self._session, self._engine).items():
            if _key(issuer.get(_PUBLIC)) == _key(item.settings[_PUBLIC]):
                return replace(item, data=item.data | {_REF: identifier})
        return None


class AnyAddress(Setting):
    """The roles that may make passwords for any address. They must exist first."""

    stage = Stage.ITEM + 1
    with_enable = False


def _parts(session: Session, engine: str) -> Sequence[Part]:
    return (
        Authority(session, engine, "config/ca"),
        Issuers(session, engine, "issuer/"),
        Roles(session, engine, "roles/"),
        AnyAddress(session, engine, "config/zeroaddress"),
    )


_RESTORED = ("config/ca_p", "config/issuer", "config/migrationLog", "config/zeroaddress", "roles/", "salt")
SSH = Kind(
    _parts,
    dict.fromkeys(_RESTORED, "") | {"otp/": "unused one-time passwords; ask for new ones"},
    {"issuer/": "config/issuers"},
)
