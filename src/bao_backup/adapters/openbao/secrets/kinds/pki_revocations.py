"""The revoked certificates of a PKI engine, and its CRLs. No API can restore the time of a revocation."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import EnginePart, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    ISSUER,
    KEY,
    KEY_STAGE,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.fields import unknown_format_item
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Comparison, PathCapability, Presence

_CERT = "cert/"
#: Servers do not revoke a certificate that expires within this time.
_EXPIRY_MARGIN = timedelta(seconds=2)
_CRL_NOTE = (
    "the CRL is incomplete until the restore finishes, and a rerun completes it; CRL numbers start over, and "
    "restored revocations get today's date"
)
_CRL_ERRORS = (
    KnownError(
        ("revocation list size", "exceeds configured maximum"),
        "the revocations are stored, but missing from the CRL: their number exceeds max_crl_entries in "
        "config/crl; raise that limit or set it to -1, then rerun the command",
    ),
    KnownError(
        "value being too large",
        "the revocations are stored, but missing from the CRL: it would exceed max_entry_size of the "
        "server's storage; raise that limit, then rerun the command",
    ),
    KnownError(
        "different internal CRL IDs",
        "the server has two CRLs for issuers with the same key and subject; delete one issuer, then restore "
        "it",
    ),
    KnownError("error building CRLs", "the server cannot sign a CRL; its log names the issuer"),
)


class _Record(msgspec.Struct):
    certificate_bytes: bytes
    issuer_id: str = ""


class RevocationInfo(NamedTuple):
    """Which issuers in the backup a revocation belongs to, and until when it matters."""

    #: The ids of the equivalent issuers that verify the certificate.
    signers: list[str]
    #: Whether their CRL must list it.
    on_crl: bool
    expires: datetime


def format_serial(certificate: x509.Certificate) -> str:
    """Format a certificate's serial number as the API does."""
    serial = abs(certificate.serial_number)
    return serial.to_bytes((serial.bit_length() + 7) // 8).hex(":")


class Revocations(EnginePart):
    """Revoked certificates. A write only ever adds a revocation."""

    stage: int = REVOCATION_STAGE
    verifies_writes = True
    known_errors = (
        KnownError(
            "unable to verify signature",
            "the issuer that signed it is missing on the server; restore the issuer first",
        ),
        KnownError(
            "same serial but unequal value", "the server has a different certificate with this serial number"
        ),
        KnownError(
            "to its own CRL", f"this certificate is one of the server's issuers; write to {ISSUER}NAME/revoke"
        ),
    )

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, _CERT)
        self._authority = authority
        self._summary: dict[str, RevocationInfo] | None = None

    def names(self) -> Iterator[str]:
        """Return no names: the server's own revocations stay, and need no row in the plan."""
        return iter(())

    def summary(self, backup: StoredEngine) -> Mapping[str, RevocationInfo]:
        """Return the revocations of unexpired certificates whose issuer is in the backup, by serial."""
        if self._summary is None:
            now = datetime.now(UTC)
            summary = {}
            for _, certificate, recorded_issuer in self._read_revocations(backup):
                if certificate is None:
                    continue
                revocation = self._revocation_info(backup, certificate, recorded_issuer)
                if revocation.signers and revocation.expires > now:
                    summary[format_serial(certificate)] = revocation
            self._summary = summary
        return self._summary

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the revocation with the serial number `name`, or all revocations if `name` is None.

        An unreadable record may belong to any issuer, so its item holds back the import of all private keys.
        """
        wanted = None if name is None else name.lower().replace("-", ":")
        for record, certificate, _ in self._read_revocations(backup):
            if certificate is None:
                if wanted in (None, record.replace("-", ":")):
                    yield replace(unknown_format_item(record), guards=KEY)
            elif wanted in (None, format_serial(certificate)) and (
                item := self._build_item(backup, certificate)
            ):
                yield item

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Load the revocations that may be on the CRL of a selected issuer, or of a selected key's issuer."""
        issuers = _affected_issuers(self._authority, backup, prefix, name)
        items = self.load(backup, None) if issuers else ()
        return (item for item in items if item.unreadable or issuers.intersection(item.settings["signers"]))

    def compare(self, item: Item) -> Comparison:
        """Check whether the certificate is revoked on the server, or has expired since the plan."""
        issuer = self._authority.live.by_id(ISSUER).get(self._server_issuer_id(item))
        if (issuer or {}).get("revoked") or self._is_revoked_or_expired(item.data["certificate"]):
            return Comparison(Presence.SAME)
        return Comparison(Presence.MISSING, note="restores the revocation", guarded=True)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the path that revokes the certificate.

        That is `issuer/ID/revoke` for a revoked issuer that the server has, and the engine's `revoke`
        otherwise.
        """
        return [PathCapability(self._issuer_revoke_path(item) or f"{self._engine}revoke", "update")]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Revoke the certificate. Revoking it twice is harmless."""
        if self._server_issuer_id(item) and self.compare(item).presence is Presence.SAME:
            return ""  # restoring that issuer has already revoked it
        if path := self._issuer_revoke_path(item):
            with self._authority.live.modifying():
                rejection = self._session.post(path, {}, secrets=())
            return rejection or ("the server did not store it" if self.compare(item) == comparison else "")
        return self.revoke(item.data["certificate"])

    def revoke(self, certificate: str) -> str:
        """Revoke a PEM certificate, and verify the revocation. Return why it failed, or ""."""
        body = {"certificate": certificate}
        rejection = self._session.post(
            f"{self._engine}revoke", body, secrets=(), known_errors=self.known_errors
        )
        return rejection or (
            "" if self._is_revoked_or_expired(certificate) else "the server did not store the revocation"
        )

    def _is_revoked_or_expired(self, pem: str) -> bool:
        certificate = x509.load_pem_x509_certificate(pem.encode())
        if certificate.not_valid_after_utc <= datetime.now(UTC) + _EXPIRY_MARGIN:
            return True
        fields = self._session.read(self.path(format_serial(certificate))) or {}
        return bool(fields.get("revocation_time")) and str(fields.get("certificate")).split() == pem.split()

    def _read_revocations(self, backup: StoredEngine) -> Iterator[tuple[str, x509.Certificate | None, str]]:
        """Yield (record name, certificate or None if unreadable, issuer ID) for each revocation."""
        issuers = self._authority.select(backup, ISSUER)
        signers = self._authority.signers(backup)
        # A revoked issuer is on its parent's CRL, with or without a record.
        revoked = {issuer for issuer, fields in issuers.items() if fields["revoked"]}
        for issuer in sorted(revoked):
            yield issuer, signers.certificates[issuer], ""
        for name, text in backup.records("revoked/"):
            try:
                record = msgspec.json.decode(text, type=_Record)
                certificate = x509.load_der_x509_certificate(record.certificate_bytes)
            except msgspec.DecodeError, ValueError:
                yield name, None, ""
                continue
            if signers.find_id(certificate) not in revoked:
                yield name, certificate, record.issuer_id

    def _revocation_info(
        self, backup: StoredEngine, certificate: x509.Certificate, recorded_issuer: str
    ) -> RevocationInfo:
        """Work out which issuers a revoked certificate belongs to, and whether their CRL must list it.

        `recorded_issuer` is the issuer ID that the server stored with the revocation. It is trusted if the
        backup has that issuer. Otherwise, the issuers are found by checking the certificate's signature.
        """
        issuers = self._authority.select(backup, ISSUER)
        signers = self._authority.signers(backup)
        signer_ids = (
            signers.equivalents(recorded_issuer)
            if recorded_issuer in issuers
            else signers.issuers_of(certificate)
        )
        filed_under = [recorded_issuer] if recorded_issuer in issuers else signer_ids
        on_crl = bool(filed_under) and all(
            "crl-signing" in issuers[issuer]["usage"] for issuer in filed_under
        )
        if issuer_fields := issuers.get(signers.find_id(certificate)):
            # The certificate is itself an issuer. Servers put it on a CRL only if the issuer's `revoked` flag
            # is set and they have its key.
            on_crl = on_crl and issuer_fields["revoked"] and bool(issuer_fields["key_id"])
        return RevocationInfo(signer_ids, on_crl, certificate.not_valid_after_utc)

    def _build_item(self, backup: StoredEngine, certificate: x509.Certificate) -> Item | None:
        """Return the item for a revocation, or None for a revoked issuer that is on no CRL of this engine."""
        authority = self._authority
        serial = format_serial(certificate)
        revocation = self.summary(backup).get(serial)
        issuer_fields = authority.select(backup, ISSUER).get(
            authority.signers(backup).find_id(certificate), {}
        )
        data = {"certificate": certificate.public_bytes(Encoding.PEM).decode()}
        settings = {
            "signers": revocation.signers if revocation else [],
            "issuer": issuer_fields.get("revoked", False),
        }
        item = Item(serial, data, settings, blocks=False, plan_warning=authority.lost_revocations_warning)
        if issuer_fields.get("revoked") and not revocation:
            return None
        if certificate.not_valid_after_utc <= datetime.now(UTC):
            return replace(item, absent_reason="the revoked certificate has expired")
        if (
            not issuer_fields.get("revoked")
            and self._server_issuer_id(item)
            and self.compare(item).presence is Presence.MISSING
        ):
            why = f"this issuer is revoked only as a certificate: write to {ISSUER}NAME/revoke"
            return replace(item, absent_reason=why, left_out=True)
        return self._require_issuer(backup, item, certificate, revocation)

    def _require_issuer(
        self,
        backup: StoredEngine,
        item: Item,
        certificate: x509.Certificate,
        revocation: RevocationInfo | None,
    ) -> Item:
        """Return a revocation's item, made to depend on the signing issuer if the server lacks that issuer.

        A server accepts a revocation only if it has the issuer. If the backup does not have the issuer either
        (`revocation` is None), the item is marked as not restorable.
        """
        authority = self._authority
        live_signers = authority.live.signers()
        if revocation:
            has_live_signer = any(
                live_signers.find_id(authority.signers(backup).certificates[signer])
                for signer in revocation.signers
            )
            if has_live_signer:
                return item
            return replace(item, needs=(authority.path(backup, ISSUER, revocation.signers[0]),))
        if live_signers.issuers_of(certificate):
            return item
        why = (
            "the certificate is revoked, but its issuer was deleted, and a server needs the issuer to accept "
            "the revocation; restore the issuer from an older backup, then rerun the command"
        )
        return replace(item, absent_reason=why)

    def _server_issuer_id(self, item: Item) -> str:
        """Return the ID of the server's issuer that has the item's certificate, or ""."""
        return self._authority.live.find_id(ISSUER, item.data["certificate"].strip())

    def _issuer_revoke_path(self, item: Item) -> str:
        """Return the path `issuer/ID/revoke` if the revoked certificate is itself an issuer, or else "".

        It must be a revoked issuer in the backup, and must exist as an issuer on the server.
        """
        issuer = self._server_issuer_id(item) if item.settings["issuer"] else ""
        return f"{self._engine}{ISSUER}{issuer}/revoke" if issuer else ""


def _affected_issuers(authority: Authority, backup: StoredEngine, prefix: str, name: str | None) -> set[str]:
    """Return the IDs of the backup's issuers whose CRLs are affected by restoring an issuer or a key.

    `prefix` and `name` select what is restored. For keys, the result is the issuers that use them. For
    issuers, it is those issuers and all that share a key with them. For any other `prefix`, it is empty.
    """
    selected = authority.select(backup, prefix, name) if prefix in (ISSUER, KEY) else {}
    if not selected:
        return set()
    key_ids = {*selected} if prefix == KEY else {fields["key_id"] for fields in selected.values()}
    key_ids.discard("")
    return {
        issuer_id
        for issuer_id, fields in authority.select(backup, ISSUER).items()
        if issuer_id in selected or fields["key_id"] in key_ids
    }


class Crls(EnginePart):
    """Rebuilds the CRLs. Servers do not do so after a key import, nor while `auto_rebuild` is on."""

    stage: int = KEY_STAGE + 5
    blocks = False
    verifies_writes = True
    known_errors = _CRL_ERRORS

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, "crl")
        self._authority = authority
        self._revocations = revocations
        self._rebuilt = False

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - a single path
        """Load the item for the CRLs of all issuers."""
        return self.load_related(backup, ISSUER, None)

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Yield one item that rebuilds the CRLs affected by the selected issuers, keys or revocations.

        The item's data says what each CRL must list: {issuer certificate: {serial number: expiry time}}.
        Nothing is yielded if none of the affected issuers can sign a CRL.
        """
        if prefix not in (ISSUER, KEY, _CERT):
            return
        issuers = self._authority.select(backup, ISSUER)
        revocations = self._revocations.summary(backup)
        selected = _affected_issuers(self._authority, backup, prefix, name)
        if prefix == _CERT:
            wanted = None if name is None else name.lower().replace("-", ":")
            revocations = {serial: info for serial, info in revocations.items() if wanted in (None, serial)}
            selected = {issuer for info in revocations.values() for issuer in info.signers}
        crls = {}
        for issuer in sorted(selected):
            fields = issuers[issuer]
            if fields["key_id"] and "crl-signing" in fields["usage"]:
                crls[fields["certificate"]] = {
                    serial: int(info.expires.timestamp())
                    for serial, info in revocations.items()
                    if info.on_crl and issuer in info.signers
                }
        if crls:
            yield Item("", crls, detail=_CRL_NOTE, plan_warning=self._authority.lost_revocations_warning)

    def compare(self, item: Item) -> Comparison:
        """Check the CRLs. They count as missing until each one lists all of its serial numbers."""
        if (self._session.read(f"{self._engine}config/crl") or {}).get("disable"):
            return Comparison(Presence.SAME, note="disabled by the server's config/crl")
        for certificate, serials in item.data.items():
            if problem := self._check_crl(certificate, serials):
                return Comparison(Presence.MISSING, note=problem if self._rebuilt else "", guarded=True)
        return Comparison(Presence.SAME)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `read` on `crl/rotate`, since a GET request rebuilds the CRLs."""
        return [PathCapability(self.path("/rotate"), "read")]

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Rebuild all CRLs, and read them back."""
        path = self.path("/rotate")
        doing = f"read {path} at {self._session.address}"
        if rejection := self._session.check_write_response(
            doing, path, self._session.call(doing, "GET", path), self.known_errors
        ):
            return rejection
        self._rebuilt = True
        rebuilt = self.compare(item)
        return rebuilt.note if rebuilt.presence is Presence.MISSING else ""

    def _check_crl(self, certificate: str, serials: Mapping[str, int]) -> str:
        """Return a message about what is missing from an issuer's CRL on the server, or "".

        `certificate` identifies the issuer. `serials` maps each serial number that the CRL must list to the
        Unix time at which that certificate expires. Expired certificates need not be listed.
        """
        live = self._authority.live
        issuer = live.find_id(ISSUER, certificate)
        fields = live.by_id(ISSUER).get(issuer, {})
        if not fields.get("key_id"):
            # After the rebuild, the item of that issuer or key has already reported why it is missing.
            return "" if self._rebuilt else "its issuer or key is missing"
        if "crl-signing" not in fields["usage"]:
            return ""
        # This path needs no capability. Until an issuer has its first CRL, servers respond with 500.
        path = f"{self._engine}{ISSUER}{issuer}/crl"
        response = self._session.call(f"read {path} at {self._session.address}", "GET", path)
        data = response.decode().get("data")
        text = data.get("crl") if isinstance(data, dict) else None
        try:
            listed = {entry.serial_number for entry in x509.load_pem_x509_crl(str(text).encode())}
        except ValueError:
            return f"{path} has no CRL"
        horizon = (datetime.now(UTC) + _EXPIRY_MARGIN).timestamp()
        missing = [
            serial
            for serial, expires in serials.items()
            if expires > horizon and int(serial.replace(":", ""), 16) not in listed
        ]
        if not missing:
            return ""
        return (
            f"{path} is missing {format_count(len(missing), 'revocation')}, such as {missing[0]}; unless "
            "they were refused, allow crl-signing for every issuer with this key and subject, then rerun the "
            "command"
        )
