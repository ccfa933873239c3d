"""The revoked certificates of a PKI engine, and its CRLs. No API takes the time of a revocation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Part, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    ISSUER,
    KEY,
    KEY_STAGE,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.secrets.fields import unknown_form
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Found, Presence, Right
from bao_backup.core.text import count_in_words

_CERT = "cert/"
#: Servers do not revoke a certificate that expires within this time.
_EXPIRY_MARGIN = timedelta(seconds=2)
_INCOMPLETE = (
    "the CRL is incomplete until the restore finishes, and a rerun completes it; CRL numbers start over, and "
    "restored revocations get today's date"
)
_CRL_REASONS = (
    Reason(
        ("revocation list size", "exceeds configured maximum"),
        "the revocations are stored, but missing from the CRL: their number exceeds max_crl_entries in "
        "config/crl; raise that limit or set it to -1, then rerun the command",
    ),
    Reason(
        "value being too large",
        "the revocations are stored, but missing from the CRL: it would exceed max_entry_size of the "
        "server's storage; raise that limit, then rerun the command",
    ),
    Reason(
        "different internal CRL IDs",
        "the server has two CRLs for issuers with the same key and subject; delete one issuer, then restore "
        "it",
    ),
    Reason("error building CRLs", "the server cannot sign a CRL; its log names the issuer"),
)


class _Record(msgspec.Struct):
    certificate_bytes: bytes
    issuer_id: str = ""


class Listing(NamedTuple):
    """Where the backup has a revocation."""

    #: The ids of the equivalent issuers that verify the certificate.
    signers: list[str]
    #: Whether their CRL must list it.
    on_crl: bool
    expires: datetime


def serial_of(certificate: x509.Certificate) -> str:
    """Its serial number, as the API spells it."""
    serial = abs(certificate.serial_number)
    return serial.to_bytes((serial.bit_length() + 7) // 8).hex(":")


class Revocations(Part):
    """Revoked certificates. A write only adds to what is refused."""

    stage: int = REVOCATION_STAGE
    verifies_writes = True
    reasons = (
        Reason(
            "unable to verify signature",
            "the issuer that signed it is missing on the server; restore the issuer first",
        ),
        Reason(
            "same serial but unequal value", "the server has a different certificate with this serial number"
        ),
        Reason(
            "to its own CRL", f"this certificate is one of the server's issuers; write to {ISSUER}NAME/revoke"
        ),
    )

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, _CERT)
        self._authority = authority
        self._summary: dict[str, Listing] | None = None

    def names(self) -> Iterator[str]:
        """None: what the server has revoked stays so, and needs no line in a plan."""
        return iter(())

    def summary(self, backup: StoredEngine) -> Mapping[str, Listing]:
        """By serial number, the revocations of unexpired certificates whose issuer the backup has."""
        if self._summary is None:
            now = datetime.now(UTC)
            self._summary = {
                serial_of(certificate): listing
                for _, certificate, recorded in self._stored(backup)
                if certificate
                and (listing := self._listing(backup, certificate, recorded)).signers
                and listing.expires > now
            }
        return self._summary

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """By serial number. An unreadable record may belong to any issuer, so it holds back all keys."""
        wanted = name and name.lower().replace("-", ":")
        for record, certificate, _ in self._stored(backup):
            if certificate is None:
                if wanted in (None, record.replace("-", ":")):
                    yield replace(unknown_form(record), guards=KEY)
            elif wanted in (None, serial_of(certificate)) and (item := self._item(backup, certificate)):
                yield item

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Those that may be on the CRL of a restored issuer, or of one that a restored key lets sign."""
        issuers = _sharing_keys(self._authority, backup, prefix, name)
        items = self.load(backup, None) if issuers else ()
        return (item for item in items if item.unreadable or issuers.intersection(item.settings["signers"]))

    def look(self, item: Item) -> Found:
        """Whether the server has it as revoked. One that has expired since the plan needs nothing."""
        issuer = self._authority.live.all(ISSUER).get(self._as_issuer(item))
        if (issuer or {}).get("revoked") or self._is_settled(item.data["certificate"]):
            return Found(Presence.SAME)
        return Found(Presence.MISSING, note="restores the revocation", guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """One right for all but issuers."""
        return [Right(self._issuer_path(item) or f"{self._engine}revoke", "update")]

    def write(self, item: Item, found: Found) -> str:
        """A second revocation changes nothing."""
        if self._as_issuer(item) and self.look(item).presence is Presence.SAME:
            return ""  # the restore of that issuer has done it
        if path := self._issuer_path(item):
            with self._authority.live.changing():
                refusal = self._session.post(path, {}, secrets=())
            return refusal or ("the server did not store it" if self.look(item) == found else "")
        return self.revoke(item.data["certificate"])

    def revoke(self, certificate: str) -> str:
        """Revoke a certificate in PEM, and read that back. Returns why it was refused, or ""."""
        body = {"certificate": certificate}
        refusal = self._session.post(f"{self._engine}revoke", body, secrets=(), reasons=self.reasons)
        return refusal or ("" if self._is_settled(certificate) else "the server did not store the revocation")

    def _is_settled(self, pem: str) -> bool:
        certificate = x509.load_pem_x509_certificate(pem.encode())
        if certificate.not_valid_after_utc <= datetime.now(UTC) + _EXPIRY_MARGIN:
            return True
        fields = self._session.read(self.path(serial_of(certificate))) or {}
        return bool(fields.get("revocation_time")) and str(fields.get("certificate")).split() == pem.split()

    def _stored(self, backup: StoredEngine) -> Iterator[tuple[str, x509.Certificate | None, str]]:
        """Each revocation: its record's name, its certificate if that is readable, and its issuer's id."""
        issuers, signers = self._authority.select(backup, ISSUER), self._authority.signers(backup)
        # A revoked issuer is on its parent's CRL, with or without a record.
        revoked = {issuer for issuer, fields in issuers.items() if fields["revoked"]}
        for issuer in sorted(revoked):
            yield issuer, signers.certificates[issuer], ""
        for name, text in backup.records("revoked/"):
            try:
                record = msgspec.json.decode(text, type=_Record)
                certificate = x509.load_der_x509_certificate(record.certificate_bytes)
            except (msgspec.DecodeError, ValueError):
                yield name, None, ""
                continue
            if signers.find(certificate) not in revoked:
                yield name, certificate, record.issuer_id

    def _listing(self, backup: StoredEngine, certificate: x509.Certificate, recorded: str) -> Listing:
        """The server has verified the `recorded` issuer. That id is stale if the issuer was deleted."""
        issuers, signers = self._authority.select(backup, ISSUER), self._authority.signers(backup)
        found = signers.equivalents(recorded) if recorded in issuers else signers.of(certificate)
        filed = [recorded] if recorded in issuers else found
        on_crl = bool(filed) and all("crl-signing" in issuers[issuer]["usage"] for issuer in filed)
        if own := issuers.get(signers.find(certificate)):
            # Servers list an issuer by its own flag, and only if they have its key.
            on_crl = on_crl and own["revoked"] and bool(own["key_id"])
        return Listing(found, on_crl, certificate.not_valid_after_utc)

    def _item(self, backup: StoredEngine, certificate: x509.Certificate) -> Item | None:
        """None for a revoked issuer that is on no CRL of this engine."""
        authority, serial = self._authority, serial_of(certificate)
        listing = self.summary(backup).get(serial)
        own = authority.select(backup, ISSUER).get(authority.signers(backup).find(certificate), {})
        data = {"certificate": certificate.public_bytes(Encoding.PEM).decode()}
        settings = {"signers": listing.signers if listing else [], "issuer": own.get("revoked", False)}
        item = Item(serial, data, settings, blocks=False, plan_warning=authority.valid_again)
        if own.get("revoked") and not listing:
            return None
        if certificate.not_valid_after_utc <= datetime.now(UTC):
            return replace(item, absent="the revoked certificate has expired")
        if not own.get("revoked") and self._as_issuer(item) and self.look(item).presence is Presence.MISSING:
            why = f"this issuer is revoked only as a certificate: write to {ISSUER}NAME/revoke"
            return replace(item, absent=why, left_out=True)
        live = authority.live.signers()
        if listing:
            present = any(live.find(authority.signers(backup).certificates[each]) for each in listing.signers)
            return (
                item
                if present
                else replace(item, needs=(authority.path(backup, ISSUER, listing.signers[0]),))
            )
        if live.of(certificate):
            return item
        why = (
            "the certificate is revoked, but its issuer was deleted, and a server needs the issuer to accept "
            "the revocation; restore the issuer from an older backup, then rerun the command"
        )
        return replace(item, absent=why)

    def _as_issuer(self, item: Item) -> str:
        return self._authority.live.find(ISSUER, item.data["certificate"].strip())

    def _issuer_path(self, item: Item) -> str:
        """The path that revokes it as an issuer, if both the backup and the server have it as one."""
        issuer = self._as_issuer(item) if item.settings["issuer"] else ""
        return issuer and f"{self._engine}{ISSUER}{issuer}/revoke"


def _sharing_keys(authority: Authority, backup: StoredEngine, prefix: str, name: str | None) -> set[str]:
    """The ids of the selected issuers, and of all that have one of their keys, or a selected key."""
    chosen = authority.select(backup, prefix, name) if prefix in (ISSUER, KEY) else {}
    keys = ({*chosen} if prefix == KEY else {fields["key_id"] for fields in chosen.values()}) - {""}
    issuers = authority.select(backup, ISSUER) if chosen else {}
    return {each for each, fields in issuers.items() if each in chosen or fields["key_id"] in keys}


class Crls(Part):
    """The signed lists. Servers do not rebuild them after the import of a key, nor with `auto_rebuild`."""

    stage: int = KEY_STAGE + 5
    blocks = False
    verifies_writes = True
    reasons = _CRL_REASONS

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, "crl")
        self._authority, self._revocations = authority, revocations
        self._rebuilt = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - it has no names
        """For all issuers."""
        return self.load_beside(backup, ISSUER, None)

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """One item: the certificate of each issuer that signs a CRL -> the serial numbers on it."""
        if prefix not in (ISSUER, KEY, _CERT):
            return
        issuers, listings = self._authority.select(backup, ISSUER), self._revocations.summary(backup)
        chosen = _sharing_keys(self._authority, backup, prefix, name)
        if prefix == _CERT:
            wanted = name and name.lower().replace("-", ":")
            listings = {serial: listing for serial, listing in listings.items() if wanted in (None, serial)}
            chosen = {issuer for listing in listings.values() for issuer in listing.signers}
        lists = {
            issuers[issuer]["certificate"]: {
                serial: int(listing.expires.timestamp())
                for serial, listing in listings.items()
                if listing.on_crl and issuer in listing.signers
            }
            for issuer in sorted(chosen)
            if issuers[issuer]["key_id"] and "crl-signing" in issuers[issuer]["usage"]
        }
        if lists:
            yield Item("", lists, note=_INCOMPLETE, plan_warning=self._authority.valid_again)

    def look(self, item: Item) -> Found:
        """Missing until each issuer's CRL has its serial numbers."""
        if (self._session.read(f"{self._engine}config/crl") or {}).get("disable"):
            return Found(Presence.SAME, note="disabled by the server's config/crl")
        gap = next(filter(None, (self._find_gap(*pair) for pair in item.data.items())), "")
        if not gap:
            return Found(Presence.SAME)
        return Found(Presence.MISSING, note=gap if self._rebuilt else "", guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """A read rebuilds them."""
        return [Right(self.path("/rotate"), "read")]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """Rebuild all, and read them back."""
        path = self.path("/rotate")
        doing = f"read {path} at {self._session.address}"
        if refusal := self._session.judge(doing, path, self._session.call(doing, "GET", path), self.reasons):
            return refusal
        self._rebuilt = True
        rebuilt = self.look(item)
        return rebuilt.note if rebuilt.presence is Presence.MISSING else ""

    def _find_gap(self, certificate: str, serials: Mapping[str, int]) -> str:
        """What an issuer's CRL lacks, or "". `serials` has the time at which each certificate expires."""
        live = self._authority.live
        issuer = live.find(ISSUER, certificate)
        fields = live.all(ISSUER).get(issuer, {})
        if not fields.get("key_id"):
            # After the rebuild, the item of that issuer or key has said why it is not there.
            return "" if self._rebuilt else "its issuer or key is missing"
        if "crl-signing" not in fields["usage"]:
            return ""
        # It needs no right. Until an issuer has its first CRL, servers answer 500.
        path = f"{self._engine}{ISSUER}{issuer}/crl"
        reply = self._session.call(f"read {path} at {self._session.address}", "GET", path)
        text = data.get("crl") if isinstance(data := reply.decode().get("data"), dict) else None
        try:
            listed = {each.serial_number for each in x509.load_pem_x509_crl(str(text).encode())}
        except ValueError:
            return f"{path} has no CRL"
        horizon = (datetime.now(UTC) + _EXPIRY_MARGIN).timestamp()
        lacking = [
            serial
            for serial, expires in serials.items()
            if expires > horizon and int(serial.replace(":", ""), 16) not in listed
        ]
        if not lacking:
            return ""
        return (
            f"{path} is missing {count_in_words(len(lacking), 'revocation')}, such as {lacking[0]}; unless "
            "they were refused, allow crl-signing for every issuer with this key and subject, then rerun the "
            "command"
        )
