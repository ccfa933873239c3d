"""Verifies a snapshot archive as a stream, and returns its contents. No I/O, bounded memory.

An archive, as OpenBao 2.4 and Vault 1.21 send it, is one gzip member with a tar of `meta.json`,
`state.bin`, `SHA256SUMS`, `SHA256SUMS.sealed`, in that order and nothing else
(`physical/raft/snapshot/archive.go` of OpenBao).

This verifies the content. A few bits without a meaning are not protected by the archive's checksums: time,
hints and the text flag of the gzip header (RFC 1952), and padding in deflate. Only the digest of the whole
object covers them.
"""

from __future__ import annotations

import hashlib
import re
import zlib
from collections.abc import Iterator
from typing import Protocol

from isal import igzip_lib

from bao_backup.core.errors.verification import ArchiveError, ArchiveTruncatedError
from bao_backup.core.snapshot.contents import Contents, SnapshotMeta
from bao_backup.core.snapshot.inventory import InventoryReader, OnKey
from bao_backup.core.snapshot.members import OnState, SnapshotMembers
from bao_backup.core.snapshot.tar import READING, TarReader

GZIP_MAGIC = b"\x1f\x8b"
GZIP = 31
#: The input size for callers that buffer the output of each step, or that need only the beginning.
INPUT_SIZE = 32 << 10
#: The maximum input of one decompression step. Its output usually fits into twice as many bytes.
STEP = 256 << 10
#: A gzip header without flags, and a first block that is stored (RFC 1951, 3.2.3): OpenBao 2.6 and later.
#: Only these go to ISA-L, which accepts wrong flags and Huffman codes that zlib refuses
#: (docs/decisions/0005-where-the-time-goes.md).
UNCOMPRESSED = re.compile(rb"\x1f\x8b\x08\x00.{6}[\x00\x01]", re.DOTALL)
BEGINNING_SIZE = 11
#: A gzip header can contain a name of any length, so its size is limited.
HEADER_LIMIT = 1 << 20
#: Encrypted values do not compress, so a real archive unpacks to a few times its size. Deflate reaches 1,032
#: times: a small object in the bucket would keep a run busy for hours.
UNPACKED_RATIO = 100
#: Bytes that may be decompressed before the ratio limit applies.
UNPACKED_FREELY = 64 << 20


class Digest(Protocol):
    """An incremental SHA-256, with hashlib's interface."""

    def update(self, chunk: bytes, /) -> None:
        """Add the next bytes."""
        ...

    def hexdigest(self) -> str:
        """Return the digest of all bytes."""
        ...


class ArchiveReader:
    """Verifies one snapshot archive, from chunks of any size.

    Args:
        on_key: receives each key and the size of its value. Only for `inspect --keys`.
        on_state: receives each piece of `state.bin`, to compare records.
        counted: whether to build the inventory. Without it, `Contents.inventory` is empty and incomplete.
        digest: computes the SHA-256 of the whole object, for example in another thread.

    Attributes:
        size: bytes fed so far.
    """

    def __init__(
        self,
        *,
        on_key: OnKey | None = None,
        on_state: OnState | None = None,
        counted: bool = True,
        digest: Digest | None = None,
    ) -> None:
        self.size = 0
        self._digest = digest or hashlib.sha256()
        self._gzip: zlib._Decompress | igzip_lib.IgzipDecompressor = zlib.decompressobj(GZIP)
        self._members = SnapshotMembers(InventoryReader(on_key), on_state, counted=counted)
        self._tar = TarReader(self._members)
        self._first = b""
        self._unpacked = 0
        self._failure: ArchiveError | None = None

    @property
    def sha256(self) -> str:
        """The digest of the bytes fed so far."""
        return self._digest.hexdigest()

    @property
    def meta(self) -> SnapshotMeta | None:
        """`meta.json`, once it has been read."""
        return self._members.meta

    @property
    def key_generation(self) -> str:
        """The key generation of the inventory, available as soon as its record has been read."""
        return self._members.inventory.key_generation

    @property
    def seal_keys(self) -> tuple[str, ...]:
        """The seal keys of the inventory. They are available together with the key generation."""
        return self._members.inventory.seal_keys

    @property
    def sealed_sums(self) -> bytes:
        """`SHA256SUMS.sealed`, once it has been read. With the seal key, it authenticates the archive."""
        return self._members.sealed_sums

    def feed(self, chunk: bytes) -> None:
        """Add the next bytes. Raises ArchiveError at the first error, and for every later call."""
        for _ in self.feed_in_steps(chunk, STEP):
            pass

    def feed_in_steps(self, chunk: bytes, step: int) -> Iterator[None]:
        """Like `feed`, but yield after at most `2 * step` decompressed bytes. The caller must exhaust it."""
        if self._failure:
            raise self._failure
        try:
            yield from self._feed(chunk, step)
        except ArchiveError as error:
            self._failure = error
            raise

    def finish(self) -> Contents:
        """End the stream, and return the contents. Raises ArchiveError for an incomplete archive."""
        if self._failure:
            raise self._failure
        if not self._gzip.eof or not self._members.meta:
            raise ArchiveTruncatedError(READING, f"the archive ends after {self.size:,} bytes, {self._place}")
        return Contents(
            size=self.size,
            sha256=self.sha256,
            meta=self._members.meta,
            members=self._members.digests,
            inventory=self._members.inventory.finish(),
        )

    @property
    def _place(self) -> str:
        if not self._unpacked:
            return "inside the gzip header"
        return "before the end of its gzip stream" if self._tar.ended else self._tar.place

    def _feed(self, chunk: bytes, step: int) -> Iterator[None]:
        self.size += len(chunk)
        self._digest.update(chunk)
        earlier_bytes = self._first
        if len(earlier_bytes) < BEGINNING_SIZE:
            self._first += chunk[: BEGINNING_SIZE - len(earlier_bytes)]
            if not GZIP_MAGIC.startswith(self._first[: len(GZIP_MAGIC)]):
                raise ArchiveError(READING, "the data is not gzip")
            if UNCOMPRESSED.match(self._first):
                self._gzip = igzip_lib.IgzipDecompressor(igzip_lib.DECOMP_GZIP)
                chunk = earlier_bytes + chunk
        view = memoryview(chunk)
        for start in range(0, len(chunk), step):
            if self._gzip.eof:
                raise ArchiveError(READING, "there is extra data after the gzip stream")
            yield from self._unpack(view[start : start + step], 2 * step)
        if not self._unpacked and self.size > HEADER_LIMIT:
            raise ArchiveError(READING, f"nothing can be unpacked from the first {HEADER_LIMIT:,} bytes")

    def _unpack(self, packed: memoryview | bytes, limit: int) -> Iterator[None]:
        has_more_output = True
        while has_more_output:
            try:
                data = self._gzip.decompress(packed, limit)
            except (zlib.error, igzip_lib.error) as error:  # type: ignore[misc]  # its stub is wrong
                why = f"the gzip stream is corrupt within its first {self.size:,} bytes"
                raise ArchiveError(READING, why, details=str(error)) from error
            self._unpacked += len(data)
            if self._unpacked > UNPACKED_FREELY + UNPACKED_RATIO * self.size:
                why = f"the archive unpacks to more than {UNPACKED_RATIO} times its size, unlike a snapshot"
                raise ArchiveError(READING, why)
            self._tar.feed(data)
            yield
            has_more_output = len(data) == limit and not self._gzip.eof
            packed = getattr(self._gzip, "unconsumed_tail", b"")  # ISA-L buffers the rest itself
        if self._gzip.unused_data:
            raise ArchiveError(READING, "there is extra data after the gzip stream")
        if self._gzip.eof:
            self._tar.finish()


def read_beginning(chunks: Iterator[bytes]) -> tuple[list[bytes], SnapshotMeta | None]:
    """Read chunks until `meta.json` is parsed, and return the consumed chunks and the metadata.

    The metadata is None if the stream is not an archive.
    """
    reader = ArchiveReader(counted=False)
    consumed = []
    for chunk in chunks:
        consumed.append(chunk)
        for start in range(0, len(chunk), INPUT_SIZE):
            try:
                reader.feed(chunk[start : start + INPUT_SIZE])
            except ArchiveError:
                return consumed, reader.meta
            if reader.meta is not None:
                return consumed, reader.meta
    return consumed, None
