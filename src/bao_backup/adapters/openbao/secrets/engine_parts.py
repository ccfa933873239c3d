"""The base classes for restoring one kind of engine, such as PKI or transit.

An `EngineKind` consists of `EnginePart`s, which load items from a backup, compare them and write them. The
kinds are in `kinds`. No note or error message may contain a private key or a password.

`AcceptedFields` detects the fields that a server would ignore, because they belong to the other product or to
a newer version.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.folder import ServerFolder, hash_fields
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.fields import (
    UnknownFieldsError,
    differing_fields,
    is_set,
    split_hidden_fields,
    unknown_format_item,
)
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import UNVERSIONED_LOSS, Comparison, Incomplete, PathCapability, Presence

#: A parameter of the path, which some objects return as a field.
_NAME_PARAMETER = "name"


class StoredEngine(Protocol):
    """An engine or auth method in the backup. Each call reads the backup again, up to the engine."""

    mount: Mount

    def records(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """Yield the sorted (name, plaintext) records in a folder like "policy/". Unreadable ones are b""."""
        ...

    def record(self, name: str) -> bytes | None:
        """Return one record's plaintext: b"" if it is unreadable, None if it does not exist."""
        ...

    def names(self) -> Iterator[str]:
        """Yield the storage paths of all records, relative to the engine."""
        ...

    def scratch_session(self) -> Session:
        """Return a root session with a scratch server that holds the backup. The first call starts it."""
        ...


class EnginePart(ServerFolder, ABC):
    """A folder of an engine's API, such as "keys/", or a single path, such as "config/ca".

    It is a `Destination` that also loads its items from the backup. The item of a single path has the name
    "". Until the engine is enabled, the session's reads find nothing, so `compare` runs again before the
    write.
    """

    #: When its items are written.
    stage: int = Stage.ITEM
    #: Whether an item that is not restored stops the engine's later stages, or only the items that need it.
    blocks = True
    #: The known errors with which servers reject its writes.
    known_errors: Sequence[KnownError] = ()
    #: Whether it is restored along with any other part of the engine.
    always_included = False
    #: The same, but only with --enable.
    included_with_enable = False

    @property
    def prefix(self) -> str:
        """Its path in the engine."""
        return self._folder

    def names(self) -> Iterator[str]:
        """Return the names on the server. A single path has none."""
        return iter(self._session.list(self.path("")) if self.prefix.endswith("/") else ())

    @abstractmethod
    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """Load the item called `name` from the backup, or all for None. The result is iterated only once."""

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:  # noqa: ARG002
        """Load the items of this part that must be restored together with an item of another part.

        `prefix` is the other part's path, and `name` is the item selected in it, or None for all. For
        example, restoring a PKI issuer also restores its key. Related items never overwrite anything on the
        server. By default, there are none.
        """
        return ()

    @abstractmethod
    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """See `Destination`."""

    @abstractmethod
    def write(self, item: Item, comparison: Comparison) -> str:
        """See `Destination`."""


class EngineKind(NamedTuple):
    """Describes how to restore one type of engine."""

    #: Creates its parts, given the session and the engine's path with its namespace.
    parts: Callable[[Session, str], Sequence[EnginePart]]
    #: Storage path prefix -> the consequence of not restoring those records, or "" if there is none. The plan
    #: for a whole engine counts them, and reports any other record as left out.
    records: Mapping[str, str]
    #: The path of a part in which the API accepts the name "default" -> the record with the default's ID.
    defaults: Mapping[str, str] = {}
    #: Whether its items may need password policies, which are then restored with them.
    uses_password_policies: bool = False


class ObjectPart(EnginePart):
    """Objects that the API accepts as it returns them, such as roles. They are read from a scratch server."""

    verifies_writes = True
    #: Secrets that the API takes and may not return. An item that has one is at best `not compared`.
    hidden: frozenset[str] = frozenset()
    #: Fields that are sent and never compared, since they do not change what the object does.
    ignored: frozenset[str] = frozenset()
    #: Whether an object is skipped if the server does not support one of its fields, which may restrict it.
    all_or_nothing = True
    #: Whether the server's help names all fields that the path takes.
    has_schema = True
    #: Whether a rejection message may quote the server, provided that it contains no hidden value.
    quotes_server = True
    #: Fields that only some servers support -> their default values.
    defaults: Mapping[str, Any] = {}
    #: The capability to create an object. Servers require `update` where a path has no existence check.
    create_capability = "update"

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:
        """Read the objects through the API of the scratch server."""
        session = backup.scratch_session()
        folder = backup.mount.full_path + self.prefix
        for key in session.list(folder):
            if name in (None, key):
                fields = session.read(folder + key)
                yield Item(key, fields) if fields else unknown_format_item(key)

    def compare(self, item: Item) -> Comparison:
        """Compare the object with the server's, field by field."""
        fields = self.read(item.name)
        if fields is None:
            return Comparison(Presence.MISSING, note=self.unsupported_reason(item))
        state = {
            "digest": hash_fields(fields),
            "set": sorted(name for name in fields if is_set(fields[name])),
        }
        _, hidden_names = self.split_comparable(item, fields)
        hidden = ", ".join(hidden_names)
        loss = (
            f"{UNVERSIONED_LOSS}; it also replaces {hidden}, which may have been rotated"
            if hidden
            else UNVERSIONED_LOSS
        )
        if changed := self.changed_fields(item, fields):
            notes = (f"different {', '.join(changed)} on the server", self.unsupported_reason(item))
            return Comparison(Presence.DIFFERENT, state, "; ".join(filter(None, notes)), loss=loss)
        if hidden:
            note = f"the server does not return {hidden}"
            loss = f"the write replaces {hidden} on the server"
            return Comparison(Presence.NOT_COMPARED, state, note, loss=loss, replaceable=True)
        return Comparison(Presence.SAME, state)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return the capability that creates or updates the object."""
        return [
            PathCapability(self.path(item.name), "update" if comparison.state else self.create_capability)
        ]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write the object. Return why it was not fully restored, or "".

        If the server does not support some of its fields, the object is skipped (`all_or_nothing`) or written
        without them. It is read back afterwards, because servers silently ignore unknown fields.
        """
        unsupported = self.unsupported_reason(item)
        if unsupported and self.all_or_nothing:
            return unsupported
        unknown = self._unknown_fields(item)
        item = replace(item, data={name: value for name, value in item.data.items() if name not in unknown})
        secrets = [value for name in self.hidden for value in _collect_strings(item.data.get(name))]
        rejection = self._session.post(
            self.path(item.name),
            self.request_body(item, comparison),
            secrets=secrets if self.quotes_server else None,
            known_errors=self.known_errors,
        )
        return rejection or self._verify_write(item) or Incomplete(unsupported)

    def unsupported_reason(self, item: Item) -> str:
        """Return a message naming the item's set fields that the server would ignore, or ""."""
        return self._accepted.describe(self._unknown_fields(item), all_or_nothing=self.all_or_nothing)

    def _unknown_fields(self, item: Item) -> list[str]:
        fields = {name: value for name, value in item.data.items() if name not in self.ignored}
        return self._accepted.unsupported_fields(fields, self.defaults) if self.has_schema else []

    @cached_property
    def _accepted(self) -> AcceptedFields:
        return AcceptedFields(self._session, self._engine, self.prefix)

    def _verify_write(self, item: Item) -> str:
        """Read an object back, and return a message that names the fields that differ, or ""."""
        changed = self.changed_fields(item, self.read(item.name) or {})
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def read(self, name: str) -> dict[str, Any] | None:
        """Read an object's fields from the server. Return None if it does not exist."""
        return self._session.read(self.path(name))

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:  # noqa: ARG002 - for subclasses
        """Return the body of the write request."""
        return {name: value for name, value in item.data.items() if value is not None}

    def changed_fields(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the names of the item's fields that differ on the server. Empty equals missing."""
        comparable, _ = self.split_comparable(item, fields)
        return differing_fields(comparable, fields, self.defaults)

    def split_comparable(self, item: Item, fields: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Return the item's comparable fields, and the names of its fields that the server hides.

        `fields` is the server's response for the object. `ignored` fields are in neither result.
        """
        compared = {name: value for name, value in item.data.items() if name not in self.ignored}
        return split_hidden_fields(compared, fields, self.hidden)


class ConfigPart(ObjectPart):
    """One path of an engine's configuration, read from its record. While it is empty, it counts as missing.

    Args:
        session: the server.
        engine: the path of the engine with its namespace.
        path: the path in the engine's API.
        record: the path in the engine's storage, if that differs.
        renamed: a field of the record -> its name in the API.
        hidden: see `ObjectPart`.
    """

    stage: int = Stage.RESTRICTION
    included_with_enable = True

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
        self._record = record or path
        self._renamed = renamed or {}
        self.hidden = frozenset(hidden)

    def load(self, backup: StoredEngine, name: str | None) -> Iterable[Item]:  # noqa: ARG002 - a single path
        """Load the configuration from its record. Return no item if it was never written."""
        if (text := backup.record(self._record)) is None:
            return []
        try:
            fields = self.decode(text)
        except UnknownFieldsError as error:
            return [unknown_format_item("", error)]
        return [unknown_format_item("") if fields is None else Item("", fields)]

    def decode(self, plaintext: bytes) -> dict[str, Any] | None:
        """Decode a record into API fields, or None for an unknown format. May raise UnknownFieldsError."""
        fields = parse_json_object(plaintext)
        if fields is None:
            return None
        return {self._renamed.get(name, name): value for name, value in fields.items()}

    def compare(self, item: Item) -> Comparison:
        """Compare the backup's configuration with the server's.

        If the server has only default values, as a new engine does, the configuration is reported as missing
        rather than different. It is then restored without `--overwrite`.
        """
        comparison = super().compare(item)
        if comparison.presence is not Presence.DIFFERENT:
            return comparison
        customized_fields = differing_fields(self.read("") or {}, {}, self.defaults)
        if customized_fields:
            return comparison
        return replace(comparison, presence=Presence.MISSING, note=self.unsupported_reason(item), loss="")

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:
        """Return the body of the write request, with zero values only where they reset a field.

        Servers reject some of the zero values that they store.
        """
        set_on_server = comparison.state.get("set", ())
        return {
            name: value
            for name, value in super().request_body(item, comparison).items()
            if value is False or is_set(value) or name in set_on_server
        }


def _collect_strings(value: Any) -> list[str]:
    if isinstance(value, dict):
        return [text for nested in value.values() for text in _collect_strings(nested)]
    return [value] if isinstance(value, str) and value else []


class AcceptedFields:
    """The fields that a folder or a single path of a mount accepts, according to the server's help."""

    def __init__(self, session: Session, engine: str, path: str) -> None:
        self._session = session
        self._engine = engine
        self._path = path

    def unsupported_fields(self, fields: Mapping[str, Any], defaults: Mapping[str, Any]) -> list[str]:
        """Return the sorted names of the `fields` that have a value, but that the server would ignore.

        A value that equals its entry in `defaults` does not count. The result is empty if the mount is not
        enabled yet, or if the server does not say which fields it accepts.
        """
        if self._session.is_absent(self._engine) or self._accepted is None:
            return []
        unaccepted = {name: fields[name] for name in fields.keys() - {*self._accepted, _NAME_PARAMETER}}
        return differing_fields(unaccepted, {}, defaults)

    def describe(self, unsupported: Collection[str], *, all_or_nothing: bool = True) -> str:
        """Explain why an item with `unsupported` fields is skipped or only partly restored, or return ""."""
        if not unsupported:
            return ""
        if not self._accepted:
            return f"this server has no {self._path}"
        outcome = (
            "it is skipped; create it by hand" if all_or_nothing else "only its other fields can be restored"
        )
        return f"this server does not support {', '.join(unsupported)}, which the backup uses, so {outcome}"

    @cached_property
    def _accepted(self) -> Collection[str] | None:
        name = _NAME_PARAMETER if self._path.endswith("/") else ""
        return self._session.accepted_fields(self._engine + self._path + name)
