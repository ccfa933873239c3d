"""Builds the copy that a drill restores: resealed with temporary keys, without audit devices and quotas."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO, NamedTuple

from bao_backup.core.barrier.reseal import ShamirSeal
from bao_backup.core.drill.survey import Survey
from bao_backup.core.errors.drill import DrillInconclusiveError
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.flows.barrier.entries import RecordStream
from bao_backup.flows.barrier.reseal import ResealedArchive, reseal
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.verify.source import SnapshotSource

_CHUNK_BYTES = 1 << 20
DISK_SPACE_HINT = (
    "this is not a problem with the backup; set TMPDIR to a folder with room for four times the backup's size"
)


class DrillKeys(NamedTuple):
    """The keys for a drill beyond the level Loaded."""

    #: The backup's open barrier.
    unsealed: Unsealed
    #: Creates a seal with one new key that only the drill has.
    new_seal: Callable[[], ShamirSeal]


class PreparedCopy(NamedTuple):
    """A verified backup, and its copy for the drill, which is not written yet."""

    archive: ResealedArchive
    survey: Survey
    #: The copy's unseal key, and those of its sealable namespaces by path. Parents come first.
    key: bytes
    namespace_keys: dict[str, bytes]


def prepare_copy(source: SnapshotSource, keys: DrillKeys) -> PreparedCopy:
    """Verify the backup with its keys, and prepare the copy for the drill.

    The copy opens with the drill's own keys, whatever seals the backup has. So the drill's server needs
    neither the production keys nor a key service.
    """
    unsealed = keys.unsealed
    survey = Survey(unsealed.keyrings)
    for batch in RecordStream(source):
        for path, value in batch:
            survey.add(path, value)
    overrides: dict[bytes, bytes | None] = dict.fromkeys(survey.omitted_paths)
    keyrings = {"": unsealed.keyrings.root}
    namespace_keys = {}
    for name, namespace in unsealed.namespaces.items():
        plaintext = namespace.seal_key.decrypt(namespace.barrier.blobs)
        if plaintext is None:
            raise KeysRefusedError(f"open the namespace {name}", "the namespace's key no longer opens it")
        ancestors = [ancestor for ancestor in keyrings if name.startswith(ancestor)]
        parent = keyrings[max(ancestors, key=len)]
        seal = keys.new_seal()
        overrides |= seal.namespace_replacements(namespace.barrier, plaintext, namespace.keyring, parent)
        keyrings[name] = namespace.keyring
        namespace_keys[name] = seal.shares[0]
    seal = keys.new_seal()
    return PreparedCopy(reseal(source, unsealed, seal, overrides), survey, seal.shares[0], namespace_keys)


class SnapshotCopy:
    """A snapshot in a temporary file, which can be read several times."""

    def __init__(self, file: IO[bytes], chunks: Iterator[bytes], cancellation: Cancellation) -> None:
        """Write the chunks into `file`, which must be empty. Raises DrillInconclusiveError."""
        self._file = file
        for chunk in chunks:
            cancellation.raise_if_cancelled()
            with translate_file_errors():
                file.write(chunk)
                file.flush()
        self.size = file.tell()

    def chunks(self) -> Iterator[bytes]:
        """Yield the snapshot's bytes, from the beginning."""
        self._file.seek(0)
        while chunk := self._file.read(_CHUNK_BYTES):
            yield chunk


@contextmanager
def translate_file_errors() -> Iterator[None]:
    """Translate an OSError from the drill's temporary files into DrillInconclusiveError."""
    try:
        yield
    except OSError as error:
        why = (error.strerror or type(error).__name__).lower()
        raise DrillInconclusiveError(
            "write the drill's temporary files", why, hint=DISK_SPACE_HINT
        ) from error
