"""The place in a running server that single items of a backup are restored into."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.plan import Found, Right


class Destination(Protocol):
    """One folder of secrets, policies or roles in a running server. Nothing here deletes.

    Several threads call it at once. Each call waits for rate limits. If the server cannot be asked, it
    raises SecretNotWrittenError; if a right to read is missing, the error names it.
    """

    def path(self, name: str) -> str:
        """The path of an item for people, with namespace and engine."""
        ...

    def names(self) -> Iterator[str]:
        """The names of all items in the folder and below it, in any order."""
        ...

    def look(self, item: Item) -> Found:
        """Compare the server's item of that name with this one. Two equal answers mean no change."""
        ...

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """What `write` needs. Asks nothing."""
        ...

    def lacking(self, rights: Sequence[Right]) -> Sequence[Right]:
        """Those of these rights that the token does not have. Writes nothing."""
        ...

    def write(self, item: Item, found: Found) -> str:
        """Write the item, with check-and-set where the server has it. Returns why it was refused, or "".

        After any interruption, `look` must show what is left to do. Raises SecretWriteUnknownError if it is
        not known whether the server took it.
        """
        ...

    def read_back(self, item: Item, seen: Found) -> str:
        """After a write that was not refused: how the server's item still differs from this one, or ""."""
        ...
