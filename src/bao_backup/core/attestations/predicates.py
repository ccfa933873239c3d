"""The predicates of attestations: what each kind records about a backup.

Each has a `time`, which is also in its object's key, so an attestation that is copied to a key with another
time does not count. `core.attestations.opened` has the predicate of `opened`. `docs/reference/formats.md`
documents the fields.
"""

from datetime import datetime

from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.snapshot.inventory_diff import AreaChange
from bao_backup.core.values import Moment, Value


class PreviousReceipt(Value, frozen=True, kw_only=True):
    """A link to the receipt that was the newest when a new one was signed."""

    key: str
    #: The digest of the receipt's bytes.
    sha256: str


class SignedReceipt(Value, frozen=True, kw_only=True):
    """`taken`: a run made the backup."""

    receipt: Receipt
    previous: PreviousReceipt | None = None

    @property
    def time(self) -> datetime | None:
        """The end of the run. None for the receipts that `verify` writes, which nobody signs."""
        return self.receipt.finished


class VerifiedPredicate(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`verified`: every stored byte was read back, and matches the receipt."""

    time: Moment
    size: int
    #: Whether an encrypted backup was decrypted, too, and held the receipt's snapshot.
    decrypted: bool = False
    tool: str


class DamagedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`damaged`: the stored bytes are not a complete snapshot, or do not match the receipt."""

    #: The modification time of the damaged object. The mark also applies to a rewritten object, until that is
    #: verified.
    time: Moment
    found: Moment
    #: As in `docs/reference/errors.md`.
    reason: str
    message: str
    tool: str


class UndoneBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`undone`: a restore removed data that this backup holds. It was the newest backup at that time."""

    #: The end of the restore.
    time: Moment
    #: The name of the backup or the file that was restored.
    restored: str
    #: The counts in this backup, and in the restored one.
    areas: tuple[AreaChange, ...]
    #: The Raft addresses of the servers that were overwritten. Empty if they are unknown.
    servers: tuple[str, ...] = ()
    tool: str


class PastRestore(Value, frozen=True, kw_only=True):
    """The restore that probably caused a loss."""

    time: Moment
    restored: str


class ShrunkBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`shrunk`: mounts lost most entries since the previous backup. `bao-backup accept` deletes the mark."""

    time: Moment
    #: The key of the previous backup.
    previous: str
    areas: tuple[AreaChange, ...]
    #: None unless a restore accounts for the whole loss.
    restore: PastRestore | None = None
    tool: str


class ForkSide(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One side of a fork: a backup's position in its cluster's Raft log."""

    index: int
    term: int
    #: The addresses of its Raft servers. A restored copy may have the same names.
    servers: tuple[str, ...]


class ForkedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`forked`: its Raft index is behind the previous backup's. `bao-backup accept` deletes the mark."""

    time: Moment
    #: The key of the previous backup.
    previous: str
    before: ForkSide
    after: ForkSide
    tool: str


class FallbackBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`fallback` and `relayed`: a fallback target took the backup.

    Both attestations take effect as soon as their keys appear in a listing, whatever their content.
    """

    #: The end of that run.
    time: Moment
    tool: str


class DrilledBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`drilled`: the backup was restored into an isolated server."""

    #: The end of the drill.
    time: Moment
    passed: bool
    #: The level that the drill reached: `Loaded`, `Unsealed` or `Answered`. Empty if it did not load the
    #: backup.
    level: str = ""
    #: From the empty folder to the last step: the measured recovery time.
    seconds: float
    server_version: str = ""
    #: "OpenBao" or "Vault": the drill's server, and the one that made the backup. Empty if it is unknown.
    product: str = ""
    backup_product: str = ""
    #: The coverage of a passed drill, as in its result. Older attestations omit these fields.
    canaries: tuple[str, ...] = ()
    records: int = 0
    records_held: int = 0
    mounts: int = 0
    mounts_answered: int = 0
    not_checked: tuple[str, ...] = ()
    #: Why it failed, as in `docs/reference/errors.md`.
    reason: str = ""
    message: str = ""
    tool: str


class ResealedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`resealed`: this backup is a copy of another one, under new unseal keys that open it."""

    time: Moment
    #: The key and the SHA-256 of the original.
    original: str
    original_sha256: str
    tool: str


class DiscardedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """`discarded`: a user deleted the backup because it was bad, or no longer needed."""

    time: Moment
    by: str
    #: The reason that the user gave.
    reason: str
    #: What was wrong with it: a reason of `docs/reference/errors.md`, and its message.
    damage: str
    message: str
    tool: str
