"""Restores the roles of an auth method to a running server (https://openbao.org/api-docs/auth/).

This includes the revocation lists of the cert method, and the CEL roles of OpenBao's JWT method.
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
    """The roles of the auth method at `engine`. Roles do not support check-and-set."""

    verifies_writes = True

    def __init__(self, session: Session, engine: str, kind: str, folder: str = "") -> None:
        super().__init__(session, engine, folder or ROLE_FOLDERS[kind])
        self._kind = kind
        self._accepted = AcceptedFields(session, engine, self._folder)

    def names(self) -> Iterator[str]:
        """Return the names of all roles."""
        return iter(self._session.list(self.path(""), optional=self._folder == CEL_ROLES))

    def read(self, name: str) -> dict[str, Any] | None:
        """Read a role's fields, including an AppRole's role ID. Return None if there is no such role."""
        fields = self._session.read(self.path(name), optional=self._folder == CEL_ROLES)
        if fields is None or self._kind != APPROLE:
            return fields
        role_id_response = self._session.read(f"{self.path(name)}/role-id")
        return None if role_id_response is None else fields | {ROLE_ID: role_id_response.get(ROLE_ID)}

    def look(self, item: Item) -> Found:
        """Compare the role with the server's, field by field."""
        fields = self.read(item.name)
        state = {"fields": fields}
        warning = write_warning(item.data, fields)
        if fields is None:
            return Found(Presence.MISSING, state, self._why_unsupported(item), warning)
        if changed := differing_fields(item.data, fields):
            notes = (f"different {', '.join(changed)} on the server", self._why_unsupported(item))
            return Found(Presence.DIFFERENT, state, "; ".join(filter(None, notes)), warning, loss=REPLACED)
        return Found(Presence.SAME, state)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """Return `create` or `update` on the role. New certificate and CEL roles need `update`."""
        creates = found.presence is Presence.MISSING and self._kind != CERT and self._folder != CEL_ROLES
        return [Right(self.path(item.name), "create" if creates else "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send the role with its role id in one request, and read it back."""
        if unsupported := self._why_unsupported(item):
            return unsupported
        body = request_for(item.data, found.state["fields"])
        secrets = (item.data[ROLE_ID],) if ROLE_ID in item.data else ()
        if rejection := self._session.post(self.path(item.name), body, secrets=secrets, reasons=_REASONS):
            return rejection
        changed = differing_fields(item.data, self.read(item.name) or {})
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def _why_unsupported(self, item: Item) -> str:
        """Return why the server cannot store all fields of the role, or "".

        A field that the server would ignore may be a restriction, such as `token_strictly_bind_ip`.
        """
        return self._accepted.describe(self._accepted.unknown(item.data, DEFAULTS))


def find_method(session: Session, place: Place, kind: str) -> Engine:
    """Return the auth method at `location`. Raises SecretNotWrittenError if it has another type."""
    doing = f"find the auth method of {place.path} at {session.address}"
    path = place.path.removeprefix(place.namespace)
    response = session.call(doing, "GET", f"{place.namespace}sys/internal/ui/mounts/{path}")
    if response.status == 403 and "preflight" in response.errors():
        why = "there is no auth method at that path, or the token has no permission on it"
        raise SecretNotWrittenError(doing, why, hint=place.hint)
    if response.status != 200:
        raise session.refused(doing, response, f"a permission on {place.path}")
    mount = response.decode().get("data")
    if not isinstance(mount, dict):
        raise SecretNotWrittenError(doing, NO_SERVER)
    engine = f"{place.namespace}{AUTH}{mount.get('path')}"
    actual_type = str(mount.get("type"))
    if kind_of(actual_type) != kind:
        raise SecretNotWrittenError(doing, f"{engine} is of type {actual_type}", hint=place.hint)
    roles = RoleFolder(session, engine, kind)
    in_role_folder = place.folder == roles.path("")
    directly_in_method = place.folder == engine and f"{place.path}/" != roles.path("")
    if not (in_role_folder or directly_in_method):
        raise SecretNotWrittenError(
            doing, "this method does not keep its roles at that path", hint=f"use {roles.path('')}"
        )
    return Engine(engine, actual_type, config=mount.get("config") or {})


class CrlFolder(ServerFolder):
    """The revocation lists of a cert auth method. A write only ever adds revocations."""

    def names(self) -> Iterator[str]:
        """Return the names of all revocation lists."""
        return iter(self._session.list(self.path("")))

    def read(self, name: str) -> dict[str, Any] | None:
        """Read a list's serial numbers and the URL that the server fetches. Return None if it is missing."""
        # A server responds with 400 for a missing list.
        fields = self._session.read(self.path(name)) if name in self.names() else None
        if fields is None:
            return None
        return {
            "serials": sorted(fields.get("serials") or ()),
            "url": (fields.get("cdp") or {}).get("url", ""),
        }

    def look(self, item: Item) -> Found:
        """Compare the serial numbers. The list counts as missing if any of them is not on the server."""
        fields = self.read(item.name)
        if fields is None:
            return Found(Presence.MISSING, {"serials": [], "url": item.data["url"]})
        if fields["url"]:
            return Found(Presence.SAME, note="the server fetches this list itself")
        if missing_count := len({*item.data["serials"]} - {*fields["serials"]}):
            note = (
                "the server keeps its own list, which is missing "
                f"{count_in_words(missing_count, 'revoked certificate')}"
            )
            return Found(Presence.MISSING, fields, note)
        return Found(Presence.SAME)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - required by the port
        """Return `update` on the list, which servers require even for a new one."""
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
    """Build a PEM-encoded CRL with these serial numbers.

    Servers keep only the serial numbers and do not check the signature, so a throwaway key signs it.
    """
    from cryptography import x509  # noqa: PLC0415 - only certificate logins need it
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ec  # noqa: PLC0415

    now = datetime.now(UTC)
    revoked = [
        x509.RevokedCertificateBuilder().serial_number(int(serial)).revocation_date(now).build()
        for serial in serials
    ]
    issuer = x509.Name.from_rfc4514_string("CN=bao-backup")
    builder = x509.CertificateRevocationListBuilder(issuer, now, now, revoked_certificates=revoked)
    signed = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


def folders_of(session: Session, engine: str, kind: str) -> dict[str, RoleFolder | CrlFolder]:
    """Return a destination for each restorable API folder of an auth method."""
    folders: dict[str, RoleFolder | CrlFolder] = {ROLE_FOLDERS[kind]: RoleFolder(session, engine, kind)}
    if kind == CERT:
        folders[CRLS] = CrlFolder(session, engine, CRLS)
    elif kind == "jwt":
        folders[CEL_ROLES] = RoleFolder(session, engine, kind, CEL_ROLES)
    return folders
