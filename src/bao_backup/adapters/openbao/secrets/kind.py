"""The interface of a kind of engine: its parts are listed, read, compared and written.

A kind is one file in `kinds`. No note, refusal or error may hold a private key or a password.

Finds the fields of an item that a server would ignore: the other product's, or a newer version's.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.folder import ServerFolder, digest_of
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.fields import UnknownFieldsError, differing_fields, is_set, split_hidden
from bao_backup.core.secrets.fields import unknown_form as unknown_form  # noqa: PLC0414 - for the kinds
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.plan import REPLACED, Found, Incomplete, Presence, Right

#: A parameter of the path, which some objects return as a field.
_NAME = "name"


class StoredEngine(Protocol):
    """An engine or auth method in the backup. Each call reads the backup again, up to the engine."""

    mount: Mount

    def records(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """The opened records in a storage folder, such as "policy/", sorted. Empty for an unreadable one."""
        ...

    def record(self, name: str) -> bytes | None:
        """One opened record. Empty if it is unreadable, None if there is none."""
        ...

    def served(self) -> Session:
        """A root session with a throwaway server that has the backup. The first call starts it."""
        ...


class Part(ServerFolder, ABC):
    """A folder of an engine's API, such as "keys/", or a single path, such as "config/ca".

    It is a `Destination` that also loads its items. The item of a single path has the name "". While the
    engine is not enabled yet, the session's reads find nothing. `look` runs again before such a write.
    """

    #: When its items are written.
    stage: int = Stage.ITEM
    #: Whether an item that is not restored stops the engine's later stages, or only the items that need it.
    blocks = True
    #: The servers' known reasons for refusing its writes.
    reasons: Sequence[Reason] = ()
    #: Whether it comes along with each other part: always, or with --enable.
    always = with_enable = False

    @property
    def prefix(self) -> str:
        """Its path in the engine."""
        return self._folder

    def names(self) -> Iterator[str]:
        """The names at the server."""
        return iter(self._session.list(self.path("")) if self.prefix.endswith("/") else ())

    @abstractmethod
    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """The backup's item of this name, or all for None. They are consumed once, and may be lazy."""

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:  # noqa: ARG002
        """Its items that belong to what another part loads for `name`. They overwrite nothing."""
        return ()

    @abstractmethod
    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """See `Destination`."""

    @abstractmethod
    def write(self, item: Item, found: Found) -> str:
        """See `Destination`."""


class Kind(NamedTuple):
    """What is restorable of one type of engine."""

    #: Its parts, given the session and the engine's path with its namespace.
    parts: Callable[[Session, str], Sequence[Part]]
    #: The beginning of a storage path -> what it breaks that those records do not come back; "" if nothing.
    #: The plan of a whole engine counts them, and names any other record as left out.
    records: Mapping[str, str]
    #: The path of a part in which the API knows the name "default" -> the record that has its id.
    defaults: Mapping[str, str] = {}
    #: Whether its items may need password policies. Those come along.
    uses_password_policies: bool = False


class Fields(Part):
    """Objects that the API takes as it returns them, such as roles. They are read from a throwaway server."""

    verifies_writes = True
    #: Secrets that the API takes and may not return. An item that has one is at best `not compared`.
    hidden: frozenset[str] = frozenset()
    #: Fields that are sent and never compared, since they do not change what the object does.
    ignored: frozenset[str] = frozenset()
    #: Whether it is written with all its fields or not at all: one that the server lacks may restrict.
    whole = True
    #: Whether the server's help names all fields that the path takes.
    has_schema = True
    #: Whether a refusal may quote the server, as long as that repeats no hidden value.
    quotes_server = True
    #: Fields that only some servers know -> the value that they have while nobody sets them.
    defaults: Mapping[str, Any] = {}
    #: The capability for a new one. Servers ask for `update` where a path has no existence check.
    creates = "update"

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """By the API."""
        session, folder = backup.served(), backup.mount.full_path + self.prefix
        for each in session.list(folder):
            if name in (None, each):
                fields = session.read(folder + each)
                yield Item(each, fields) if fields else unknown_form(each)

    def look(self, item: Item) -> Found:
        """Compare each field."""
        fields = self.read(item.name)
        if fields is None:
            return Found(Presence.MISSING, note=self.why_unsupported(item))
        state = {"digest": digest_of(fields), "set": sorted(name for name in fields if is_set(fields[name]))}
        unseen = ", ".join(self.split(item, fields)[1])
        loss = f"{REPLACED}; it also replaces {unseen}, which may have been rotated" if unseen else REPLACED
        if changed := self.differing(item, fields):
            notes = (f"different {', '.join(changed)} on the server", self.why_unsupported(item))
            return Found(Presence.DIFFERENT, state, "; ".join(filter(None, notes)), loss=loss)
        if unseen:
            note, loss = f"the server does not return {unseen}", f"the write replaces {unseen} on the server"
            return Found(Presence.NOT_COMPARED, state, note, loss=loss, replaceable=True)
        return Found(Presence.SAME, state)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """One right on its path."""
        return [Right(self.path(item.name), "update" if found.state else self.creates)]

    def write(self, item: Item, found: Found) -> str:
        """Send it, and read it back: servers ignore unknown fields."""
        unsupported = self.why_unsupported(item)
        if unsupported and self.whole:
            return unsupported
        unknown = self._unknown_fields(item)
        item = replace(item, data={name: value for name, value in item.data.items() if name not in unknown})
        secrets = [value for name in self.hidden for value in _texts(item.data.get(name))]
        refusal = self._session.post(
            self.path(item.name),
            self.body(item, found),
            secrets=secrets if self.quotes_server else None,
            reasons=self.reasons,
        )
        return refusal or self._read_back(item) or Incomplete(unsupported)

    def why_unsupported(self, item: Item) -> str:
        """Names the fields that somebody has set, and that the server would ignore. Or ""."""
        return self._accepted.describe(self._unknown_fields(item), whole=self.whole)

    def _unknown_fields(self, item: Item) -> list[str]:
        fields = {name: value for name, value in item.data.items() if name not in self.ignored}
        return self._accepted.unknown(fields, self.defaults) if self.has_schema else []

    @cached_property
    def _accepted(self) -> AcceptedFields:
        return AcceptedFields(self._session, self._engine, self.prefix)

    def _read_back(self, item: Item) -> str:
        changed = self.differing(item, self.read(item.name) or {})
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def read(self, name: str) -> dict[str, Any] | None:
        """The server's fields. None if it has no such object."""
        return self._session.read(self.path(name))

    def body(self, item: Item, found: Found) -> dict[str, Any]:  # noqa: ARG002 - for subclasses
        """What is sent."""
        return {name: value for name, value in item.data.items() if value is not None}

    def differing(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """The backup's fields that the server has otherwise. An empty field equals a missing one."""
        return differing_fields(self.split(item, fields)[0], fields, self.defaults)

    def split(self, item: Item, fields: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """The backup's fields that can be compared with the server's, and the names of the others."""
        compared = {name: value for name, value in item.data.items() if name not in self.ignored}
        return split_hidden(compared, fields, self.hidden)


class Setting(Fields):
    """One path of an engine's configuration, read from its record. While it is empty, it counts as missing.

    Args:
        session: the server.
        engine: the path of the engine with its namespace.
        path: in the engine's API.
        record: in its storage, if that differs.
        renamed: a field of the record -> its name in the API.
        hidden: see `Fields`.
    """

    stage: int = Stage.RESTRICTION
    with_enable = True

    def __init__(
        self,
        session: Session,
        engine: str,
        path: str,
        *,
        record: str = "",
        renamed: Mapping[str, str] | None = None,
        hidden: Iterable[str] = (),
    ) -> None:
        super().__init__(session, engine, path)
        self._record, self._renamed, self.hidden = record or path, renamed or {}, frozenset(hidden)

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:  # noqa: ARG002 - it has no names
        """Nothing if it was never written."""
        if (text := backup.record(self._record)) is None:
            return []
        try:
            fields = self.decode(text)
        except UnknownFieldsError as error:
            return [unknown_form("", error)]
        return [unknown_form("") if fields is None else Item("", fields)]

    def decode(self, text: bytes) -> dict[str, Any] | None:
        """The API's fields in the record. None for an unknown form. May raise UnknownFieldsError."""
        fields = read_data(text)
        return fields and {self._renamed.get(name, name): value for name, value in fields.items()}

    def look(self, item: Item) -> Found:
        """A new engine answers with empty settings."""
        found = super().look(item)
        if found.presence is not Presence.DIFFERENT or differing_fields(
            self.read("") or {}, {}, self.defaults
        ):
            return found
        return replace(found, presence=Presence.MISSING, note=self.why_unsupported(item), loss="")

    def body(self, item: Item, found: Found) -> dict[str, Any]:
        """Servers refuse some of the zeros that they store, so a zero is sent only to reset a field."""
        there = found.state.get("set", ())
        return {
            name: value
            for name, value in super().body(item, found).items()
            if value is False or is_set(value) or name in there
        }


def _texts(value: Any) -> list[str]:
    if isinstance(value, dict):
        return [text for each in value.values() for text in _texts(each)]
    return [value] if isinstance(value, str) and value else []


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
