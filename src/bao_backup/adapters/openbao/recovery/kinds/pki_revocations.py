"""The revoked certificates of a PKI engine, and its CRLs. No API takes the time of a revocation."""

from __future__ import annotations

import ssl
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import chain

import msgspec
from cryptography import x509
from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Part, StoredEngine, unknown_form
from bao_backup.adapters.openbao.recovery.kinds.pki_issuers import (
    ISSUER,
    KEY,
    KEY_STAGE,
    Authority,
)
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.plan import Found, Presence, Right

_INCOMPLETE = (
    "the CRL is incomplete until the restore ends, and a second run finishes it; "
    "its numbers start again, and restored revocations get today's date"
)


class _Revocation(msgspec.Struct):
    certificate_bytes: bytes
    issuer_id: str = ""


def _revocations(authority: Authority, backup: StoredEngine) -> Iterator[Item]:
    """The revoked certificates, each with the id of the issuer whose CRL lists it."""
    issuers, now = authority.select(backup, ISSUER), datetime.now(UTC)
    by_bytes = {ssl.PEM_cert_to_DER_cert(fields["certificate"]): each for each, fields in issuers.items()}
    # A revoked issuer is on its parent's CRL, with or without a record.
    own = [(each, _Revocation(der)) for der, each in by_bytes.items() if issuers[each]["revoked"]]
    stored = ((name, _decode(text)) for name, text in backup.records("revoked/"))
    known = {entry.certificate_bytes for _, entry in own}
    others = ((name, entry) for name, entry in stored if not entry or entry.certificate_bytes not in known)
    for record, entry in chain(own, others):
        if entry is None:
            yield unknown_form(record)
            continue
        try:
            certificate = x509.load_der_x509_certificate(entry.certificate_bytes)
            # Servers correct a stale id only when they build a CRL.
            parents = (
                each
                for der, each in by_bytes.items()
                if der != entry.certificate_bytes
                and x509.load_der_x509_certificate(der).subject == certificate.issuer
            )
            issuer = entry.issuer_id if entry.issuer_id in issuers else next(parents, "")
        except ValueError:
            yield unknown_form(record)
            continue
        serial = certificate.serial_number
        name = abs(serial).to_bytes((serial.bit_length() + 7) // 8).hex(":")
        item = Item(name, {"certificate": ssl.DER_cert_to_PEM_cert(entry.certificate_bytes)}, {"by": issuer})
        if record not in issuers and entry.certificate_bytes in by_bytes:
            why = f"it is an issuer, and revoked only as a certificate: write to {ISSUER}NAME/revoke"
            yield replace(item, absent=why, left_out=True)
        elif certificate.not_valid_after_utc <= now:
            yield replace(item, absent="it is revoked, and has expired")
        elif issuer:
            yield item
        elif record not in issuers:
            yield replace(item, absent="it is revoked, and the backup lacks its issuer")


def _decode(text: bytes) -> _Revocation | None:
    try:
        return msgspec.json.decode(text, type=_Revocation)
    except msgspec.DecodeError:
        return None


class Revocations(Part):
    """Revoked certificates. A write only adds to what is refused."""

    stage: int = Stage.BASIS + 5

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, "cert/")
        self._authority = authority

    def names(self) -> Iterator[str]:
        """None: what was revoked after the backup stays so, and needs no line in a plan."""
        return iter(())

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """By serial number."""
        wanted = name and name.lower().replace("-", ":")
        return (item for item in _revocations(self._authority, backup) if wanted in (None, item.name))

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Those that may be on the CRL of a restored issuer, or of one that a restored key lets sign."""
        issuers = _sharing_keys(self._authority, backup, prefix, name)
        items = self.load(backup, None) if issuers else ()
        return (item for item in items if item.unreadable or item.settings["by"] in issuers)

    def look(self, item: Item) -> Found:
        """Whether the server has it as revoked."""
        issuer = self._authority.live.all(ISSUER).get(self._as_issuer(item))
        if (issuer or self._session.read(self.path(item.name)) or {}).get("revocation_time"):
            return Found(Presence.SAME)
        return Found(Presence.MISSING, note="it is revoked again", guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """One right for all but issuers."""
        return [Right(self._revoking(item), "update")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """The server checks that one of its issuers has signed it. A second revocation changes nothing."""
        return self._session.post(self._revoking(item), item.data, secrets=())

    def _as_issuer(self, item: Item) -> str:
        return self._authority.live.find(ISSUER, item.data["certificate"].strip())

    def _revoking(self, item: Item) -> str:
        issuer = self._as_issuer(item)
        return f"{self._engine}{ISSUER}{issuer}/revoke" if issuer else f"{self._engine}revoke"


def _sharing_keys(authority: Authority, backup: StoredEngine, prefix: str, name: str | None) -> set[str]:
    """The ids of the selected issuers, and of all that have one of their keys, or a selected key."""
    chosen = authority.select(backup, prefix, name) if prefix in (ISSUER, KEY) else {}
    keys = {fields["key_id"] for fields in chosen.values()} - {""}
    issuers = authority.select(backup, ISSUER) if chosen else {}
    return {each for each, fields in issuers.items() if each in chosen or fields["key_id"] in keys}


class Crls(Part):
    """The signed lists. Servers do not rebuild them after the import of a key, nor with `auto_rebuild`."""

    stage: int = KEY_STAGE + 5

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, "crl")
        self._authority = authority

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - it has no names
        """For all issuers."""
        return self.load_beside(backup, ISSUER, None)

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """One item: the certificate of each issuer that signs a CRL -> the serial numbers on it."""
        issuers = self._authority.select(backup, ISSUER)
        lists: dict[str, list[str]] = {
            each: []
            for each in _sharing_keys(self._authority, backup, prefix, name)
            if issuers[each]["key_id"] and "crl-signing" in issuers[each]["usage"]
        }
        for item in _revocations(self._authority, backup) if lists else ():
            if not item.absent and item.settings["by"] in lists:
                lists[item.settings["by"]].append(item.name)
        if lists:
            yield Item("", {issuers[each]["certificate"]: lists[each] for each in lists}, note=_INCOMPLETE)

    def look(self, item: Item) -> Found:
        """Missing until each issuer's CRL has its serial numbers."""
        if (self._session.read(f"{self._engine}config/crl") or {}).get("disable"):
            return Found(Presence.SAME, note="the server's config/crl disables it")
        if all(self._is_complete(*pair) for pair in item.data.items()):
            return Found(Presence.SAME)
        return Found(Presence.MISSING, guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """A read rebuilds them."""
        return [Right(self.path("/rotate"), "read")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """Rebuild all."""
        self._session.read(self.path("/rotate"))
        return ""

    def _is_complete(self, certificate: str, serials: list[str]) -> bool:
        live = self._authority.live
        if not (issuer := live.find(ISSUER, certificate)) or not live.all(ISSUER)[issuer]["key_id"]:
            return False
        # It needs no right. Until an issuer has its first CRL, servers answer 500.
        path = f"{self._engine}{ISSUER}{issuer}/crl"
        reply = self._session.call(f"read {path} at {self._session.address}", "GET", path)
        text = data.get("crl") if isinstance(data := reply.decode().get("data"), dict) else None
        try:
            listed = {each.serial_number for each in x509.load_pem_x509_crl(str(text).encode())}
        except ValueError:  # it has none yet
            return False
        return all(int(each.replace(":", ""), 16) in listed for each in serials)
