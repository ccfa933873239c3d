"""What all folders of items in a running server have in common."""

from __future__ import annotations

import hashlib
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Found, Presence, Right
from bao_backup.ports.secrets import Destination

#: In a name, it stands before the whole path of something that an engine needs, and that is not in it.
OUTSIDE = "\1"


class ServerFolder(ABC):
    """The base of a `Destination`.

    Args:
        session: the server.
        engine: the path of the engine with its namespace, such as "team/secret/".
        folder: what stands before each name in the engine, such as "app/".
    """

    #: Whether `write` reads the item back itself, because a later step of it depends on the outcome.
    verifies_writes = False

    def __init__(self, session: Session, engine: str, folder: str) -> None:
        self._session = session
        self._engine = engine
        self._folder = folder

    def path(self, name: str) -> str:
        """The path of an item, as `kv get` takes it."""
        return self._engine + self._folder + name

    @abstractmethod
    def look(self, item: Item) -> Found:
        """See `Destination`."""

    def read_back(self, item: Item, seen: Found) -> str:  # noqa: ARG002 - the port's
        """Look at it again: servers accept fields and values that they do not store."""
        if self.verifies_writes:
            return ""
        found = self.look(item)
        if found.presence in (Presence.SAME, Presence.NOT_COMPARED):
            return ""
        outcome = "is missing" if found.presence is Presence.MISSING else "reads back differently"
        return f"the server accepted it, but it {outcome}" + (found.note and f": {found.note}")

    def lacking(self, rights: Sequence[Right]) -> Sequence[Right]:
        """Those of these rights that the token does not have."""
        return self._session.lacking(rights)

    def _walk(self, top: str) -> Iterator[str]:
        """The names below a folder of the API, relative to it."""
        folders = [""]
        while folders:
            folder = folders.pop()
            for key in self._session.list(top + folder):
                if key.endswith("/"):
                    folders.append(folder + key)
                else:
                    yield folder + key


class Folders(ServerFolder):
    """Several folders as one `Destination`. Each item's name begins with its folder."""

    def __init__(
        self, session: Session, engine: str, folders: Mapping[str, Destination], listed: Sequence[str] = ()
    ) -> None:
        super().__init__(session, engine, "")
        self._folders, self._listed = folders, listed

    def path(self, name: str) -> str:
        """The path of an item at the server."""
        return super().path(name).rpartition(OUTSIDE)[2]

    def names(self) -> Iterator[str]:
        """The names in the `listed` folders. By default, all are."""
        return (
            prefix + name
            for prefix in self._listed or self._folders
            for name in self._folders[prefix].names()
        )

    def look(self, item: Item) -> Found:
        """As its folder."""
        folder, inner = self._find(item)
        return folder.look(inner)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """As its folder."""
        folder, inner = self._find(item)
        return folder.rights(inner, found)

    def write(self, item: Item, found: Found) -> str:
        """As its folder."""
        folder, inner = self._find(item)
        return folder.write(inner, found)

    def read_back(self, item: Item, seen: Found) -> str:
        """As its folder."""
        folder, inner = self._find(item)
        return folder.read_back(inner, seen)

    def _find(self, item: Item) -> tuple[Destination, Item]:
        prefix = max((each for each in self._folders if item.name.startswith(each)), key=len)
        return self._folders[prefix], replace(item, name=item.name.removeprefix(prefix))


def digest_of(fields: Mapping[str, Any]) -> str:
    """What shows a change of an item that has no versions."""
    return hashlib.sha256(msgspec.json.encode(fields, order="sorted")).hexdigest()
