"""Checks the four members of a snapshot archive: their order, sizes and digests.

The two lines of `SHA256SUMS` are in any order (the server iterates over a Go map).
"""

import hashlib
import re
from collections.abc import Callable
from typing import Annotated

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Server, SnapshotMeta
from bao_backup.core.snapshot.inventory import InventoryReader
from bao_backup.core.snapshot.tar import READING_ARCHIVE

META, STATE, SUMS, SEALED = MEMBERS = ("meta.json", "state.bin", "SHA256SUMS", "SHA256SUMS.sealed")
#: The size limits of members in memory. The server itself reads at most 8 KiB of each.
MAX_MEMBER_BYTES = {META: 1 << 20, SUMS: 64 << 10, SEALED: 64 << 10}
SUMS_LINE = re.compile(rb"([0-9a-f]{64})  ([ -~]{1,100})")
SUFFRAGES = {0: "Voter", 1: "Nonvoter", 2: "Staging"}

#: Receives each piece of `state.bin`.
OnState = Callable[[bytes], None]
Count = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]


class RaftServer(
    msgspec.Struct, frozen=True, rename={"suffrage": "Suffrage", "id": "ID", "address": "Address"}
):
    """A server in `meta.json`, as Go encodes hashicorp/raft's type."""

    id: str
    address: str
    suffrage: int = 0


class RaftConfiguration(msgspec.Struct, frozen=True, rename="pascal"):
    """The list of servers in `meta.json`."""

    servers: tuple[RaftServer, ...] | None = None


class RaftMeta(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """`meta.json`: hashicorp/raft's SnapshotMeta. Unknown fields are ignored."""

    version: Count
    id: str = msgspec.field(name="ID")
    index: Count
    term: Count
    size: Count
    configuration: RaftConfiguration = RaftConfiguration()
    configuration_index: Count = 0


class SnapshotMembers:
    """Receives the members from a TarReader.

    Attributes:
        digests: member name -> SHA-256, of the members read so far.
        meta: the content of `meta.json`, once it has been read.
        inventory: the reader of `state.bin`.
        sealed_sums: the content of `SHA256SUMS.sealed`, once it has been read.
    """

    def __init__(
        self, inventory: InventoryReader, on_state: OnState | None = None, *, with_inventory: bool = True
    ) -> None:
        self._with_inventory = with_inventory
        self.inventory = inventory
        self._on_state = on_state
        self.digests: dict[str, str] = {}
        self.meta: SnapshotMeta | None = None
        self.sealed_sums = b""
        self._name = ""
        self._digest = hashlib.sha256()
        self._body = bytearray()

    def begin(self, name: str, size: int) -> None:
        """Start a member. Raises ArchiveError if it is not the next one, or too large."""
        expected = MEMBERS[len(self.digests)] if len(self.digests) < len(MEMBERS) else None
        if name not in MEMBERS:
            raise ArchiveError(READING_ARCHIVE, f"the archive contains an unexpected file: {name!r}")
        if name in self.digests:
            raise ArchiveError(READING_ARCHIVE, f"the archive has {name} twice")
        if name != expected:
            raise ArchiveError(READING_ARCHIVE, f"the archive has {name} where {expected} belongs")
        if name == STATE and self.meta and size != self.meta.size:
            why = (
                f"meta.json says that state.bin has {self.meta.size:,} bytes, but the tar header says "
                f"{size:,}"
            )
            raise ArchiveError(READING_ARCHIVE, why)
        if name in MAX_MEMBER_BYTES and not 0 < size <= MAX_MEMBER_BYTES[name]:
            raise ArchiveError(
                READING_ARCHIVE, f"{name} has {size:,} bytes, not 1 to {MAX_MEMBER_BYTES[name]:,}"
            )
        self._name = name
        self._digest = hashlib.sha256()

    def feed(self, piece: bytes) -> None:
        """Hash the piece. Pass it on if it belongs to `state.bin`, and buffer it otherwise."""
        self._digest.update(piece)
        if self._name == STATE:
            if self._with_inventory:
                self.inventory.feed(piece)
            if self._on_state is not None:
                self._on_state(piece)
        else:
            self._body += piece

    def end(self) -> None:
        """Record the digest of the completed member, and check its content."""
        self.digests[self._name] = self._digest.hexdigest()
        body = bytes(self._body)
        self._body.clear()
        if self._name == META:
            self.meta = parse_meta(body)
        elif self._name == SUMS:
            check_sums(parse_sums(body), self.digests)
        elif self._name == SEALED:
            self.sealed_sums = body

    def close(self) -> None:
        """Raise ArchiveError if members are missing."""
        for name in MEMBERS:
            if name not in self.digests:
                raise ArchiveError(READING_ARCHIVE, f"the archive has no {name}")


def parse_meta(body: bytes) -> SnapshotMeta:
    """Decode `meta.json`, and check the types of the known fields."""
    try:
        meta = decode_json(body, RaftMeta)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise ArchiveError(READING_ARCHIVE, f"meta.json is invalid: {error}") from error
    return SnapshotMeta(
        id=meta.id,
        index=meta.index,
        term=meta.term,
        version=meta.version,
        size=meta.size,
        configuration_index=meta.configuration_index,
        servers=tuple(
            Server(
                id=server.id,
                address=server.address,
                suffrage=SUFFRAGES.get(server.suffrage, str(server.suffrage)),
            )
            for server in meta.configuration.servers or ()
        ),
    )


def parse_sums(body: bytes) -> dict[str, str]:
    """Parse `SHA256SUMS` into digests by name. Each line is a digest, two spaces, a name and a newline."""
    *lines, rest = body.split(b"\n")
    sums: dict[str, str] = {}
    if rest:
        raise ArchiveError(READING_ARCHIVE, "SHA256SUMS does not end with a newline")
    for line in lines:
        match = SUMS_LINE.fullmatch(line)
        if not match:
            raise ArchiveError(READING_ARCHIVE, "SHA256SUMS has a malformed line")
        digest = match[1].decode()
        name = match[2].decode()
        if name in sums:
            raise ArchiveError(READING_ARCHIVE, f"SHA256SUMS lists {name} twice")
        sums[name] = digest
    return sums


def check_sums(sums: dict[str, str], digests: dict[str, str]) -> None:
    """Compare the listed digests with the computed ones. Only meta.json and state.bin may be listed."""
    for name in sums:
        if name not in {META, STATE}:
            raise ArchiveError(READING_ARCHIVE, f"SHA256SUMS lists an unexpected file: {name!r}")
    for name in (META, STATE):
        if name not in sums:
            raise ArchiveError(READING_ARCHIVE, f"SHA256SUMS has no line for {name}")
        if sums[name] != digests[name]:
            raise ArchiveError(READING_ARCHIVE, f"SHA-256 of {name} differs from SHA256SUMS")
