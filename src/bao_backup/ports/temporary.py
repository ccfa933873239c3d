"""A setting of a mount that is on only while a restore writes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol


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
