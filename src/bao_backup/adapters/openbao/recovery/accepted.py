"""Finds the fields of an item that a server would ignore: the other product's, or a newer version's."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import cached_property
from typing import Any

from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.recovery.fields import differing_fields

#: A parameter of the path, which some objects return as a field.
_NAME = "name"


class AcceptedFields:
    """The fields that a folder or a single path of a mount takes, by the server's own help."""

    def __init__(self, session: Session, engine: str, path: str) -> None:
        self._session, self._engine, self._path = session, engine, path

    def unknown(self, fields: Mapping[str, Any], defaults: Mapping[str, Any]) -> list[str]:
        """The sorted names of the set fields that the server lacks. None while its mount is missing."""
        if self._session.is_absent(self._engine) or self._accepted is None:
            return []
        others = {name: fields[name] for name in fields.keys() - {*self._accepted, _NAME}}
        return differing_fields(others, {}, defaults)

    def describe(self, unknown: Collection[str], *, whole: bool = True) -> str:
        """Why an item with these fields is not restored. `whole`: it is written with all fields, or not."""
        if not unknown:
            return ""
        if not self._accepted:
            return f"this server has no {self._path}"
        outcome = "it is skipped; create it by hand" if whole else "only its other fields can be restored"
        return f"this server does not support {', '.join(unknown)}, which the backup uses, so {outcome}"

    @cached_property
    def _accepted(self) -> Collection[str] | None:
        name = _NAME if self._path.endswith("/") else ""
        return self._session.accepted_fields(self._engine + self._path + name)
