"""The roles of an auth method in a running server (https://openbao.org/api-docs/auth/).

What an auth method has beside its roles: revocation lists, and the CEL roles of OpenBao's JWT method.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Any

from bao_backup.adapters.openbao.secrets.destinations import Engine
from bao_backup.adapters.openbao.secrets.folder import ServerFolder
from bao_backup.adapters.openbao.secrets.kind import AcceptedFields
from bao_backup.adapters.openbao.secrets.session import NO_SERVER, Session
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.location import Place
from bao_backup.core.secrets.plan import REPLACED, Found, Presence, Right
from bao_backup.core.secrets.roles import (
    APPROLE,
    AUTH,
    CEL_ROLES,
    CERT,
    CRLS,
    DEFAULTS,
    ROLE_FOLDERS,
    ROLE_ID,
    differing_fields,
    kind_of,
    request_for,
    write_warning,
)
from bao_backup.core.text import count_in_words

_REASONS = (Reason("role_id already in use", "another role already has this role id"),)

_NOT_FETCHED = "the server cannot fetch the list from its URL; try again when that URL responds"
_FETCH_REASONS = (Reason('Get "', _NOT_FETCHED), Reason("fetching CRL from", _NOT_FETCHED))


class RoleFolder(ServerFolder):
    """The roles of the auth method at `engine`, which is of this `kind`. They have no check-and-set."""

    verifies_writes = True

    def __init__(self, session: Session, engine: str, kind: str, folder: str = "") -> None:
        super().__init__(session, engine, folder or ROLE_FOLDERS[kind])
        self._kind = kind
        self._accepted = AcceptedFields(session, engine, self._folder)

    def names(self) -> Iterator[str]:
        """The names of all roles."""
        return iter(self._session.list(self.path(""), optional=self._folder == CEL_ROLES))

    def read(self, name: str) -> dict[str, Any] | None:
        """The fields of a role, with the role id of an AppRole. None if there is no such role."""
        fields = self._session.read(self.path(name), optional=self._folder == CEL_ROLES)
        if fields is None or self._kind != APPROLE:
            return fields
        identifier = self._session.read(f"{self.path(name)}/role-id")
        return None if identifier is None else fields | {ROLE_ID: identifier.get(ROLE_ID)}

    def look(self, item: Item) -> Found:
        """Compare each field."""
        fields = self.read(item.name)
        state, warning = {"fields": fields}, write_warning(item.data, fields)
        if fields is None:
            return Found(Presence.MISSING, state, self._why_unsupported(item), warning)
        if changed := differing_fields(item.data, fields):
            notes = (f"different {', '.join(changed)} on the server", self._why_unsupported(item))
            return Found(Presence.DIFFERENT, state, "; ".join(filter(None, notes)), warning, loss=REPLACED)
        return Found(Presence.SAME, state)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """Servers ask for `update` also for a new certificate or CEL role."""
        creates = found.presence is Presence.MISSING and self._kind != CERT and self._folder != CEL_ROLES
        return [Right(self.path(item.name), "create" if creates else "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send the role with its role id in one request, and read it back."""
        if unsupported := self._why_unsupported(item):
            return unsupported
        body = request_for(item.data, found.state["fields"])
        private = (item.data[ROLE_ID],) if ROLE_ID in item.data else ()
        if refusal := self._session.post(self.path(item.name), body, secrets=private, reasons=_REASONS):
            return refusal
        changed = differing_fields(item.data, self.read(item.name) or {})
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def _why_unsupported(self, item: Item) -> str:
        """A field that the server would ignore may be a restriction, such as `token_strictly_bind_ip`."""
        return self._accepted.describe(self._accepted.unknown(item.data, DEFAULTS))


def find_method(session: Session, place: Place, kind: str) -> Engine:
    """The auth method at this place, with its whole path. Raises SecretNotWrittenError for another kind."""
    doing = f"find the auth method of {place.path} at {session.address}"
    path = place.path.removeprefix(place.namespace)
    reply = session.call(doing, "GET", f"{place.namespace}sys/internal/ui/mounts/{path}")
    if reply.status == 403 and "preflight" in reply.errors():
        why = "there is no auth method at that path, or the token has no permission on it"
        raise SecretNotWrittenError(doing, why, hint=place.hint)
    if reply.status != 200:
        raise session.refused(doing, reply, f"a permission on {place.path}")
    found = reply.decode().get("data")
    if not isinstance(found, dict):
        raise SecretNotWrittenError(doing, NO_SERVER)
    engine, method = f"{place.namespace}{AUTH}{found.get('path')}", str(found.get("type"))
    if kind_of(method) != kind:
        raise SecretNotWrittenError(doing, f"{engine} is of type {method}", hint=place.hint)
    roles = RoleFolder(session, engine, kind)
    if place.folder != roles.path("") and (place.folder != engine or f"{place.path}/" == roles.path("")):
        raise SecretNotWrittenError(
            doing, "this method does not keep its roles at that path", hint=f"use {roles.path('')}"
        )
    return Engine(engine, method, config=found.get("config") or {})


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
