"""The issuers of a PKI engine, and their chains."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from cryptography import x509
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Fields, Part, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Revocations, serial_of
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.plan import CONFLICT, Found, Presence, Right

_CHAIN = "manual_chain"
#: What the API returns of an issuer, and does not take.
_DERIVED = ("issuer_id", "key_id", "ca_chain", "revocation_time", "revocation_time_rfc3339")


class Issuers(Fields):
    """Certificates of CAs with their settings. None is replaced by another, and none is unrevoked."""

    stage: int = Stage.BASIS
    blocks = False
    reasons = (
        Reason(
            "Unknown value for field `leaf_not_after_behavior`",
            "the server does not support its leaf_not_after_behavior value",
        ),
        Reason(
            "Unknown signature algorithm", "the server does not support its revocation_signature_algorithm"
        ),
        Reason("empty PublicKey", "the server does not support its key type"),
    )

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, ISSUER)
        self._authority, self._live, self._revocations = authority, authority.live, revocations

    def names(self) -> Iterator[str]:
        """Those that the backup lacks."""
        return (
            name for each, name in self._live.names(ISSUER).items() if each not in self._authority.matched
        )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """By their names, or by the ids of those without one."""
        yield from self._authority.unknown(backup, ISSUER, name)
        for each, fields in self._authority.select(backup, ISSUER, name).items():
            data = {field: value for field, value in fields.items() if field not in (*_DERIVED, _CHAIN)}
            settings = {
                "id": each,
                "certificate": data.pop("certificate"),
                "revoked": data.pop("revoked"),
                "listed": self._is_listed(backup, each),
            }
            yield Item(data["issuer_name"] or each, data, settings, stage=self._stage_of(backup, each))

    def _is_listed(self, backup: StoredEngine, issuer: str) -> bool:
        """Whether its parent has it as a revoked certificate."""
        certificate = self._authority.signers(backup).certificates[issuer]
        return serial_of(certificate) in self._revocations.summary(backup)

    def _stage_of(self, backup: StoredEngine, issuer: str) -> int:
        """A revoked issuer follows its parents, and a superseded one follows the revocations.

        A server files a revocation under any one of the equivalent issuers that it has at that moment. If
        that one may not sign CRLs or OCSP responses, clients never learn of the revocation.
        """
        signers = self._authority.signers(backup)
        if signers.is_superseded(issuer):
            return REVOCATION_STAGE + 1
        stage, generation = self.stage, {issuer}
        while stage < REVOCATION_STAGE - 1:
            revoked = {child for child in generation if self._is_listed(backup, child)}
            generation = {parent for child in revoked for parent in signers.of(signers.certificates[child])}
            if not generation:
                break
            stage += 1
        return stage

    def look(self, item: Item) -> Found:
        """One that was imported and has no settings yet is still missing."""
        item, found = self._wanted(item), self._live.find(ISSUER, item.settings["certificate"])
        self._authority.matched.add(found)
        if any(name == item.name and each != found for each, name in self._live.names(ISSUER).items()):
            why = (
                "the server has a different CA with this name, and a restore never replaces a CA: rename it, "
                "or use --into"
            )
            return Found(Presence.KEPT, note=why, displaced=not found)
        if not found:
            config = self._session.read(self._engine + DEFAULT_ISSUER) or {}
            follows = bool(config.get("default_follows_latest_issuer"))
            warning = "it gets a new id, so URLs and policies that use the old id stop working"
            if self._live.all(ISSUER) and not config.get("default"):
                warning += "; the server has no default issuer, so this one may become the default"
            missing = Found(Presence.MISSING, {"follows": follows}, warning=warning, guarded=True)
            return replace(missing, plan_warning=self._authority.valid_again)
        fields = self._live.all(ISSUER)[found]
        if fields["revoked"] and not item.settings["revoked"]:
            return Found(Presence.KEPT, note="revoked on the server, which a restore cannot undo")
        changed = self.differing(item, fields) + ["revoked"] * (item.settings["revoked"] != fields["revoked"])
        if not changed:
            return Found(Presence.SAME)
        note, state = f"different {', '.join(changed)} on the server", {"fields": _settings(fields)}
        if changed == ["revoked"] or _is_bare(fields, item):
            return Found(Presence.MISSING, state, note, guarded=True)
        return Found(Presence.DIFFERENT, state, note, guarded=True, loss="the server's settings are replaced")

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """A new issuer's id is not known yet, so the backup's stands for it."""
        own = self.path(self._live.find(ISSUER, item.settings["certificate"]) or item.settings["id"])
        paths = [own, *[f"{own}/revoke"] * item.settings["revoked"]]
        if "follows" in found.state:
            paths.append(f"{self._engine}issuers/import/cert")
            paths += [f"{self._engine}revoke"] * item.settings["listed"]
        if found.state.get("follows"):
            paths.append(self._engine + DEFAULT_ISSUER)
        return [Right(own, "read"), *(Right(path, "update") for path in paths)]

    def write(self, item: Item, found: Found) -> str:
        """Import it, set it up, and read it back."""
        live, certificate = self._live, item.settings["certificate"]
        with live.changing():
            if own := live.find(ISSUER, certificate):
                if _settings(live.all(ISSUER)[own]) != found.state.get("fields"):
                    return CONFLICT
            elif refusal := self._revoke_certificate(item) or self._import(certificate):
                return refusal
            if not (own := live.find(ISSUER, certificate)):
                return "the server did not store its certificate"
            item = self._wanted(item)
            chain = {_CHAIN: live.all(ISSUER)[own][_CHAIN]}  # a write without it would remove it
            refusal = super().write(replace(item, name=own, data=item.data | chain), found)
            if refusal or not item.settings["revoked"]:
                return refusal
            refusal = self._session.post(f"{self.path(own)}/revoke", {}, secrets=())
            revoked = (self.read(own) or {}).get("revoked")
            return refusal or ("" if revoked else "the server did not store its revocation")

    def _revoke_certificate(self, item: Item) -> str:
        """OCSP knows only revoked certificates, and a server refuses to revoke those of its own issuers."""
        certificate = x509.load_pem_x509_certificate(item.settings["certificate"].encode())
        if item.settings["listed"] and self._live.signers().of(certificate):
            return self._revocations.revoke(item.settings["certificate"])
        return ""

    def body(self, item: Item, found: Found) -> dict[str, Any]:
        """Servers refuse an empty name."""
        return {name: value for name, value in super().body(item, found).items() if value != ""}

    def _import(self, certificate: str) -> str:
        """The default issuer stays, also where it follows the latest one."""
        path = self._engine + DEFAULT_ISSUER
        before = self._session.read(path) or {}
        refusal = self._session.post(
            f"{self._engine}issuers/import/cert",
            {"pem_bundle": certificate},
            secrets=(),
            reasons=self.reasons,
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

    blocks = False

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
                needs = [self._authority.path(backup, ISSUER, issuer) for issuer in references]
                needs.append(self._authority.path(backup, KEY, fields["key_id"] or each))
                data = {"of": each, _CHAIN: fields[_CHAIN]}
                yield Item(fields["issuer_name"] or each, data, settings, needs=tuple(needs))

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
        with self._live.changing():
            wanted, issuers = self._authority.translate(item).data, self._live.all(ISSUER)
            if not {wanted["of"], *wanted[_CHAIN]} <= issuers.keys():
                return (
                    f"an issuer of this chain is missing on the server; restore {self._engine}{ISSUER} first"
                )
            body = {name: value for name, value in _settings(issuers[wanted["of"]]).items() if value}
            path = self._engine + ISSUER + wanted["of"]
            refusal = self._session.post(path, body | {_CHAIN: wanted[_CHAIN]}, secrets=())
            stored = (self._session.read(path) or {}).get(_CHAIN) == wanted[_CHAIN]
            return refusal or ("" if stored else "the server stored a different chain")
