"""Builds snapshot archives like those that servers send: for the development server, tests, benchmarks.

The format is what OpenBao 2.4.4 and Vault 1.21 write: a gzip'd tar of `meta.json`, `state.bin`,
`SHA256SUMS`, `SHA256SUMS.sealed`. `state.bin` is records, each a protobuf varint length and a
message {1: key, 2: value}.
"""

import hashlib
import tarfile
import zlib
from collections.abc import Callable, Iterable, Iterator

import msgspec

from bao_backup.core.snapshot.contents import Server

Record = tuple[bytes, bytes]
#: A collection that can be iterated twice, or a function that returns a new iterator each time.
Records = Iterable[Record] | Callable[[], Iterator[Record]]

BLOCK_SIZE = 512
SUFFRAGES = ("Voter", "Nonvoter", "Staging")
WRITE_SIZE = 1 << 20


def build_archive(
    records: Records,
    *,
    index: int = 1,
    term: int = 1,
    servers: Iterable[Server] = (),
    sealed: bytes | Callable[[bytes], bytes] = b"sealed by the barrier",
    configuration_index: int = 1,
    mtime: int = 0,
    level: int = 6,
) -> Iterator[bytes]:
    """Stream a complete archive in constant memory.

    Args:
        records: iterated twice (once for the size), so never a plain iterator.
        index: the index of the last Raft log entry.
        term: the term of that entry.
        servers: the Raft configuration.
        sealed: the body of `SHA256SUMS.sealed`, which a real server's seal encrypts, or a function that makes
            it from the body of `SHA256SUMS`.
        configuration_index: the index of the log entry with the Raft configuration.
        mtime: the modification time of the tar members, in seconds since 1970.
        level: the gzip compression level; 0 stores without compressing.
    """
    compressor = zlib.compressobj(level, zlib.DEFLATED, 31)
    tar = build_tar(records, index, term, servers, sealed, mtime, configuration_index)
    for block in coalesce(tar):
        if compressed := compressor.compress(block):
            yield compressed
    yield compressor.flush()


def build_tar(
    records: Records,
    index: int,
    term: int,
    servers: Iterable[Server],
    sealed: bytes | Callable[[bytes], bytes],
    mtime: int,
    configuration_index: int = 1,
) -> Iterator[bytes]:
    """Stream the uncompressed tar of an archive. See `build_archive` for the arguments."""
    size = sum(len(head) + len(value) for head, value in encode_records(records))
    meta = build_meta(
        size=size, index=index, term=term, servers=servers, configuration_index=configuration_index
    )
    yield from tar_member("meta.json", meta, mtime)

    yield tar_header("state.bin", size, mtime)
    digest = hashlib.sha256()
    for head, value in encode_records(records):
        digest.update(head)
        digest.update(value)
        yield head
        yield value
    yield bytes(-size % BLOCK_SIZE)

    sums = build_sums({"meta.json": hashlib.sha256(meta).hexdigest(), "state.bin": digest.hexdigest()})
    yield from tar_member("SHA256SUMS", sums, mtime)
    yield from tar_member("SHA256SUMS.sealed", sealed(sums) if callable(sealed) else sealed, mtime)
    yield bytes(2 * BLOCK_SIZE)


def build_meta(
    *, size: int, index: int, term: int, servers: Iterable[Server] = (), configuration_index: int = 1
) -> bytes:
    """Encode `meta.json` as the Raft library does: Go's names, suffrage as a number, a final newline."""
    raft_servers = [
        {"Suffrage": SUFFRAGES.index(server.suffrage), "ID": server.id, "Address": server.address}
        for server in servers
    ]
    meta = {
        "Version": 1,
        "ID": "bolt-snapshot",
        "Index": index,
        "Term": term,
        "Peers": None,
        "Configuration": {"Servers": raft_servers},
        "ConfigurationIndex": configuration_index,
        "Size": size,
    }
    return msgspec.json.encode(meta) + b"\n"


def build_sums(digests: dict[str, str]) -> bytes:
    """Encode `SHA256SUMS`: a line for each member, as sha256sum writes it."""
    return "".join(f"{digest}  {name}\n" for name, digest in digests.items()).encode()


def encode_records(records: Records) -> Iterator[Record]:
    """Yield each record as its encoded header and its value, which is not copied."""
    for key, value in records() if callable(records) else records:
        inner = b"\x0a" + varint(len(key)) + key
        if value:  # protobuf leaves out an empty field
            inner += b"\x12" + varint(len(value))
        yield varint(len(inner) + len(value)) + inner, value


def varint(number: int) -> bytes:
    """Encode a protobuf varint: seven bits per byte, lowest first, the high bit set on all but the last."""
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)
    return bytes(out)


def tar_member(name: str, body: bytes, mtime: int = 0) -> Iterator[bytes]:
    """Yield the header, body and padding of a tar member."""
    yield tar_header(name, len(body), mtime)
    yield body
    yield bytes(-len(body) % BLOCK_SIZE)


def tar_header(name: str, size: int, mtime: int = 0) -> bytes:
    """Build a header in the form that servers use: a USTAR block, after a PAX header from 8 GiB on."""
    member = tarfile.TarInfo(name)
    member.size = size
    member.mtime = mtime
    member.mode = 0o600
    return member.tobuf(tarfile.PAX_FORMAT)


def coalesce(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Join small pieces, since copying is cheaper than a call to zlib for each."""
    buffer: list[bytes] = []
    size = 0
    for piece in pieces:
        buffer.append(piece)
        size += len(piece)
        if size >= WRITE_SIZE:
            yield b"".join(buffer)
            buffer.clear()
            size = 0
    yield b"".join(buffer)
