"""The base classes of all destinations: folders of items in a running server."""

import hashlib
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Comparison, PathCapability, Presence
from bao_backup.ports.secrets import Destination

#: In an item's name, this precedes the full path of a dependency that is outside the item's engine.
EXTERNAL_PATH_MARKER = "\1"


class ServerFolder(ABC):
    """The base of a `Destination`.

    Args:
        session: the server.
        engine: the path of the engine with its namespace, such as "team/secret/".
        folder: the prefix of each name in the engine, such as "app/".
    """

    #: Whether `write` reads the item back itself, because a later step of it depends on the outcome.
    verifies_writes = False

    def __init__(self, session: Session, engine: str, folder: str) -> None:
        self._session = session
        self._engine = engine
        self._folder = folder

    def path(self, name: str) -> str:
        """Return the path of an item, in the form that `kv get` takes."""
        return self._engine + self._folder + name

    @abstractmethod
    def compare(self, item: Item) -> Comparison:
        """See `Destination`."""

    def read_back(self, item: Item, planned: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Check that a write was stored. Return how the server's item still differs, or "".

        This is needed because servers accept fields that they do not store.
        """
        if self.verifies_writes:
            return ""
        current = self.compare(item)
        if current.presence in (Presence.SAME, Presence.NOT_COMPARED):
            return ""
        outcome = "is missing" if current.presence is Presence.MISSING else "reads back differently"
        detail = f": {current.note}" if current.note else ""
        return f"the server accepted it, but it {outcome}{detail}"

    def missing_capabilities(self, capabilities: Sequence[PathCapability]) -> Sequence[PathCapability]:
        """Return the `capabilities` that the token does not have."""
        return self._session.missing_capabilities(capabilities)

    def _list_recursively(self, top: str) -> Iterator[str]:
        """Yield the names below an API folder, relative to it."""
        folders = [""]
        while folders:
            folder = folders.pop()
            for key in self._session.list(top + folder):
                if key.endswith("/"):
                    folders.append(folder + key)
                else:
                    yield folder + key


class CompositeFolder(ServerFolder):
    """Several folders as one `Destination`. Each item's name begins with its folder."""

    def __init__(
        self, session: Session, engine: str, folders: Mapping[str, Destination], listed: Sequence[str] = ()
    ) -> None:
        super().__init__(session, engine, "")
        self._folders = folders
        self._listed = listed

    def path(self, name: str) -> str:
        """Return the path of an item on the server."""
        return super().path(name).rpartition(EXTERNAL_PATH_MARKER)[2]

    def names(self) -> Iterator[str]:
        """Yield the names in the `listed` folders, or by default in all folders."""
        return (
            prefix + name
            for prefix in self._listed or self._folders
            for name in self._folders[prefix].names()
        )

    def compare(self, item: Item) -> Comparison:
        """Delegate to the item's folder."""
        folder, inner = self._route(item)
        return folder.compare(inner)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Delegate to the item's folder."""
        folder, inner = self._route(item)
        return folder.required_capabilities(inner, comparison)

    def write(self, item: Item, comparison: Comparison) -> str:
        """Delegate to the item's folder."""
        folder, inner = self._route(item)
        return folder.write(inner, comparison)

    def read_back(self, item: Item, planned: Comparison) -> str:
        """Delegate to the item's folder."""
        folder, inner = self._route(item)
        return folder.read_back(inner, planned)

    def _route(self, item: Item) -> tuple[Destination, Item]:
        """Return the folder with the longest matching prefix, and the item with its name relative to that."""
        prefix = max((candidate for candidate in self._folders if item.name.startswith(candidate)), key=len)
        return self._folders[prefix], replace(item, name=item.name.removeprefix(prefix))


def hash_fields(fields: Mapping[str, Any]) -> str:
    """Return a digest of an item's fields, to detect changes where there are no versions."""
    return hashlib.sha256(msgspec.json.encode(fields, order="sorted")).hexdigest()
