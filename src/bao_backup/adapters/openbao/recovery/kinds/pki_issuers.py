"""The issuers and keys of a PKI engine (https://openbao.org/api-docs/secret/pki/).

An import gives each a new id. So an issuer is known by its certificate, and a key by its public half.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Fields, Part, StoredEngine, unknown_form
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.barrier.kv import read_data
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.pki import issuer_fields
from bao_backup.core.recovery.plan import CONFLICT, Found, Presence, Right

ISSUER, KEY, DEFAULT_ISSUER = "issuer/", "key/", "config/issuers"
#: Keys come after usages and revocations: until then, a lost engine signs no certificate, CRL or OCSP answer.
KEY_STAGE = Stage.BASIS + 10
#: The field that identifies each.
_MARKS = {ISSUER: "certificate", KEY: "subject_key_id"}
_CHAIN = "manual_chain"
#: What the API returns of an issuer, and does not take.
_DERIVED = ("issuer_id", "key_id", "ca_chain", "revocation_time", "revocation_time_rfc3339")


class Index:
    """The issuers and keys at the server, as the API returns them. Hold `lock` while you write one."""

    def __init__(self, session: Session, engine: str) -> None:
        self._session, self._engine = session, engine
        self._read: dict[str, dict[str, dict[str, Any]]] = {}
        self.lock = threading.RLock()

    def all(self, folder: str) -> dict[str, dict[str, Any]]:
        """All issuers or keys, by their ids."""
        with self.lock:
            if folder not in self._read:
                path = self._engine + folder
                found = {
                    each: self._session.read(path + each) for each in self._session.list(f"{path[:-1]}s")
                }
                self._read[folder] = {each: fields for each, fields in found.items() if fields}
            return self._read[folder]

    def forget(self) -> None:
        """Read them again at the next use."""
        with self.lock:
            self._read = {}

    def names(self, folder: str) -> dict[str, str]:
        """Id -> the name, or the id of one that has none."""
        return {each: fields.get(f"{folder[:-1]}_name") or each for each, fields in self.all(folder).items()}

    def find(self, folder: str, mark: str) -> str:
        """The id of the one with this mark. Empty if there is none."""
        found = self.all(folder)
        return next((each for each in found if str(found[each].get(_MARKS[folder])).strip() == mark), "")


def _key_fields(text: bytes) -> dict[str, Any] | None:
    """A key's record. That of a key in a KMS or HSM has no `pem_bundle`."""
    record = read_data(text) or {}
    fields = {"key_name": record.get("name", "")}
    if record.get("external_key_ref") or record.get("private_key_type") == "ManagedPrivateKey":
        return fields | {"subject_key_id": "external"}
    try:
        public = load_pem_private_key(str(record.get("private_key")).encode(), None).public_key()
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return None
    mark = x509.SubjectKeyIdentifier.from_public_key(public).digest.hex(":")  # type: ignore[arg-type]
    return fields | {"subject_key_id": mark, "pem_bundle": record["private_key"]}


class Authority:
    """What the parts of one engine share.

    Attributes:
        live: the server's issuers and keys.
        matched: the server's ids of those that the backup has, too.
    """

    def __init__(self, session: Session, engine: str) -> None:
        self.session, self.engine, self.live = session, engine, Index(session, engine)
        self.matched: set[str] = set()
        self._records: dict[str, dict[str, dict[str, Any] | None]] = {}

    def _decoded(self, backup: StoredEngine, folder: str) -> dict[str, dict[str, Any] | None]:
        if folder not in self._records:
            decode = issuer_fields if folder == ISSUER else _key_fields
            self._records[folder] = {each: decode(text) for each, text in backup.records(f"config/{folder}")}
        return self._records[folder]

    def select(self, backup: StoredEngine, folder: str, name: str | None = None) -> dict[str, dict[str, Any]]:
        """The backup's issuer or key of this name or id, or all for None, by their ids."""
        found, field = self._decoded(backup, folder).items(), f"{folder[:-1]}_name"
        return {each: fields for each, fields in found if fields and name in (None, each, fields[field])}

    def unknown(self, backup: StoredEngine, folder: str, name: str | None) -> list[Item]:
        """The issuers or keys of an unknown form. Each may be the one of this name, unless another is."""
        if name is not None and self.select(backup, folder, name):
            return []
        return [unknown_form(each) for each, fields in self._decoded(backup, folder).items() if not fields]

    def references(self, backup: StoredEngine, folder: str, values: Iterable[Any]) -> dict[str, str]:
        """The marks of those of the backup's ids that are among these values, or in their lists."""
        texts = [each for value in values for each in (value if isinstance(value, list) else [value])]
        found = self.select(backup, folder).items()
        return {each: fields[_MARKS[folder]] for each, fields in found if each in texts}

    def translate(self, item: Item, folder: str = ISSUER) -> Item:
        """The item with the server's ids in place of its `references`, as far as the server has them."""
        ids = {each: self.live.find(folder, mark) for each, mark in item.settings["references"].items()}

        def new(value: Any) -> Any:
            if isinstance(value, list):
                return [new(each) for each in value]
            return (ids.get(value) or value) if isinstance(value, str) else value

        return replace(item, data={name: new(value) for name, value in item.data.items()})


class Issuers(Fields):
    """Certificates of CAs with their settings. None is replaced by another, and none is unrevoked."""

    stage: int = Stage.BASIS

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, ISSUER)
        self._authority, self._live = authority, authority.live

    def names(self) -> Iterator[str]:
        """Those that the backup lacks."""
        return (
            name for each, name in self._live.names(ISSUER).items() if each not in self._authority.matched
        )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """A revoked one comes after the others, so that its parent's CRL can list it."""
        yield from self._authority.unknown(backup, ISSUER, name)
        for each, fields in self._authority.select(backup, ISSUER, name).items():
            data = {field: value for field, value in fields.items() if field not in (*_DERIVED, _CHAIN)}
            settings = {
                "id": each,
                "certificate": data.pop("certificate"),
                "revoked": data.pop("revoked"),
            }
            yield Item(data["issuer_name"] or each, data, settings, stage=self.stage + settings["revoked"])

    def look(self, item: Item) -> Found:
        """One that was imported and has no settings yet is still missing."""
        item, found = self._wanted(item), self._live.find(ISSUER, item.settings["certificate"])
        self._authority.matched.add(found)
        if any(name == item.name and each != found for each, name in self._live.names(ISSUER).items()):
            why = "the server has another CA of this name, which is never replaced: rename it, or use --into"
            return Found(Presence.KEPT, note=why)
        if not found:
            config = self._session.read(self._engine + DEFAULT_ISSUER) or {}
            follows = bool(config.get("default_follows_latest_issuer"))
            warning = "it gets a new id, so URLs and policies with the old one fail"
            if self._live.all(ISSUER) and not config.get("default"):
                warning += "; the server has no default issuer, and may take this one"
            return Found(Presence.MISSING, {"follows": follows}, warning=warning, guarded=True)
        fields = self._live.all(ISSUER)[found]
        if fields["revoked"] and not item.settings["revoked"]:
            return Found(Presence.KEPT, note="the server has revoked it, and no restore undoes that")
        changed = self.differing(item, fields) + ["revoked"] * (item.settings["revoked"] != fields["revoked"])
        if not changed:
            return Found(Presence.SAME)
        note, state = f"other {', '.join(changed)} at the server", {"fields": _settings(fields)}
        if changed == ["revoked"] or _is_bare(fields, item):
            return Found(Presence.MISSING, state, note, guarded=True)
        return Found(Presence.DIFFERENT, state, note, guarded=True, loss="the server's settings are replaced")

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """A new issuer's id is not known yet, so the backup's stands for it."""
        own = self.path(self._live.find(ISSUER, item.settings["certificate"]) or item.settings["id"])
        paths = [own, *[f"{own}/revoke"] * item.settings["revoked"]]
        if "follows" in found.state:
            paths.append(f"{self._engine}issuers/import/cert")
        if found.state.get("follows"):
            paths.append(self._engine + DEFAULT_ISSUER)
        return [Right(own, "read"), *(Right(path, "update") for path in paths)]

    def write(self, item: Item, found: Found) -> str:
        """Import it, set it up, and read it back."""
        live, certificate = self._live, item.settings["certificate"]
        with live.lock:
            live.forget()
            if own := live.find(ISSUER, certificate):
                if _settings(live.all(ISSUER)[own]) != found.state.get("fields"):
                    return CONFLICT
            elif refusal := self._import(certificate):
                return refusal
            if not (own := live.find(ISSUER, certificate)):
                return "the server has not stored its certificate"
            item = self._wanted(item)
            chain = {_CHAIN: live.all(ISSUER)[own][_CHAIN]}  # a write without it would remove it
            refusal = super().write(replace(item, name=own, data=item.data | chain), found)
            if not refusal and item.settings["revoked"]:
                refusal = self._session.post(f"{self.path(own)}/revoke", {}, secrets=())
            live.forget()
            return refusal

    def body(self, item: Item, found: Found) -> dict[str, Any]:
        """Servers refuse an empty name."""
        return {name: value for name, value in super().body(item, found).items() if value != ""}

    def _import(self, certificate: str) -> str:
        """The default issuer stays, also where it follows the latest one."""
        path = self._engine + DEFAULT_ISSUER
        before = self._session.read(path) or {}
        refusal = self._session.post(
            f"{self._engine}issuers/import/cert", {"pem_bundle": certificate}, secrets=()
        )
        self._live.forget()
        if not refusal and before.get("default") and self._session.read(path) != before:
            return self._session.post(path, before, secrets=())
        return refusal

    def _wanted(self, item: Item) -> Item:
        """With the name of --into."""
        name = item.data["issuer_name"] if item.name == item.settings["id"] else item.name
        return replace(item, data=item.data | {"issuer_name": name})


def _settings(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Without what the imports of others change."""
    return {name: value for name, value in fields.items() if name not in _DERIVED}


def _is_bare(fields: Mapping[str, Any], item: Item) -> bool:
    """Whether an issuer is as an import leaves it, so that the item's settings take nothing from it."""
    chosen = fields["issuer_name"] or any(
        isinstance(each, list) and each for each in _settings(fields).values()
    )
    allows = {*item.data["usage"].split(",")} <= {*fields["usage"].split(",")}
    return not chosen and allows and fields["leaf_not_after_behavior"] == "err"


class Chains(Part):
    """The `manual_chain` of each issuer that has one. Vault tries it with the key, so it is written late."""

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, f"{_CHAIN}/")
        self._authority, self._live = authority, authority.live

    def names(self) -> Iterator[str]:
        """None: the API has no such folder."""
        return iter(())

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """By the issuers' names."""
        for each, fields in self._authority.select(backup, ISSUER, name).items():
            if fields[_CHAIN]:
                references = self._authority.references(backup, ISSUER, [each, fields[_CHAIN]])
                settings = {"references": references}
                yield Item(fields["issuer_name"] or each, {"of": each, _CHAIN: fields[_CHAIN]}, settings)

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:
        """Those of issuers."""
        return self.load(backup, name) if prefix == ISSUER else ()

    def look(self, item: Item) -> Found:
        """One that has the ids of lost issuers is missing, too."""
        wanted = self._authority.translate(item).data
        chain = self._live.all(ISSUER).get(wanted["of"], {}).get(_CHAIN)
        whole = {*wanted[_CHAIN]} <= self._live.all(ISSUER).keys()
        if chain == wanted[_CHAIN] and whole:
            return Found(Presence.SAME)
        if not chain or chain == item.data[_CHAIN]:
            return Found(Presence.MISSING, guarded=True)
        return Found(Presence.DIFFERENT, guarded=True, loss="the server's chain is replaced")

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """As for its issuer."""
        return [Right(self._engine + ISSUER + self._authority.translate(item).data["of"], "update")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """A write resets each field that it leaves out, so it repeats the server's."""
        with self._live.lock:
            self._live.forget()
            wanted, issuers = self._authority.translate(item).data, self._live.all(ISSUER)
            if not {wanted["of"], *wanted[_CHAIN]} <= issuers.keys():
                return f"the server lacks an issuer of this chain; restore {self._engine}{ISSUER} first"
            body = {name: value for name, value in _settings(issuers[wanted["of"]]).items() if value}
            self._live.forget()
            path = self._engine + ISSUER + wanted["of"]
            return self._session.post(path, body | {_CHAIN: wanted[_CHAIN]}, secrets=())


class Keys(Part):
    """Private keys, from their records. The server joins each to its issuers."""

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, KEY)
        self._authority, self._live = authority, authority.live

    def names(self) -> Iterator[str]:
        """Those that the backup lacks."""
        return (name for each, name in self._live.names(KEY).items() if each not in self._authority.matched)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """The default one comes first: an engine takes its first key for that."""
        yield from (replace(item, stage=KEY_STAGE) for item in self._authority.unknown(backup, KEY, name))
        default = (read_data(backup.record("config/keys") or b"") or {}).get("default")
        for each, fields in self._authority.select(backup, KEY, name).items():
            own, settings = fields["key_name"] or each, {"id": each, "mark": fields["subject_key_id"]}
            if "pem_bundle" in fields:
                data = {"pem_bundle": fields["pem_bundle"]}
                yield Item(own, data, settings, stage=KEY_STAGE + (each != default))
            else:
                yield Item(own, absent="a KMS or HSM has this key: connect it again", left_out=True)

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """The keys of issuers."""
        issuers = self._authority.select(backup, ISSUER, name) if prefix == ISSUER else {}
        for key in sorted({fields["key_id"] for fields in issuers.values()} - {""}):
            yield from self.load(backup, key)

    def look(self, item: Item) -> Found:
        """By its public half."""
        names = self._live.names(KEY)
        if found := self._live.find(KEY, item.settings["mark"]):
            self._authority.matched.add(found)
            renamed = names[found] not in (item.name, found)
            return Found(Presence.SAME, note=f"the server calls it {names[found]}" if renamed else "")
        taken = item.name in names.values()
        warning = "another key has its name, so it gets none" if taken else ""
        named = not taken and item.name != item.settings["id"]
        return Found(Presence.MISSING, {"named": named}, warning=warning, guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """A new key's id is not known yet, so the backup's stands for it."""
        return [Right(f"{self._engine}keys/import", "update"), Right(self.path(item.settings["id"]), "read")]

    def write(self, item: Item, found: Found) -> str:
        """An import replaces nothing. The server's answer is not quoted."""
        with self._live.lock:
            name = {"key_name": item.name} if found.state["named"] else {}
            refusal = self._session.post(f"{self._engine}keys/import", item.data | name)
            self._live.forget()
            return refusal
