"""A snapshot in a store or a file, with what is needed to verify it and to record damage."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from bao_backup.core import shell
from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, folder_of, parse_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.unmanaged import is_backup_key, is_own_folder
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import target_options
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.printed_target import folder_options, target_for_commands
from bao_backup.flows.storage.read import Readable, read_receipt


@dataclass(frozen=True)
class DamageRecorder:
    """The settings for signing a `damaged` mark, and for the hints in the error."""

    #: The store's settings, for the commands that messages print.
    target: Target | None = None
    #: Loads the key that signs the record. It is called only when there is damage.
    signing_key: Callable[[], SigningKey | None] | None = None
    #: Given a backup's key, returns how to repair it from another target with a good copy, or "".
    describe_repair: Callable[[str], str] = lambda _key: ""
    #: The folder or file with the store's credentials, for the same commands. Empty: the environment.
    credentials: str = ""
    #: The target's name in the document, for the same commands.
    target_name: str = PRIMARY
    #: Whether damage is only reported, and no mark is written.
    read_only: bool = False
    #: Like `describe_repair`, but it waits for slow targets, so that a decision can rest on it.
    describe_good_copy: Callable[[str], str] = lambda _key: ""


@dataclass(frozen=True)
class SnapshotSource:
    """A stored snapshot that can be read several times, with `reader.read_chunks`."""

    store: Readable
    #: The object's metadata when it was found. Reads fail if it has changed since.
    stored: Stored
    context: RunContext
    #: None for a file, and for an object without a receipt. Neither counts as good, so nothing is recorded.
    receipt: Receipt | None = None
    recorder: DamageRecorder | None = None
    #: `read_chunks` appends its errors, so that `flows.targets.failover` knows which copy failed.
    failures: list[BaoBackupError] | None = field(default=None, compare=False)
    #: All of the object's chunks, if they were fetched already. They match the receipt, if there is one.
    #: A read that confirms damage still goes to the store.
    prefetched: Sequence[bytes] = field(default=(), compare=False, repr=False)

    @property
    def name(self) -> str:
        """The path, or the store's location with the key, for messages."""
        return f"{self.store.location}/{self.stored.key}" if self.store.location else self.stored.key

    def command(self, name: str, *arguments: str) -> str:
        """Format the shell command `bao-backup NAME ARGUMENTS`, with the options that select this store."""
        recorder = self.recorder or DamageRecorder()
        options: list[str] = []
        if recorder.target and is_backup_key(self.stored.key):
            options = folder_options(recorder.target, folder_of(self.stored.key), recorder.credentials)
        elif recorder.target:
            options = target_options(target_for_commands(recorder.target), recorder.credentials)
        return shell.join(("bao-backup", name, *options, *arguments))


def may_record(source: SnapshotSource) -> bool:
    """Whether the result of a check may be written next to this backup. See `is_own_folder`.

    A regular backup with a receipt needs no request. Raises StorageError.
    """
    folder = folder_of(source.stored.key)
    name = parse_key(source.stored.key, folder)
    if name and source.receipt and name.kind not in EXPLICIT_ONLY_KINDS:
        return True
    return is_own_folder(build_catalog(source.store.list(folder), folder))


def find_object(store: Readable, key: str, recorder: DamageRecorder) -> Stored:
    """Return the object's metadata. If it is missing, the error's hint names a target that still has it."""
    try:
        return store.head(key)
    except ObjectNotFoundError as error:
        if repair := recorder.describe_repair(key):
            raise ObjectNotFoundError(error.doing, error.why, hint=repair) from error
        raise


def find_receipt(store: Readable, key: str) -> Receipt | None:
    """Read the receipt of the object `key`, or return None if it has none. Raises like `read_receipt`."""
    if not store.location or not is_backup_key(key):
        return None  # a file, or another tool's snapshot: a .json next to it is not a receipt
    try:
        return read_receipt(store, key)
    except ObjectNotFoundError:
        return None


def open_source(
    store: Readable, stored: Stored, context: RunContext, recorder: DamageRecorder | None = None
) -> SnapshotSource:
    """Open a snapshot with its receipt. An unreadable receipt only warns: the backup may be intact."""
    try:
        receipt = find_receipt(store, stored.key)
    except (StorageError, VerificationError) as error:
        receipt = None
        context.reporter.report(
            f"warning: {stored.key} is verified against its internal checksums only: {error.summary}"
        )
    return SnapshotSource(store, stored, context, receipt, recorder)
