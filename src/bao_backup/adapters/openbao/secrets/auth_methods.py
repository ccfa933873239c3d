"""Restores the roles of an auth method to a running server (https://openbao.org/api-docs/auth/).

This includes the revocation lists of the cert method, and the CEL roles of OpenBao's JWT method.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Any

from bao_backup.adapters.openbao.secrets.destinations import Engine
from bao_backup.adapters.openbao.secrets.engine_parts import AcceptedFields
from bao_backup.adapters.openbao.secrets.folder import ServerFolder
from bao_backup.adapters.openbao.secrets.session import UNEXPECTED_RESPONSE, Session
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core import shell
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.location import RestoreLocation
from bao_backup.core.secrets.plan import UNVERSIONED_LOSS, Comparison, PathCapability, Presence
from bao_backup.core.secrets.roles import (
    APPROLE,
    AUTH,
    CEL_ROLES,
    CERT,
    CRLS,
    DEFAULTS,
    ROLE_FOLDERS,
    ROLE_ID,
    build_role_body,
    canonical_auth_type,
    differing_role_fields,
    role_write_warning,
)

_ROLE_ERRORS = (KnownError("role_id already in use", "another role already has this role id"),)

_FETCH_FAILED_MESSAGE = "the server cannot fetch the list from its URL; try again when that URL responds"
_CRL_FETCH_ERRORS = (
    KnownError('Get "', _FETCH_FAILED_MESSAGE),
    KnownError("fetching CRL from", _FETCH_FAILED_MESSAGE),
)


class RoleFolder(ServerFolder):
    """The roles of the auth method at `engine`. Roles do not support check-and-set."""

    verifies_writes = True

    def __init__(self, session: Session, engine: str, auth_type: str, folder: str = "") -> None:
        super().__init__(session, engine, folder or ROLE_FOLDERS[auth_type])
        self._auth_type = auth_type
        self._accepted = AcceptedFields(session, engine, self._folder)

    def names(self) -> Iterator[str]:
        """Return the names of all roles."""
        return iter(self._session.list(self.path(""), optional=self._folder == CEL_ROLES))

    def read(self, name: str) -> dict[str, Any] | None:
        """Read a role's fields, including an AppRole's role ID. Return None if there is no such role."""
        fields = self._session.read(self.path(name), optional=self._folder == CEL_ROLES)
        if fields is None or self._auth_type != APPROLE:
            return fields
        role_id_response = self._session.read(f"{self.path(name)}/role-id")
        return None if role_id_response is None else fields | {ROLE_ID: role_id_response.get(ROLE_ID)}

    def compare(self, item: Item) -> Comparison:
        """Compare the role with the server's, field by field."""
        fields = self.read(item.name)
        state = {"fields": fields}
        warning = role_write_warning(item.data, fields)
        if fields is None:
            return Comparison(Presence.MISSING, state, self._unsupported_reason(item), warning)
        if changed := differing_role_fields(item.data, fields):
            notes = (f"different {', '.join(changed)} on the server", self._unsupported_reason(item))
            return Comparison(
                Presence.DIFFERENT, state, "; ".join(filter(None, notes)), warning, loss=UNVERSIONED_LOSS
            )
        return Comparison(Presence.SAME, state)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return `create` or `update` on the role. New certificate and CEL roles need `update`."""
        creates = (
            comparison.presence is Presence.MISSING and self._auth_type != CERT and self._folder != CEL_ROLES
        )
        return [PathCapability(self.path(item.name), "create" if creates else "update")]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Send the role with its role id in one request, and read it back."""
        if unsupported := self._unsupported_reason(item):
            return unsupported
        body = build_role_body(item.data, comparison.state["fields"])
        secrets = (item.data[ROLE_ID],) if ROLE_ID in item.data else ()
        if rejection := self._session.post(
            self.path(item.name), body, secrets=secrets, known_errors=_ROLE_ERRORS
        ):
            return rejection
        changed = differing_role_fields(item.data, self.read(item.name) or {})
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def _unsupported_reason(self, item: Item) -> str:
        """Return why the server cannot store all fields of the role, or "".

        A field that the server would ignore may be a restriction, such as `token_strictly_bind_ip`.
        """
        return self._accepted.describe(self._accepted.unsupported_fields(item.data, DEFAULTS))


def find_auth_method(session: Session, location: RestoreLocation, auth_type: str) -> Engine:
    """Return the auth method at `location`. Raises SecretNotWrittenError if it has another type."""
    doing = f"find the auth method of {location.path} at {session.address}"
    path = location.path.removeprefix(location.namespace)
    response = session.call(doing, "GET", f"{location.namespace}sys/internal/ui/mounts/{path}")
    if response.status == 403 and "preflight" in response.errors():
        why = "there is no auth method at that path, or the token has no permission on it"
        raise SecretNotWrittenError(doing, why, hint=location.hint)
    if response.status != 200:
        raise session.request_error(doing, response, f"a permission on {location.path}")
    mount = response.decode().get("data")
    if not isinstance(mount, dict):
        raise SecretNotWrittenError(doing, UNEXPECTED_RESPONSE)
    engine = f"{location.namespace}{AUTH}{mount.get('path')}"
    actual_type = str(mount.get("type"))
    if canonical_auth_type(actual_type) != auth_type:
        raise SecretNotWrittenError(doing, f"{engine} is of type {actual_type}", hint=location.hint)
    roles = RoleFolder(session, engine, auth_type)
    in_role_folder = location.folder == roles.path("")
    directly_in_method = location.folder == engine and f"{location.path}/" != roles.path("")
    if not (in_role_folder or directly_in_method):
        raise SecretNotWrittenError(
            doing,
            "this method does not keep its roles at that path",
            hint=f"use {shell.quote(roles.path(''))}",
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

    def compare(self, item: Item) -> Comparison:
        """Compare the serial numbers. The list counts as missing if any of them is not on the server."""
        fields = self.read(item.name)
        if fields is None:
            return Comparison(Presence.MISSING, {"serials": [], "url": item.data["url"]})
        if fields["url"]:
            return Comparison(Presence.SAME, note="the server fetches this list itself")
        if missing_count := len({*item.data["serials"]} - {*fields["serials"]}):
            note = (
                "the server keeps its own list, which is missing "
                f"{format_count(missing_count, 'revoked certificate')}"
            )
            return Comparison(Presence.MISSING, fields, note)
        return Comparison(Presence.SAME)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the list, which servers require even for a new one."""
        return [PathCapability(self.path(item.name), "update")]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write the list's URL if it has one, or else a CRL with the backup's and the server's serials."""
        if url := comparison.state["url"]:
            return self._session.post(self.path(item.name), {"url": url}, known_errors=_CRL_FETCH_ERRORS)
        serials = {*item.data["serials"], *comparison.state["serials"]}
        try:
            crl = _build_crl(serials)
        except ValueError:
            return "the list has a serial number that the server does not accept in a new revocation list"
        return self._session.post(self.path(item.name), {"crl": crl})


def _build_crl(serials: Iterable[str]) -> str:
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


def auth_method_folders(session: Session, engine: str, auth_type: str) -> dict[str, RoleFolder | CrlFolder]:
    """Return a destination for each restorable API folder of an auth method."""
    folders: dict[str, RoleFolder | CrlFolder] = {
        ROLE_FOLDERS[auth_type]: RoleFolder(session, engine, auth_type)
    }
    if auth_type == CERT:
        folders[CRLS] = CrlFolder(session, engine, CRLS)
    elif auth_type == "jwt":
        folders[CEL_ROLES] = RoleFolder(session, engine, auth_type, CEL_ROLES)
    return folders
