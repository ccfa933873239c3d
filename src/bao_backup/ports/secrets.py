"""The place in a running server that single items of a backup are restored into.

A setting of a mount that is on only while a restore writes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Found, Right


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


class TemporarySetting(Protocol):
    """It is turned on before the writes that it covers, and put back after them. One thread calls it.

    If the server cannot be asked, each method but `describe_left` raises as those of a `Destination` do.
    """

    #: It is turned on no earlier than before the writes of this stage.
    first_stage: int
    #: Whether it keeps clients out. Then it stays on until a restore has finished the writes that it covers.
    protects: bool

    @property
    def covers(self) -> str:
        """The beginning of the paths whose writes need it."""
        ...

    @property
    def is_mounted(self) -> bool:
        """Whether its mount exists by now."""
        ...

    def plan(self, writes: int) -> Iterator[str]:
        """Decide whether to use it for this many covered writes. Yields warnings, and writes nothing."""
        ...

    def prepare(self) -> None:
        """Do what can be done before the first write of the restore."""
        ...

    def apply(self) -> str:
        """Turn it on, if that was planned. Returns a warning if the server refuses."""
        ...

    def revert(self) -> str:
        """Put it back if this restore or an interrupted one turned it on. Returns why that failed, or ""."""
        ...

    def describe_left(self, why: str) -> str:
        """The warning that it is still on, with the cure. Empty if it is not."""
        ...
