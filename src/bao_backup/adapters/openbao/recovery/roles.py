"""The roles of an auth method in a running server (https://openbao.org/api-docs/auth/)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from bao_backup.adapters.openbao.recovery.accepted import AcceptedFields
from bao_backup.adapters.openbao.recovery.destinations import Engine
from bao_backup.adapters.openbao.recovery.folder import ServerFolder
from bao_backup.adapters.openbao.recovery.reasons import Reason
from bao_backup.adapters.openbao.recovery.session import NO_SERVER, Session
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.place import Place
from bao_backup.core.recovery.plan import REPLACED, Found, Presence, Right
from bao_backup.core.recovery.roles import (
    APPROLE,
    AUTH,
    CEL_ROLES,
    CERT,
    DEFAULTS,
    ROLE_FOLDERS,
    ROLE_ID,
    differing_fields,
    kind_of,
    request_for,
    write_warning,
)

_REASONS = (Reason("role_id already in use", "another role already has this role id"),)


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
