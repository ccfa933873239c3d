"""The roles of an auth method in a running server (https://openbao.org/api-docs/auth/)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from bao_backup.adapters.openbao.recovery.destinations import Engine
from bao_backup.adapters.openbao.recovery.folder import ServerFolder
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
    ROLE_FOLDERS,
    ROLE_ID,
    differing_fields,
    kind_of,
    request_for,
    write_warning,
)


class RoleFolder(ServerFolder):
    """The roles of the auth method at `engine`, which is of this `kind`. They have no check-and-set."""

    def __init__(self, session: Session, engine: str, kind: str, folder: str = "") -> None:
        super().__init__(session, engine, folder or ROLE_FOLDERS[kind])
        self._kind = kind

    def names(self) -> Iterator[str]:
        """The names of all roles."""
        return iter(self._session.list(self.path(""), optional=self._folder == CEL_ROLES))

    def read(self, name: str) -> dict[str, Any] | None:
        """The fields of a role, with the role id of an AppRole. None if there is no such role."""
        fields = self._session.read(self.path(name))
        if fields is None or self._kind != APPROLE:
            return fields
        identifier = self._session.read(f"{self.path(name)}/role-id")
        return None if identifier is None else fields | {ROLE_ID: identifier.get(ROLE_ID)}

    def look(self, item: Item) -> Found:
        """Compare each field."""
        fields = self.read(item.name)
        state, warning = {"fields": fields}, write_warning(item.data, fields)
        if fields is None:
            return Found(Presence.MISSING, state, warning=warning)
        if changed := differing_fields(item.data, fields):
            note = f"other {', '.join(changed)} at the server"
            return Found(Presence.DIFFERENT, state, note, warning, loss=REPLACED)
        return Found(Presence.SAME, state)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """Servers ask for `update` also for a new certificate or CEL role."""
        creates = found.presence is Presence.MISSING and self._kind != CERT and self._folder != CEL_ROLES
        return [Right(self.path(item.name), "create" if creates else "update")]

    def write(self, item: Item, found: Found) -> str:
        """Send the role with its role id in one request, and read it back: servers ignore unknown fields."""
        path = self.path(item.name)
        doing = f"write {path} at {self._session.address}"
        reply = self._session.call(doing, "POST", path, request_for(item.data, found.state["fields"]))
        if "role_id already in use" in reply.errors():
            return "another role has its role id"
        if reply.status == 400:
            private = (item.data[ROLE_ID],) if ROLE_ID in item.data else ()
            return f"the server answers {reply.describe(private)}"
        if refusal := self._session.judge(doing, path, reply):
            return refusal
        changed = differing_fields(item.data, self.read(item.name) or {})
        return f"the server has stored it with other {', '.join(changed)}" if changed else ""


def find_method(session: Session, place: Place, kind: str) -> Engine:
    """The auth method at this place, with its whole path. Raises SecretNotWrittenError for another kind."""
    doing = f"find the auth method of {place.path} at {session.address}"
    path = place.path.removeprefix(place.namespace)
    reply = session.call(doing, "GET", f"{place.namespace}sys/internal/ui/mounts/{path}")
    if reply.status == 403 and "preflight" in reply.errors():
        why = "there is no auth method, or the token has no right there"
        raise SecretNotWrittenError(doing, why, hint=place.hint)
    if reply.status != 200:
        raise session.refused(doing, reply, f"a right on {place.path}")
    found = reply.decode().get("data")
    if not isinstance(found, dict):
        raise SecretNotWrittenError(doing, NO_SERVER)
    engine, method = f"{place.namespace}{AUTH}{found.get('path')}", str(found.get("type"))
    if kind_of(method) != kind:
        raise SecretNotWrittenError(doing, f"{engine} is of the type {method}", hint=place.hint)
    roles = RoleFolder(session, engine, kind)
    if place.folder != roles.path("") and (place.folder != engine or f"{place.path}/" == roles.path("")):
        raise SecretNotWrittenError(doing, "it is not the path of roles", hint=f"write {roles.path('')}")
    return Engine(engine, method, config=found.get("config") or {})
