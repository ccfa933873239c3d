"""A PKI engine, in the order of its writes: configuration, issuers, revocations, keys, CRLs and roles.

All is read from records. The API has no import for a certificate that is not revoked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Fields, Kind, Part, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    KEY_STAGE,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_issuers import Chains, Issuers
from bao_backup.adapters.openbao.secrets.kinds.pki_keys import Keys
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Crls, Revocations
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_form
from bao_backup.core.secrets.item import Item, Stage, same_value
from bao_backup.core.secrets.pki import CEL_ROLE, CONFIGS, DEFAULT, ROLE_DEFAULTS, role_fields
from bao_backup.core.secrets.plan import CONFLICT, Found, Presence

_Decoder = Callable[[bytes], dict[str, Any] | None]
_CEL = "cel/roles/"
_GRACE, _PAUSE = "auto_rebuild_grace_period", "pause_duration"
_ACME, _CLUSTER = "config/acme", "config/cluster"


class Referring(Fields):
    """Objects that may name an issuer by its id, such as roles. `record`: their path in the storage."""

    #: Vault takes it, and only its Enterprise edition returns it.
    ignored = frozenset({"no_store_metadata"})
    defaults: Mapping[str, Any] = ROLE_DEFAULTS
    blocks = False

    def __init__(self, authority: Authority, path: str, record: str, decode: _Decoder) -> None:
        super().__init__(authority.session, authority.engine, path)
        self._authority, self._record, self._decode = authority, record, decode

    def names(self) -> Iterator[str]:
        """Only OpenBao has the path of CEL roles."""
        return (
            iter(self._session.list(self.path(""), optional=True)) if self.prefix == _CEL else super().names()
        )

    def read(self, name: str) -> dict[str, Any] | None:
        """Likewise."""
        return self._session.read(self.path(name), optional=self.prefix == _CEL)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """With the issuers that each refers to."""
        return (self._item(backup, *pair) for pair in backup.records(self._record) if name in (None, pair[0]))

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Those that have the id of a restored issuer."""
        issuers = self._authority.select(backup, ISSUER, name) if prefix == ISSUER else {}
        items = self.load(backup, None) if issuers else ()
        return (item for item in items if issuers.keys() & {*item.settings.get("references", ())})

    def look(self, item: Item) -> Found:
        """One that still has the id of a lost issuer is missing."""
        live, found = self._authority.live, super().look(self._authority.translate(item))
        lost = any(each not in live.all(ISSUER) for each in item.settings["references"])
        if lost and super().look(item).presence is Presence.SAME:
            found = Found(Presence.MISSING, found.state, "updated to the new id of its issuer")
        return replace(found, guarded=True)

    def write(self, item: Item, found: Found) -> str:
        """The ids are known only now, so the check for a change is here."""
        if super().look(item).state != found.state:
            return CONFLICT
        return super().write(self._authority.translate(item), found)

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Vault stores a role's default digest as 0 or as 256, by the issuer that it finds at that time."""
        same = {item.data.get("signature_bits"), fields.get("signature_bits")} == {0, 256}
        return [name for name in super().differing(item, fields) if not (same and name == "signature_bits")]

    def _item(self, backup: StoredEngine, name: str, text: bytes) -> Item:
        try:
            fields = self._decode(text)
        except UnknownFieldsError as error:
            return unknown_form(name, error)
        if fields is None:
            return unknown_form(name)
        references = self._authority.references(backup, ISSUER, fields.values())
        needs = [self._authority.path(backup, ISSUER, issuer) for issuer in references]
        needs += (self._engine + path for path in self._needs(fields))
        return Item(name, fields, {"references": references}, needs=tuple(needs))

    def _needs(self, fields: Mapping[str, Any]) -> list[str]:  # noqa: ARG002 - for subclasses
        """The paths in the engine that it depends on, beside issuers."""
        return []


class Config(Referring):
    """One path of the configuration. While it has the values of a new engine, it counts as missing."""

    def __init__(self, authority: Authority, path: str, stage: int, record: str = "") -> None:
        super().__init__(authority, path, record or path, CONFIGS[path].decode)
        self.stage, self.with_enable = stage, stage < Stage.BASIS
        # Only ACME lets clients get certificates.
        self.defaults, self.whole = CONFIGS[path].defaults, path == _ACME

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - it has no names
        """Nothing if it was never written."""
        if (text := backup.record(self._record)) is not None:
            yield self._item(backup, "", text)

    def look(self, item: Item) -> Found:
        """Compare with the defaults, too."""
        found, defaults = super().look(item), self.defaults
        if found.presence is Presence.DIFFERENT:
            fields = self.read("") or {}
            if all(same_value(fields.get(name), defaults.get(name)) for name in found.state["set"]):
                return replace(found, presence=Presence.MISSING, note=self.why_unsupported(item), loss="")
        return found

    def body(self, item: Item, found: Found) -> dict[str, Any]:
        """Servers refuse an empty URL in `config/cluster`."""
        fields, there = super().body(item, found), found.state.get("set", ())
        if _PAUSE in fields:
            fields[_PAUSE] = f"{fields[_PAUSE]}ns"
        return {name: value for name, value in fields.items() if value != "" or name in there}

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """The record has the pause of a tidy in nanoseconds, and the API returns it as text."""
        pause = timedelta(microseconds=item.data.get(_PAUSE, 0) // 1000)
        same = parse_duration(fields.get(_PAUSE) or "0s") == pause
        return [name for name in super().differing(item, fields) if not (same and name == _PAUSE)]

    def _needs(self, fields: Mapping[str, Any]) -> list[str]:
        """ACME needs the engine's URL and the roles that it names. So do URLs with templates."""
        if self.prefix != _ACME:
            return [_CLUSTER] if fields.get("enable_templating") else []
        kind, _, role = fields.get("default_directory_policy", "").partition(":")
        roles = [*fields.get("allowed_roles", ()), *([role] if kind == "role" else [])]
        return [_CLUSTER, *(f"roles/{role}" for role in roles)]


class CrlConfig(TemporaryFlag, Config):
    """`config/crl`. Without `auto_rebuild`, a server reads all revocations again after each one."""

    flag, covered, first_stage = "auto_rebuild", "cert/", REVOCATION_STAGE
    without = "the server rebuilds its CRL after each revocation, which is slow for many"

    def companions(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Servers refuse the flag unless the grace period is shorter than the CRL's lifetime."""
        try:
            fits = parse_duration(str(fields.get(_GRACE))) < parse_duration(str(fields.get("expiry")))
        except ConfigurationError:  # servers know more spellings
            fits = False
        return {} if fits else {_GRACE: "0s"}


class Default(Fields):
    """Which issuer or key is the default one. It is missing while the server has none."""

    blocks = False

    def __init__(self, authority: Authority, folder: str, path: str, stage: int) -> None:
        super().__init__(authority.session, authority.engine, path)
        self._authority, self._of, self.stage = authority, folder, stage

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - it has no names
        """No API unsets a default, and an import sets one."""
        text = backup.record(self.prefix)
        try:
            fields = {} if text is None else DEFAULT.decode(text)
        except UnknownFieldsError as error:
            yield unknown_form("", error)
            return
        unreadable = [item.name for item in self._authority.unknown(backup, self._of, None)]
        if fields is None:
            yield unknown_form("")
        elif fields.get("default") in unreadable:
            yield Item("", absent=f"the default {self._of[:-1]} is unreadable", left_out=True)
        elif references := self._authority.references(backup, self._of, [fields.get("default")]):
            # An issuer whose settings were refused can still be the default, and then other keys can follow.
            needs = (self._authority.path(backup, KEY, fields["default"]),) if self._of == KEY else ()
            yield Item("", fields, {"references": references}, needs=needs)
        elif self._authority.select(backup, self._of):
            yield Item(
                "", absent="the backup has no default; a server without a default uses the first import"
            )

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Only with the one that was the default."""
        chosen = self._authority.select(backup, prefix, name) if prefix == self._of else {}
        items = self.load(backup, None) if chosen else ()
        return (item for item in items if item.data.get("default") in chosen)

    def look(self, item: Item) -> Found:
        """An id that the server lacks is never its default."""
        found = replace(super().look(self._authority.translate(item, self._of)), guarded=True)
        if found.presence is Presence.DIFFERENT and "default" not in found.state["set"]:
            return Found(Presence.MISSING, guarded=True)
        return found

    def write(self, item: Item, found: Found) -> str:
        """It replaces the default that an import of this restore has set."""
        return super().write(self._authority.translate(item, self._of), found)


def _parts(session: Session, engine: str) -> Sequence[Part]:
    authority = Authority(session, engine)
    revocations = Revocations(authority)
    return (
        Issuers(authority, revocations),
        Keys(authority, revocations),
        Chains(authority),
        Referring(authority, "roles/", "role/", role_fields),
        Referring(authority, _CEL, "cel/role/", CEL_ROLE.decode),
        revocations,
        Crls(authority, revocations),
        Config(authority, _CLUSTER, Stage.RESTRICTION),
        Config(authority, "config/urls", Stage.RESTRICTION + 1, record="urls"),
        CrlConfig(authority, "config/crl", Stage.RESTRICTION + 1),
        Default(authority, ISSUER, DEFAULT_ISSUER, REVOCATION_STAGE + 2),
        Default(authority, KEY, "config/keys", KEY_STAGE + 2),
        Config(authority, "config/auto-tidy", Stage.ITEM),
        # It names roles, and lets clients order certificates without a token.
        Config(authority, _ACME, Stage.ITEM + 1),
    )


_RESTORED = (
    *("config/issuer", "config/key", "config/cluster", "config/crl", "config/auto-tidy", "config/acme"),
    *("role/", "cel/role/", "revoked/", "urls"),
)
#: What the server derives, and what remains of the time before engines had several issuers.
_DERIVED_RECORDS = ("crl", "unified-crls/", "delta-wal/", "config/legacyMigration", "config/ca_bundle", "ca")

PKI = Kind(
    _parts,
    dict.fromkeys((*_RESTORED, *_DERIVED_RECORDS), "")
    | {
        "certs/": (
            "unrevoked certificates stay valid, but a new engine cannot list them or revoke them by serial "
            "number; revoke them with the certificate itself"
        ),
        "acme/": "clients must register with the new engine, using new external account bindings",
    },
    {ISSUER: DEFAULT_ISSUER, KEY: "config/keys"},
)
