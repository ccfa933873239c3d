"""Detects from its first bytes how another program wrapped a snapshot, and builds the unpack command."""

import binascii
import re
import zlib
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.members import MEMBERS, STATE
from bao_backup.core.snapshot.reader import GZIP_MAGIC, GZIP_WBITS
from bao_backup.core.snapshot.tar import BLOCK_SIZE, ZERO_BLOCK, read_header

#: How many bytes of a file, and of each layer inside it, are inspected.
HEAD_SIZE = 1 << 20
_MAX_DEPTH = 6
_STEP_BYTES = 256
#: Consul's state begins with this header in MessagePack (`agent/consul/fsm/snapshot.go`).
_CONSUL_MAGIC = b"\x81\xa9LastIndex"
#: Names of files that scripts store next to a snapshot.
SIDECAR_PATTERN = re.compile(
    r"\.(json|ya?ml|hcl|txt|log|md5|sha\d*(sum)?|sig|sh)$|(^|/)\.[^/]*$|/$", re.IGNORECASE
)
_PAX_PATH = re.compile(rb"^\d+ path=(.*)$", re.MULTILINE)
_ZIP_ENTRY = re.compile(rb"PK\x03\x04.{22}(..)..", re.DOTALL)
_BASE64 = re.compile(rb"[A-Za-z0-9+/]{16}[A-Za-z0-9+/=\r\n]*")

#: A file in a tar: its name, and its first bytes.
Member = tuple[str, bytes]


class Layer(NamedTuple):
    """One wrapping, and the shell command that removes it."""

    name: str
    #: Writes to standard output.
    command: str
    #: Whether a file is its last argument, so that standard input is free for a passphrase.
    takes_file: bool = False
    #: Whether it can read a pipe.
    streams: bool = True


class Wrapping(NamedTuple):
    """The format of a file, as detected from its first bytes."""

    #: Outermost first. Layers inside an encrypted one cannot be detected.
    layers: tuple[Layer, ...] = ()
    consul: bool = False
    #: Whether the file is a complete tar without a snapshot.
    unrelated: bool = False


#: Armor, or a first packet with an encrypted session key or with compressed data (RFC 9580, 4.2 and 5).
_OPENPGP = (
    rb"-----BEGIN PGP MESSAGE|[\x8c\xc3].[\x04-\x06]|\xa3[\x01-\x03]"
    rb"|(?:\x84.|\x85..|\xc1.|\xc1[\xc0-\xdf].)[\x03\x06]"
)
#: Formats whose content is not inspected.
_OPAQUE_FORMATS = (
    (rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18", Layer("zstd", "zstd -dc")),
    (rb"\xfd7zXZ\x00", Layer("xz", "xz -dc")),
    (rb"BZh[1-9]", Layer("bzip2", "bzip2 -dc")),
    (rb"\x04\x22\x4d\x18", Layer("lz4", "lz4 -dc")),
    (rb"7z\xbc\xaf\x27\x1c", Layer("7-Zip", "7z x -so", takes_file=True, streams=False)),
    (_OPENPGP, Layer("OpenPGP", "gpg --decrypt", takes_file=True)),
    (rb"age-encryption\.org/|-----BEGIN AGE ENCRYPTED", Layer("age", "age --decrypt -i KEY_FILE")),
    (
        rb"Salted__",
        Layer("openssl enc (use the options that encrypted it)", "openssl enc -d -aes-256-cbc -pbkdf2"),
    ),
)


def find_wrapping(head: bytes) -> Wrapping:
    """Detect the wrapping of data that begins with `head`. Empty for a plain snapshot or unknown data."""
    return _detect(head, _MAX_DEPTH) or Wrapping()


def unpack_command(layers: tuple[Layer, ...], file: str) -> str:
    """Return the shell command that unpacks `file` into `unpacked_name(file)`."""
    first, *rest = layers
    steps = [f"{first.command} {'' if first.takes_file else '< '}{_quote_file(file)}"]
    steps += (layer.command for layer in rest)
    return f"{' | '.join(steps)} > {_quote_file(unpacked_name(file))}"


def unpacked_name(file: str) -> str:
    """Return the name of the unpacked file, in the current folder."""
    return f"{file.rpartition('/')[2]}.unpacked"


def _quote_file(file: str) -> str:
    return shell.quote(f"./{file}" if file.startswith("-") else file)


def _detect(data: bytes, depth: int) -> Wrapping | None:
    """Detect up to `depth` layers. Returns None if the data is neither a snapshot nor a known wrapping."""
    if not depth:
        return None
    if data.startswith(GZIP_MAGIC):
        return _detect_in_gzip(data, depth)
    if members := list(_tar_members(data)):
        return _detect_in_tar(members, depth, is_complete=data.endswith(2 * ZERO_BLOCK))
    if _ZIP_ENTRY.match(data):
        command = f"unzip -p /dev/stdin {_find_zip_member(data)}".rstrip()
        return Wrapping((Layer("zip", command, streams=False),))
    if _BASE64.fullmatch(data):
        text = data.translate(None, b"\r\n=")
        inside = _detect(binascii.a2b_base64(text[: len(text) // 4 * 4]), depth - 1)
        wrapping = _add_outer_layer(Layer("base64", "base64 -d"), inside)
        if b"\r" in data:
            wrapping = _add_outer_layer(Layer("Windows line endings", "tr -d '\\r'"), wrapping)
        return wrapping
    return next(
        (Wrapping((layer,)) for magic, layer in _OPAQUE_FORMATS if re.match(magic, data, re.DOTALL)), None
    )


def _add_outer_layer(layer: Layer, inside: Wrapping | None) -> Wrapping | None:
    """Return the wrapping `inside` with `layer` around it, or None if `inside` was not recognised.

    If the command of the next layer cannot read a pipe, only `layer` is returned.
    """
    if inside is None:
        return None
    if inside.layers and not inside.layers[0].streams:
        return Wrapping((layer,))  # the inner layers are detected once the user has unpacked this one
    return inside._replace(layers=(layer, *inside.layers))


def _detect_in_gzip(data: bytes, depth: int) -> Wrapping | None:
    """Detect the wrapping of gzip data. A snapshot's own gzip does not count as a layer."""
    inner = bytearray()
    gzip = zlib.decompressobj(GZIP_WBITS)
    with suppress(zlib.error):  # the output before the damage still shows the format
        for start in range(0, len(data), _STEP_BYTES):
            inner += gzip.decompress(data[start : start + _STEP_BYTES])
            if gzip.eof or len(inner) >= HEAD_SIZE:
                break
    members = list(_tar_members(bytes(inner)))
    if members and _has_snapshot_order(members):
        return Wrapping(consul=_is_consul(members))
    return _add_outer_layer(Layer("gzip", "gzip -dc"), _detect(bytes(inner), depth - 1))


def _detect_in_tar(members: list[Member], depth: int, *, is_complete: bool) -> Wrapping:
    """Detect how a tar wraps a snapshot: as the snapshot's own files, or inside one of its `members`.

    `is_complete` says whether `members` are all files of the tar, so that no snapshot can follow them. At
    most `depth` layers are detected.
    """
    if _has_snapshot_order(members):
        return Wrapping((Layer("tar without gzip", "gzip -c"),), _is_consul(members))
    for name, body in members:
        folder, _, basename = name.rpartition("/")
        if basename in MEMBERS:
            pack = f'tar -czf - -C "$d"/{shell.quote(folder)} {" ".join(MEMBERS)}'
            command = f'(d=$(mktemp -d) && tar -xf - -C "$d" && {pack} && rm -r "$d")'
            return Wrapping((Layer("tar, with the snapshot's files in another order", command),))
        layer = Layer("tar", f"tar -xOf - -- {shell.quote(name)}")
        inside = _add_outer_layer(layer, _detect(body, depth - 1))
        if inside and not inside.unrelated:
            return inside
    if is_complete:
        return Wrapping(unrelated=True)
    return Wrapping((Layer("tar (tar -t lists the names)", "tar -xOf - SNAPSHOT_NAME"),))


def _tar_members(data: bytes) -> Iterator[Member]:
    """Yield the files of a tar that begin within `data`. Yields nothing if it is not a tar."""
    start = 0
    long_name = b""
    with suppress(ArchiveError):
        while len(header := data[start : start + BLOCK_SIZE]) == BLOCK_SIZE:
            member = read_header(header, "")
            size, kind = member.size, member.type
            start += BLOCK_SIZE
            body = data[start : start + size]
            start += size + -size % BLOCK_SIZE
            if kind == b"L":  # GNU: the name of the next member
                long_name = body
            elif kind == b"x":
                match = _PAX_PATH.search(body)
                long_name = match[1] if match else b""
            else:
                prefix = header[345:500].partition(b"\0")[0] if header[262] == 0 else b""
                name = long_name or b"/".join(filter(None, (prefix, header[:100])))
                long_name = b""
                if kind in {b"0", b"\0"}:
                    yield name.partition(b"\0")[0].decode(errors="replace"), body


def _has_snapshot_order(members: list[Member]) -> bool:
    """Whether the members start in a snapshot's order. Later deviations count as damage, not wrapping."""
    names = tuple(name for name, _ in members)
    starts_like_snapshot = names[:2] == MEMBERS[:2][: len(names)]
    is_reordered = set(names) == set(MEMBERS) and names != MEMBERS
    return starts_like_snapshot and not is_reordered


def _is_consul(members: list[Member]) -> bool:
    return dict(members).get(STATE, b"").startswith(_CONSUL_MAGIC)


def _find_zip_member(data: bytes) -> str:
    """Return the shell-quoted name of the first zip member that may be a snapshot, or ""."""
    for entry in _ZIP_ENTRY.finditer(data):
        name = data[entry.end() : entry.end() + int.from_bytes(entry[1], "little")].decode(errors="replace")
        if not SIDECAR_PATTERN.search(name):
            return shell.quote(re.sub("^-", "[-]", name))  # as a pattern, it is not an option
    return ""
