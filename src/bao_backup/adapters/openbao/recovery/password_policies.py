"""The password policies of a namespace (https://openbao.org/api-docs/system/policies-password/)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.kind import Fields, StoredEngine
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.adapters.openbao.refusals import is_unknown_token
from bao_backup.core.barrier.kv import read_data
from bao_backup.core.recovery.fields import unknown_form
from bao_backup.core.recovery.item import Item, Stage
from bao_backup.core.recovery.plan import Found, Presence

#: In an item's `needs`, a kind names a policy by this path alone. Its namespace is added later.
PASSWORD_POLICIES = "sys/policies/password/"  # noqa: S105 - a path
_STORED = "password_policy/"


class PasswordPolicies(Fields):
    """They are read from the records of the namespace's system mount."""

    stage = Stage.RESTRICTION
    blocks = False
    defaults: Mapping[str, Any] = {"entropy_source": "platform"}

    def __init__(self, session: Session, namespace: str) -> None:
        super().__init__(session, namespace, PASSWORD_POLICIES)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """A record has the fields of the API."""
        records: Iterable[tuple[str, bytes | None]]
        records = backup.records(_STORED) if name is None else [(name, backup.record(_STORED + name))]
        for stored, text in records:
            if text is not None:
                fields = read_data(text)
                yield Item(stored, fields) if fields else unknown_form(stored)

    def read(self, name: str) -> dict[str, Any] | None:
        """Servers answer with an error for a policy that they lack."""
        if self._session.is_absent(self.path(name)) or self._status(name) == 404:
            return None
        return super().read(name)

    def look(self, item: Item) -> Found:
        """A token for an engine alone still restores that engine, while the policy is there."""
        if not item.beside:
            return super().look(item)
        if not self._session.is_absent(self.path(item.name)) and self._status(item.name) == 403:
            note = (
                "the token is not allowed to read it; if it is missing, passwords cannot be generated with it"
            )
            return Found(Presence.NOT_COMPARED, note=note)
        found = super().look(item)
        if found.presence is Presence.DIFFERENT:
            return replace(
                found,
                note=f"{found.note}; other engines may use it, so restore it by its own path to replace it",
            )
        return found

    def _status(self, name: str) -> int:
        path = self.path(name)
        doing = f"read {path} at {self._session.address}"
        reply = self._session.call(doing, "GET", path)
        if is_unknown_token(reply):
            raise self._session.refused(doing, reply, f"read on {path}")
        return reply.status
