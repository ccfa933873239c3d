"""The ports through which `secrets restore` writes to a running server.

A `Destination` receives items. A `TemporarySetting` is a mount setting that is enabled only while they are
written.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Comparison, PathCapability


class Destination(Protocol):
    """One folder of secrets, policies or roles in a running server. No method deletes anything.

    It is called from several threads concurrently. Each call waits out rate limits. If the server cannot be
    queried, it raises SecretNotWrittenError. If a read capability is missing, the error names it.
    """

    def path(self, name: str) -> str:
        """Return an item's path for display, including namespace and engine."""
        ...

    def names(self) -> Iterator[str]:
        """Yield the names of all items in the folder, recursively, in any order."""
        ...

    def compare(self, item: Item) -> Comparison:
        """Compare `item` with the server's item of that name.

        If two calls return equal results, the server's item did not change between them.
        """
        ...

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return the capabilities that `write` needs. Sends no request."""
        ...

    def missing_capabilities(self, capabilities: Sequence[PathCapability]) -> Sequence[PathCapability]:
        """Return the `capabilities` that the token does not have. Writes nothing."""
        ...

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write the item, with check-and-set if supported. Return why it was rejected, or "".

        After any interruption, `compare` must show what is left to do. Raises SecretWriteUnknownError if it
        is unknown whether the server applied the write.
        """
        ...

    def read_back(self, item: Item, planned: Comparison) -> str:
        """Read an item back after an accepted write, and return how it still differs, or ""."""
        ...


class TemporarySetting(Protocol):
    """A setting that is enabled before the writes that need it, and reverted after them.

    It is used from one thread. If the server cannot be queried, every method except `leftover_warning` raises
    like those of a `Destination`.
    """

    #: The earliest stage before whose writes it is enabled.
    first_stage: int
    #: Whether it locks clients out. If so, it stays enabled until a restore has finished the covered writes.
    blocks_clients: bool

    @property
    def path_prefix(self) -> str:
        """The prefix of the paths whose writes need this setting."""
        ...

    @property
    def is_mounted(self) -> bool:
        """Whether its mount exists yet."""
        ...

    def plan(self, writes: int) -> Iterator[str]:
        """Decide whether the restore will enable the setting, and yield warnings for the plan.

        `writes` is the number of planned writes below `path_prefix`. Nothing is written yet.
        """
        ...

    def prepare(self) -> None:
        """Do any preparation that is possible before the first write of the restore."""
        ...

    def apply(self) -> str:
        """Enable the setting if that was planned. Return a warning if the server rejects it."""
        ...

    def revert(self) -> str:
        """Revert the setting if this or an interrupted restore enabled it. Return why that failed, or ""."""
        ...

    def leftover_warning(self, why: str) -> str:
        """Return a warning that the setting is still enabled, with the remedy, or "" if it is not.

        `why` is the reason that the setting was not reverted.
        """
        ...
