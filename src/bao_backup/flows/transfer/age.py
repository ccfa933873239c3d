"""Encrypts and decrypts streams in the age format, in constant memory."""

from __future__ import annotations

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
from bao_backup.flows.transfer.handoff import BackgroundDigest
from bao_backup.flows.transfer.pipeline import Proven
from bao_backup.ports.keys import Identity

AGE_MAGIC = b"age-encryption.org/v1\n"
#: The limits of a header. 16 recipients with the largest accepted key, RSA of 4096 bits, need 12 KiB in 210
#: lines. The library parses the header again after each line, and answers no signal meanwhile, so its time
#: grows with the product of both.
MAX_HEADER_BYTES = 32 * 1024
MAX_HEADER_LINES = 512
#: The last line of a header.
_HEADER_END = re.compile(rb"\n---[^\n]*\n")


class Tally:
    """The size and the digest of the chunks that have passed."""

    def __init__(self, digest: Digest | None = None) -> None:
        self._digest = digest or hashlib.sha256()
        self.size = 0
        #: Whether their source has ended.
        self.ended = False

    def count(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the chunks, and count them."""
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


def encrypted(snapshot: Proven, recipients: tuple[str, ...]) -> Proven:
    """The snapshot as an age file; without recipients, as it is. It ends only if the snapshot is whole."""
    if not recipients:
        yield from snapshot
        return
    found: list[Contents] = []

    def chunks() -> Iterator[bytes]:
        for each in snapshot:
            if isinstance(each, bytes):
                yield each
            else:
                found.append(each)

    with closing(snapshot), closing(BackgroundDigest()) as digest:
        tally = Tally(digest)
        with closing(encrypt(chunks(), recipients)) as ciphertext:
            yield from tally.count(ciphertext)
        if not found:
            raise InternalError("encrypt", "the chunks ended without verified contents")
        yield EncryptedContents(**asdict(found[0]), stored=tally.fingerprint, recipients=recipients)


def encrypt(chunks: Iterable[bytes], recipients: Sequence[str]) -> Generator[bytes, None, None]:
    """Yield an age file of the chunks. Errors of `chunks` pass unchanged."""
    import pyrage  # noqa: PLC0415 - most runs start without it

    def failed(error: BaseException) -> Exception:
        return ConfigurationError("encrypt the backup", str(error), hint="check encryption.recipients")

    try:
        keys = [parse_recipient(each) for each in recipients]
    except ValueError as error:
        raise failed(error) from None
    return _pumped(lambda pipe: pyrage.encrypt_io(pipe, pipe, keys), chunks, failed)


def decrypt(chunks: Iterable[bytes], identities: Sequence[object], name: str) -> Generator[bytes, None, None]:
    """Yield what the age file `name` holds. Only a normal end means that it is complete.

    Raises IdentityError if no identity fits its header, and ArchiveError. Errors of `chunks` pass unchanged.
    """
    import pyrage  # noqa: PLC0415 - most runs start without it

    given = as_identities(identities)
    keys = [key for identity in given for key in identity.keys]

    def failed(error: BaseException) -> Exception:
        if isinstance(error, pyrage.DecryptError) and "No matching keys" in str(error):
            return none_fits(f"decrypt {name}", "not checked: none of the given identities matches", given)
        if isinstance(error, pyrage.DecryptError | OSError):
            return ArchiveError(f"decrypt {name}", "not a complete age file", details=str(error))
        return InternalError.unforeseen(f"decrypt {name}", error)

    return _pumped(
        lambda pipe: pyrage.decrypt_io(pipe, pipe, keys), _with_bounded_header(chunks, name), failed
    )


def _with_bounded_header(chunks: Iterable[bytes], name: str) -> Iterator[bytes]:
    """Yield the chunks, but none before the header has ended within its limits. Raises ArchiveError."""
    rest, head = iter(chunks), b""
    for chunk in rest:
        head += chunk
        end = _HEADER_END.search(head, 0, MAX_HEADER_BYTES)
        size = end.end() if end else len(head)
        if not AGE_MAGIC.startswith(head[: len(AGE_MAGIC)]):
            # The library would also take ASCII armor, in which the header cannot be measured.
            raise ArchiveError(
                f"decrypt {name}", "not a complete age file", details="the age header is missing"
            )
        if size > MAX_HEADER_BYTES or head.count(b"\n", 0, size) > MAX_HEADER_LINES:
            limits = f"{MAX_HEADER_BYTES // 1024} KiB and {MAX_HEADER_LINES} lines"
            why = f"not a complete age file: its header exceeds {limits}"
            raise ArchiveError(f"decrypt {name}", why)
        if end:
            break
    yield head
    yield from rest


def as_identities(identities: Sequence[object]) -> Sequence[Identity]:
    """The identities of a run's context, which other modules only pass on."""
    return cast("Sequence[Identity]", identities)


def none_fits(doing: str, why: str, identities: Sequence[object], hint: str | None = None) -> IdentityError:
    """The error for identities that do not fit. It names their entries that could not be tried."""
    incomplete = [identity for identity in as_identities(identities) if identity.problems]
    untried = "".join(f"; in {identity.name}, {', and '.join(identity.problems)}" for identity in incomplete)
    return IdentityError(doing, why + untried, hint=incomplete[0].hint if incomplete else hint)


def can_decrypt(identities: Sequence[object], recipients: Sequence[str]) -> bool:
    """Whether one of the identities belongs to one of the recipients."""
    try:
        return b"".join(decrypt(encrypt([b"probe"], recipients), identities, "a probe")) == b"probe"
    except ConfigurationError:  # also without recipients, or with an invalid one
        return False


class _Pipe:
    """The file that the library reads and writes in its thread. Output leaves when input is used up."""

    def __init__(self) -> None:
        #: None: give up.
        self.inputs: SimpleQueue[bytes | None] = SimpleQueue()
        #: The output so far, and whether the library wants more input.
        self.outputs: SimpleQueue[tuple[bytes, bool] | BaseException] = SimpleQueue()
        self._input, self._ended = io.BytesIO(), False
        self._written: list[bytes] = []

    def read(self, size: int = -1) -> bytes:
        data = self._input.read(size)
        if data or self._ended:
            return data
        self._hand_over(more=True)
        chunk = self.inputs.get()
        if chunk is None:
            raise OSError("abandoned")
        self._input, self._ended = io.BytesIO(chunk), not chunk
        return self._input.read(size)

    def write(self, data: bytes) -> int:
        self._written.append(data)
        return len(data)

    def flush(self) -> None:
        """Output leaves at the next read."""

    def run(self, work: Callable[[Any], object]) -> None:
        try:
            work(self)
        except BaseException as error:  # noqa: BLE001 - raised where the output is taken
            self.outputs.put(error)
        else:
            self._hand_over(more=False)

    def _hand_over(self, *, more: bool) -> None:
        written, self._written = self._written, []
        self.outputs.put((b"".join(written), more))


def _pumped(
    work: Callable[[Any], object], chunks: Iterable[bytes], failed: Callable[[BaseException], Exception]
) -> Generator[bytes, None, None]:
    """Turn the library's loop over files into a generator.

    The chunks are taken in the caller's thread, so that the library never sees, and wraps, their errors.
    """
    pipe, source = _Pipe(), filter(None, chunks)
    thread = threading.Thread(target=pipe.run, args=(work,), name="age", daemon=True)
    thread.start()
    try:
        more = True
        while more:
            chunk = next(source, b"")
            done = pipe.outputs.get()
            if isinstance(done, BaseException):
                raise failed(done) from done
            output, more = done
            if chunk and not more:
                raise failed(OSError("unexpected data after the end"))
            pipe.inputs.put(chunk)
            if output:
                yield output
    finally:
        pipe.inputs.put(None)
        thread.join()
