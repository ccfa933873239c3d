"""Encrypts and decrypts streams in the age format, in constant memory."""

import hashlib
import io
import re
import threading
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from queue import SimpleQueue
from typing import Any, cast

from msgspec.structs import asdict

from bao_backup.core.catalog.receipt import EncryptedContents, Fingerprint
from bao_backup.core.documents.encryption import parse_recipient
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.snapshot.reader import Digest
from bao_backup.flows.transfer.chunk_queue import BackgroundDigest
from bao_backup.flows.transfer.pipeline import VerifiedStream
from bao_backup.ports.keys import Identity

AGE_MAGIC = b"age-encryption.org/v1\n"
#: The limits of a header. 16 recipients with the largest accepted key, RSA of 4096 bits, need 12 KiB in 210
#: lines. The library parses the header again after each line, and handles no signal meanwhile, so its time
#: grows with the product of both.
MAX_HEADER_BYTES = 32 * 1024
MAX_HEADER_LINES = 512
#: The last line of a header.
_HEADER_END_PATTERN = re.compile(rb"\n---[^\n]*\n")


class StreamMeter:
    """Tracks the size and SHA-256 of a stream of chunks."""

    def __init__(self, digest: Digest | None = None) -> None:
        self._digest = digest or hashlib.sha256()
        self.size = 0
        #: Whether the stream was read to its end.
        self.ended = False

    def count(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the chunks, adding each to the size and the digest."""
        for chunk in chunks:
            self._digest.update(chunk)
            self.size += len(chunk)
            yield chunk
        self.ended = True

    @property
    def sha256(self) -> str:
        """The digest so far."""
        return self._digest.hexdigest()

    @property
    def fingerprint(self) -> Fingerprint:
        """The size and the digest so far."""
        return Fingerprint(self.size, self.sha256)


def encrypt_snapshot(snapshot: VerifiedStream, recipients: tuple[str, ...]) -> VerifiedStream:
    """Encrypt a snapshot stream with age. Without recipients, pass the stream through unchanged.

    Like the input, the output consists of chunks of bytes and a final `Contents` item that describes the
    verified snapshot. Encryption adds the recipients and the ciphertext's size and digest to that item. The
    stream ends normally only if the snapshot was verified.
    """
    if not recipients:
        yield from snapshot
        return
    contents: list[Contents] = []

    def chunks() -> Iterator[bytes]:
        for item in snapshot:
            if isinstance(item, bytes):
                yield item
            else:
                contents.append(item)

    with closing(snapshot), closing(BackgroundDigest()) as digest:
        meter = StreamMeter(digest)
        with closing(encrypt(chunks(), recipients)) as ciphertext:
            yield from meter.count(ciphertext)
        if not contents:
            raise InternalError("encrypt", "the chunks ended without verified contents")
        yield EncryptedContents(**asdict(contents[0]), stored=meter.fingerprint, recipients=recipients)


def encrypt(chunks: Iterable[bytes], recipients: Sequence[str]) -> Generator[bytes]:
    """Encrypt chunks into an age stream. Errors raised by `chunks` propagate unchanged."""
    import pyrage  # noqa: PLC0415 - most runs start without it

    def translate_error(error: BaseException) -> Exception:
        return ConfigurationError("encrypt the backup", str(error), hint="check encryption.recipients")

    try:
        keys = [parse_recipient(recipient) for recipient in recipients]
    except ValueError as error:
        raise translate_error(error) from None
    return _stream_through(lambda pipe: pyrage.encrypt_io(pipe, pipe, keys), chunks, translate_error)


def decrypt(chunks: Iterable[bytes], identities: Sequence[object], name: str) -> Generator[bytes]:
    """Decrypt the chunks of an age file. The plaintext is complete only if the generator ends normally.

    `identities` hold the private keys, and `name` identifies the file in errors. Raises IdentityError if no
    identity matches the header, and ArchiveError for an invalid file. Errors raised by `chunks` propagate
    unchanged.
    """
    import pyrage  # noqa: PLC0415 - most runs start without it

    age_identities = as_identities(identities)
    keys = [key for identity in age_identities for key in identity.keys]

    def translate_error(error: BaseException) -> Exception:
        if isinstance(error, pyrage.DecryptError) and "No matching keys" in str(error):
            return no_matching_identity_error(
                f"decrypt {name}", "not checked: none of the given identities matches", age_identities
            )
        if isinstance(error, pyrage.DecryptError | OSError):
            return ArchiveError(f"decrypt {name}", "not a complete age file", details=str(error))
        return InternalError.from_exception(f"decrypt {name}", error)

    return _stream_through(
        lambda pipe: pyrage.decrypt_io(pipe, pipe, keys), _with_bounded_header(chunks, name), translate_error
    )


def _with_bounded_header(chunks: Iterable[bytes], name: str) -> Iterator[bytes]:
    """Yield the chunks after checking that the age header is within its limits. Raises ArchiveError."""
    source = iter(chunks)
    head = b""
    for chunk in source:
        head += chunk
        header_end = _HEADER_END_PATTERN.search(head, 0, MAX_HEADER_BYTES)
        header_size = header_end.end() if header_end else len(head)
        if not AGE_MAGIC.startswith(head[: len(AGE_MAGIC)]):
            # The library would also take ASCII armor, in which the header cannot be measured.
            raise ArchiveError(
                f"decrypt {name}", "not a complete age file", details="the age header is missing"
            )
        if header_size > MAX_HEADER_BYTES or head.count(b"\n", 0, header_size) > MAX_HEADER_LINES:
            limits = f"{MAX_HEADER_BYTES // 1024} KiB and {MAX_HEADER_LINES} lines"
            why = f"not a complete age file: its header exceeds {limits}"
            raise ArchiveError(f"decrypt {name}", why)
        if header_end:
            break
    yield head
    yield from source


def as_identities(identities: Sequence[object]) -> Sequence[Identity]:
    """Cast age identities (private keys) to `Identity`. Other modules pass them around as `object`."""
    return cast("Sequence[Identity]", identities)


def no_matching_identity_error(
    doing: str, why: str, identities: Sequence[object], hint: str | None = None
) -> IdentityError:
    """Return the error for a backup that none of the age identities (private keys) can decrypt.

    If an identity has keys that could not be loaded, those problems are appended to `why`, and the first such
    identity's hint replaces `hint`.
    """
    incomplete = [identity for identity in as_identities(identities) if identity.problems]
    untried = "".join(f"; in {identity.name}, {', and '.join(identity.problems)}" for identity in incomplete)
    return IdentityError(doing, why + untried, hint=incomplete[0].hint if incomplete else hint)


def can_decrypt(identities: Sequence[object], recipients: Sequence[str]) -> bool:
    """Return whether any of the identities matches any of the recipients, by a trial encryption."""
    try:
        return b"".join(decrypt(encrypt([b"probe"], recipients), identities, "a probe")) == b"probe"
    except ConfigurationError:  # also without recipients, or with an invalid one
        return False


class _Pipe:
    """The file object that pyrage reads and writes in its own thread.

    Buffered output is handed to the caller whenever the input runs out.
    """

    def __init__(self) -> None:
        #: An empty chunk ends the input, and None aborts.
        self.inputs: SimpleQueue[bytes | None] = SimpleQueue()
        #: The output so far, and whether the library wants more input.
        self.outputs: SimpleQueue[tuple[bytes, bool] | BaseException] = SimpleQueue()
        self._input = io.BytesIO()
        self._ended = False
        self._written: list[bytes] = []

    def read(self, size: int = -1) -> bytes:
        """Read input for pyrage. When the chunk is used up, hand over the output and wait for the next."""
        data = self._input.read(size)
        if data or self._ended:
            return data
        self._emit_output(needs_input=True)
        chunk = self.inputs.get()
        if chunk is None:
            raise OSError("abandoned")
        self._input = io.BytesIO(chunk)
        self._ended = not chunk
        return self._input.read(size)

    def write(self, data: bytes) -> int:
        self._written.append(data)
        return len(data)

    def flush(self) -> None:
        """Do nothing: output is handed over when the input runs out."""

    def run(self, work: Callable[[Any], object]) -> None:
        """Call `work` with this pipe, then queue its remaining output or its exception for the caller."""
        try:
            work(self)
        except BaseException as error:  # noqa: BLE001 - raised in the consuming thread
            self.outputs.put(error.with_traceback(None))  # which would keep this pipe and its chunk alive
        else:
            self._emit_output(needs_input=False)

    def _emit_output(self, *, needs_input: bool) -> None:
        output = b"".join(self._written)
        self._written = []
        self.outputs.put((output, needs_input))


def _stream_through(
    work: Callable[[Any], object],
    chunks: Iterable[bytes],
    translate_error: Callable[[BaseException], Exception],
) -> Generator[bytes]:
    """Run a file-to-file pyrage call in a thread, feeding it `chunks` and yielding its output.

    The chunks are read in the caller's thread, so that pyrage never sees or wraps their errors.
    """
    pipe = _Pipe()
    source = filter(None, chunks)
    thread = threading.Thread(target=pipe.run, args=(work,), name="age", daemon=True)
    thread.start()
    try:
        needs_input = True
        while needs_input:
            chunk = next(source, b"")
            result = pipe.outputs.get()
            if isinstance(result, BaseException):
                raise translate_error(result) from result
            output, needs_input = result
            if chunk and not needs_input:
                raise translate_error(OSError("unexpected data after the end"))
            pipe.inputs.put(chunk)
            if output:
                yield output
    finally:
        pipe.inputs.put(None)
        thread.join()
