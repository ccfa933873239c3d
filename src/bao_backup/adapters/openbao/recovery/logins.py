"""What an auth method has beside its roles: revocation lists, and the CEL roles of OpenBao's JWT method."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Any

from bao_backup.adapters.openbao.recovery.folder import ServerFolder
from bao_backup.adapters.openbao.recovery.reasons import Reason
from bao_backup.adapters.openbao.recovery.roles import RoleFolder
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.plan import Found, Presence, Right
from bao_backup.core.recovery.roles import CEL_ROLES, CERT, CRLS, ROLE_FOLDERS
from bao_backup.core.text import count_in_words

_NOT_FETCHED = "the server cannot fetch the list from its URL; try again when that URL responds"
_FETCH_REASONS = (Reason('Get "', _NOT_FETCHED), Reason("fetching CRL from", _NOT_FETCHED))


class CrlFolder(ServerFolder):
    """The revocation lists of certificate logins. A write only adds to what the server refuses."""

    def names(self) -> Iterator[str]:
        """The names of all lists."""
        return iter(self._session.list(self.path("")))

    def read(self, name: str) -> dict[str, Any] | None:
        """The serial numbers of a list, and the URL that the server fetches. None if it is missing."""
        # A server answers 400 for a list that it lacks.
        fields = self._session.read(self.path(name)) if name in self.names() else None
        if fields is None:
            return None
        return {
            "serials": sorted(fields.get("serials") or ()),
            "url": (fields.get("cdp") or {}).get("url", ""),
        }

    def look(self, item: Item) -> Found:
        """A list is missing as far as the server lacks its serial numbers."""
        fields = self.read(item.name)
        if fields is None:
            return Found(Presence.MISSING, {"serials": [], "url": item.data["url"]})
        if fields["url"]:
            return Found(Presence.SAME, note="the server fetches this list itself")
        if lacking := len({*item.data["serials"]} - {*fields["serials"]}):
            note = (
                "the server keeps its own list, which is missing "
                f"{count_in_words(lacking, 'revoked certificate')}"
            )
            return Found(Presence.MISSING, fields, note)
        return Found(Presence.SAME)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """Servers ask for `update` also for a new list."""
        return [Right(self.path(item.name), "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send the URL, or the serial numbers."""
        if url := found.state["url"]:
            return self._session.post(self.path(item.name), {"url": url}, reasons=_FETCH_REASONS)
        serials = {*item.data["serials"], *found.state["serials"]}
        try:
            crl = _list_of(serials)
        except ValueError:
            return "the list has a serial number that the server does not accept in a new revocation list"
        return self._session.post(self.path(item.name), {"crl": crl})


def _list_of(serials: Iterable[str]) -> str:
    """A CRL in PEM. Servers keep only its serial numbers and check no signature, so any key may sign it."""
    from cryptography import x509  # noqa: PLC0415 - only certificate logins need it
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ec  # noqa: PLC0415

    now = datetime.now(UTC)
    revoked = [
        x509.RevokedCertificateBuilder().serial_number(int(each)).revocation_date(now).build()
        for each in serials
    ]
    issuer = x509.Name.from_rfc4514_string("CN=bao-backup")
    builder = x509.CertificateRevocationListBuilder(issuer, now, now, revoked_certificates=revoked)
    signed = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


def folders_of(session: Session, engine: str, kind: str) -> dict[str, RoleFolder | CrlFolder]:
    """All that is restorable of an auth method, by the folders of the API."""
    found: dict[str, RoleFolder | CrlFolder] = {ROLE_FOLDERS[kind]: RoleFolder(session, engine, kind)}
    if kind == CERT:
        found[CRLS] = CrlFolder(session, engine, CRLS)
    elif kind == "jwt":
        found[CEL_ROLES] = RoleFolder(session, engine, kind, CEL_ROLES)
    return found
