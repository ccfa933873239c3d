"""Verifies a snapshot archive as a stream, and returns its contents. No I/O, bounded memory.

An archive, as OpenBao 2.4 and Vault 1.21 send it, is one gzip member with a tar of `meta.json`,
`state.bin`, `SHA256SUMS`, `SHA256SUMS.sealed`, in that order and nothing else
(`physical/raft/snapshot/archive.go` of OpenBao).

This verifies the content. A few bits without a meaning are not protected by the archive's checksums: time,
hints and the text flag of the gzip header (RFC 1952), and padding in deflate. Only the digest of the whole
object covers them.
"""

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
from bao_backup.core.snapshot.seal_blob import read_key_ids
from bao_backup.core.snapshot.tar import READING_ARCHIVE, TarReader

GZIP_MAGIC = b"\x1f\x8b"
GZIP_WBITS = 31
#: The input size for callers that buffer the output of each step, or that need only the beginning.
SMALL_STEP_BYTES = 32 << 10
#: The maximum input of one decompression step. Its output usually fits into twice as many bytes.
STEP_BYTES = 256 << 10
#: A gzip header without flags, and a first block that is stored (RFC 1951, 3.2.3): OpenBao 2.6 and later.
#: Only these go to ISA-L, which accepts wrong flags and Huffman codes that zlib refuses
#: (docs/decisions/0005-where-the-time-goes.md).
UNCOMPRESSED_GZIP_PATTERN = re.compile(rb"\x1f\x8b\x08\x00.{6}[\x00\x01]", re.DOTALL)
SNIFF_BYTES = 11
#: A gzip header can contain a name of any length, so its size is limited.
MAX_GZIP_HEADER_BYTES = 1 << 20
#: Encrypted values do not compress, so a real archive unpacks to a few times its size. Deflate reaches 1,032
#: times: a small object in the bucket would keep a run busy for hours.
MAX_COMPRESSION_RATIO = 100
#: Bytes that may be decompressed before the ratio limit applies.
RATIO_EXEMPT_BYTES = 64 << 20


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
        with_inventory: whether to build the inventory. If false, `Contents.inventory` is empty.
        digest: computes the SHA-256 of the whole object, for example in another thread.

    Attributes:
        size: bytes fed so far.
    """

    def __init__(
        self,
        *,
        on_key: OnKey | None = None,
        on_state: OnState | None = None,
        with_inventory: bool = True,
        digest: Digest | None = None,
    ) -> None:
        self.size = 0
        self._digest = digest or hashlib.sha256()
        self._gzip: zlib._Decompress | igzip_lib.IgzipDecompressor = zlib.decompressobj(GZIP_WBITS)
        self._members = SnapshotMembers(InventoryReader(on_key), on_state, with_inventory=with_inventory)
        self._tar = TarReader(self._members)
        self._first_bytes = b""
        self._decompressed_size = 0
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
    def mtime(self) -> int | None:
        """When the server wrote the archive, in seconds since 1970. None for a resealed copy."""
        return self._tar.mtime

    @property
    def key_generation(self) -> str:
        """The SHA-256 of the seal blob, which identifies the unseal keys. Empty until the blob is read."""
        return self._members.inventory.key_generation

    @property
    def seal_keys(self) -> tuple[str, ...]:
        """The names of an automatic seal's keys. Empty until the seal blob is read."""
        return self._members.inventory.seal_keys

    @property
    def sealed_sums(self) -> bytes:
        """`SHA256SUMS.sealed`, once it has been read. With the seal key, it authenticates the archive."""
        return self._members.sealed_sums

    def feed(self, chunk: bytes) -> None:
        """Add the next bytes. Raises ArchiveError at the first error, and for every later call."""
        for _ in self.feed_in_steps(chunk, STEP_BYTES):
            pass

    def feed_in_steps(self, chunk: bytes, step: int) -> Iterator[None]:
        """Like `feed`, but yield after at most `2 * step` decompressed bytes. The caller must exhaust it."""
        if self._failure:
            raise self._failure.detached()
        try:
            yield from self._feed(chunk, step)
        except ArchiveError as error:
            self._failure = error.detached()
            raise

    def finish(self) -> Contents:
        """End the stream, and return the contents. Raises ArchiveError for an incomplete archive."""
        if self._failure:
            raise self._failure.detached()
        if not self._gzip.eof or not self._members.meta:
            raise ArchiveTruncatedError(
                READING_ARCHIVE, f"the archive ends after {self.size:,} bytes, {self._location}"
            )
        return Contents(
            size=self.size,
            sha256=self.sha256,
            meta=self._members.meta,
            members=self._members.digests,
            inventory=self._members.inventory.finish(),
            checksum_keys=read_key_ids(self.sealed_sums),
        )

    @property
    def _location(self) -> str:
        if not self._decompressed_size:
            return "inside the gzip header"
        return "before the end of its gzip stream" if self._tar.ended else self._tar.location

    def _feed(self, chunk: bytes, step: int) -> Iterator[None]:
        """Hash a chunk, and decompress it `step` bytes at a time. The first bytes select the decompressor."""
        self.size += len(chunk)
        self._digest.update(chunk)
        earlier_bytes = self._first_bytes
        if len(earlier_bytes) < SNIFF_BYTES:
            self._first_bytes += chunk[: SNIFF_BYTES - len(earlier_bytes)]
            if not GZIP_MAGIC.startswith(self._first_bytes[: len(GZIP_MAGIC)]):
                raise ArchiveError(READING_ARCHIVE, "the data is not gzip")
            if UNCOMPRESSED_GZIP_PATTERN.match(self._first_bytes):
                self._gzip = igzip_lib.IgzipDecompressor(igzip_lib.DECOMP_GZIP)
                chunk = earlier_bytes + chunk
        view = memoryview(chunk)
        for start in range(0, len(chunk), step):
            if self._gzip.eof:
                raise ArchiveError(READING_ARCHIVE, "there is extra data after the gzip stream")
            yield from self._decompress(view[start : start + step], 2 * step)
        if not self._decompressed_size and self.size > MAX_GZIP_HEADER_BYTES:
            raise ArchiveError(
                READING_ARCHIVE, f"nothing can be unpacked from the first {MAX_GZIP_HEADER_BYTES:,} bytes"
            )

    def _decompress(self, compressed: memoryview | bytes, limit: int) -> Iterator[None]:
        """Decompress into the tar reader, and yield after each output of at most `limit` bytes."""
        has_more_output = True
        while has_more_output:
            try:
                data = self._gzip.decompress(compressed, limit)
            except (zlib.error, igzip_lib.error) as error:  # type: ignore[misc]  # its stub is wrong
                why = f"the gzip stream is corrupt within its first {self.size:,} bytes"
                raise ArchiveError(READING_ARCHIVE, why, details=str(error)) from error
            self._decompressed_size += len(data)
            if self._decompressed_size > RATIO_EXEMPT_BYTES + MAX_COMPRESSION_RATIO * self.size:
                why = (
                    "the archive unpacks to more than "
                    f"{MAX_COMPRESSION_RATIO} times its size, unlike a snapshot"
                )
                raise ArchiveError(READING_ARCHIVE, why)
            self._tar.feed(data)
            yield
            has_more_output = len(data) == limit and not self._gzip.eof
            compressed = getattr(self._gzip, "unconsumed_tail", b"")  # ISA-L buffers the rest itself
        if self._gzip.unused_data:
            raise ArchiveError(READING_ARCHIVE, "there is extra data after the gzip stream")
        if self._gzip.eof:
            self._tar.finish()


def peek_meta(chunks: Iterator[bytes]) -> tuple[list[bytes], SnapshotMeta | None]:
    """Read chunks until `meta.json` is parsed, and return the consumed chunks and the metadata.

    The metadata is None if the stream is not an archive.
    """
    reader = ArchiveReader(with_inventory=False)
    consumed = []
    for chunk in chunks:
        consumed.append(chunk)
        for start in range(0, len(chunk), SMALL_STEP_BYTES):
            try:
                reader.feed(chunk[start : start + SMALL_STEP_BYTES])
            except ArchiveError:
                return consumed, reader.meta
            if reader.meta is not None:
                return consumed, reader.meta
    return consumed, None
