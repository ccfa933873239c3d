"""The receipt: a small JSON object next to each backup. It is written last, and makes the backup count.

Format (version 1): one JSON object with the fields of `Receipt`. Readers accept unknown fields, and refuse
unknown versions.
"""

import math
from datetime import datetime
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import (
    display_id,
    folder_of,
    is_encrypted,
    plain_key,
    relocate_key,
    stored_key,
)
from bao_backup.core.errors.verification import ReceiptVersionError, VerificationError
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents, Inventory, SnapshotMeta
from bao_backup.core.snapshot.inventory_diff import Peak
from bao_backup.core.values import Moment, Value

RECEIPT_VERSION = 1
#: A receipt has a few kilobytes. A larger object is not a receipt.
MAX_RECEIPT_BYTES = 4 * 1024 * 1024
#: age encrypts in chunks, and adds an authentication tag to each.
_AGE_CHUNK_BYTES = 64 * 1024
_AGE_TAG_BYTES = 16


class ClusterIdentity(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The cluster of the snapshot, from its document and from `sys/health`."""

    namespace: str
    name: str
    id: str = ""
    cluster_name: str = ""
    server_version: str = ""


class Verification(Value, frozen=True, kw_only=True, omit_defaults=False):
    """How the stored object was checked, and when."""

    level: VerifyLevel
    time: Moment


class Fingerprint(NamedTuple):
    """The size and the SHA-256 of some bytes."""

    size: int
    sha256: str


class Encryption(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The recipients of an encrypted object, and the size and digest of its plaintext."""

    format: str = "age"
    #: The recipients' public keys. Empty if unknown, as for an adopted backup.
    recipients: tuple[str, ...]
    snapshot_size: int
    snapshot_sha256: str


class EncryptedContents(Contents, frozen=True, kw_only=True):
    """A snapshot's contents, plus the fingerprint and recipients of its encrypted object."""

    stored: Fingerprint
    recipients: tuple[str, ...]


def stored_fingerprint(contents: Contents) -> Fingerprint:
    """Return the fingerprint of the stored object: of the ciphertext, if the snapshot is encrypted."""
    if isinstance(contents, EncryptedContents):
        return contents.stored
    return Fingerprint(contents.size, contents.sha256)


class Receipt(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The record of a completed backup: its size and digests, its cluster, and a summary of its contents."""

    receipt: int = RECEIPT_VERSION
    key: str
    size: int
    sha256: str
    #: None: the object is the snapshot itself.
    encryption: Encryption | None = None
    #: None for backups of other tools, and if the executor died before it wrote the receipt.
    started: Moment | None = None
    #: When the server began to send the snapshot, in the successful attempt. The data is not newer.
    #: None also for one that an earlier version of this program wrote.
    stream_started: Moment | None = None
    finished: Moment | None = None
    slot: Moment | None = None
    #: Identifies the run, so that it recognises its own receipt after a restart.
    nonce: str = ""
    trigger: Trigger | None = None
    cluster: ClusterIdentity
    snapshot: SnapshotMeta
    #: Whether the snapshot was shown to hold the leader's data. None if no run of this version took it.
    leader_check: LeaderCheck | None = None
    members: dict[str, str]
    inventory: Inventory
    verification: Verification
    #: Whether its inventory was compared with the previous backup's. Earlier versions omit the field.
    compared: bool = True
    #: The peak counts of earlier backups, so that a gradual loss adds up even after retention deletes them.
    peaks: tuple[Peak, ...] = ()
    #: The key of the previous good backup, so that a report can distinguish an outage from a deletion. Empty:
    #: there was none. None: unknown, as in adopted and earlier receipts.
    previous: str | None = None
    #: A digest of the run's `trustedKeys`, so that the next run notices a change. Empty without any.
    trust: str = ""
    #: Whether the run had neither a manager nor a receiver, so that the next one still announces a restore.
    unannounced: bool = False
    #: When the object's lock expires, if the target locks objects. The receipt has the same lock.
    locked_until: Moment | None = None
    tool: str
    #: The backup's original folder, if it was read below another path prefix. `key` and `previous` then name
    #: the current locations. `decode_receipt` sets it, and it is never stored.
    moved_from: str | msgspec.UnsetType = msgspec.UNSET

    @property
    def moved(self) -> bool:
        """Whether the backup was moved here from another path prefix.

        Such a backup may belong to another cluster that has the same namespace and name.
        """
        return self.moved_from is not msgspec.UNSET

    def as_written(self) -> Receipt:
        """Return the receipt as it is stored and signed: for a moved backup, with its original keys."""
        if self.moved_from is msgspec.UNSET:
            return self
        return replace(_relocate_receipt(self, self.moved_from), moved_from=msgspec.UNSET)

    @property
    def taken(self) -> datetime | None:
        """When the snapshot's stream started or, if that is unknown, when the run started.

        The stream may start much later than the run, which may wait for a leader and retry.
        """
        return self.stream_started or self.started

    @property
    def stored(self) -> Fingerprint:
        """The fingerprint of the stored object. Checking it needs no decryption key."""
        return Fingerprint(self.size, self.sha256)

    @property
    def plain(self) -> Fingerprint:
        """The fingerprint of the plaintext snapshot. It is the same in every target."""
        encryption = self.encryption
        return (
            Fingerprint(encryption.snapshot_size, encryption.snapshot_sha256) if encryption else self.stored
        )

    @property
    def recipients(self) -> tuple[str, ...]:
        """The public keys that the object is encrypted to, as far as they are known."""
        return self.encryption.recipients if self.encryption else ()

    def fits_size(self, size: int) -> bool:
        """Whether an object of this size may hold the snapshot.

        Two encryptions of one snapshot differ in the size of their headers, so only a read can tell.
        """
        if self.encryption is None:
            return size == self.size
        chunks = math.ceil(self.plain.size / _AGE_CHUNK_BYTES)
        return size > self.plain.size + chunks * _AGE_TAG_BYTES

    def before_encryption(self) -> Receipt:
        """Return the receipt that this backup has in a target without encryption."""
        size, sha256 = self.plain
        return replace(self, key=plain_key(self.key), size=size, sha256=sha256, encryption=None)

    def of_object(self, contents: Contents) -> Receipt:
        """Return this receipt with the key, size and digest of the encrypted object in `contents`.

        The receipt must be that of the plaintext snapshot. It is returned unchanged if `contents` is not
        encrypted.
        """
        if not isinstance(contents, EncryptedContents):
            return self
        size, sha256 = contents.stored
        encryption = Encryption(
            recipients=contents.recipients, snapshot_size=contents.size, snapshot_sha256=contents.sha256
        )
        key = stored_key(self.key, encrypted=True)
        return replace(self, key=key, size=size, sha256=sha256, encryption=encryption)


def _relocate_receipt(receipt: Receipt, folder: str) -> Receipt:
    previous = receipt.previous
    if previous:
        previous = relocate_key(folder, previous)
    return replace(receipt, key=relocate_key(folder, receipt.key), previous=previous)


def build_cluster_identity(namespace: str, name: str, leader: Leader | None) -> ClusterIdentity:
    """Build a cluster's identity, with the ID, name and version from its leader if there is one."""
    if leader is None:
        return ClusterIdentity(namespace=namespace, name=name)
    return ClusterIdentity(
        namespace=namespace,
        name=name,
        id=leader.cluster_id,
        cluster_name=leader.cluster_name,
        server_version=leader.version,
    )


def adopted_receipt(
    key: str, contents: Contents, cluster: ClusterIdentity, verification: Verification, tool: str
) -> Receipt:
    """Build the receipt for a stored object that has none, after the whole object was verified."""
    return Receipt(
        key=key,
        size=contents.size,
        sha256=contents.sha256,
        cluster=cluster,
        snapshot=contents.meta,
        members=contents.members,
        inventory=contents.inventory,
        verification=verification,
        compared=False,
        tool=tool,
    ).of_object(contents)


def encode_receipt(receipt: Receipt) -> bytes:
    """Encode the receipt as indented JSON, so that it is readable in the bucket."""
    return msgspec.json.format(msgspec.json.encode(receipt.as_written()), indent=2) + b"\n"


class _ReceiptVersion(msgspec.Struct):
    receipt: int


class _ReceiptLock(msgspec.Struct, rename="camel"):
    locked_until: Moment | None = None


def parse_lock_expiry(body: bytes) -> datetime | None:
    """Return the lock's expiry from an encoded receipt. None without a lock, or if it cannot be decoded."""
    try:
        return decode_json(body, _ReceiptLock).locked_until
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None


def _renamed_folder_error(doing: str, folder: str, original_folder: str) -> VerificationError:
    """Build the error for an intact receipt below another namespace or cluster than it was written for."""
    cluster = "/".join(original_folder.split("/")[-2:])
    working_folder = "/".join((*folder.split("/")[:-2], cluster))
    why = f"the folder was renamed, and the receipt is valid only in {working_folder}"
    hint = f"keep the receipt; move the backup's files to {working_folder}, and select the cluster {cluster}"
    return VerificationError(doing, why, hint=hint)


def decode_receipt(body: bytes, key: str) -> Receipt:
    """Decode the receipt of the backup `key`. Raises VerificationError if it is invalid.

    If the backup was moved from another path prefix, the result has the current keys, and `moved_from` names
    the original folder.
    """
    doing = f"read the receipt of {key}"
    adopt = f"bao-backup verify --adopt {shell.operands(display_id(key))}"
    hint = f"delete the receipt; to read the backup and write a new one, run {adopt}"
    if len(body) > MAX_RECEIPT_BYTES:
        raise VerificationError(doing, f"not a receipt: larger than {MAX_RECEIPT_BYTES} bytes", hint=hint)
    try:
        version = msgspec.json.decode(body, type=_ReceiptVersion).receipt
        if version != RECEIPT_VERSION:
            raise ReceiptVersionError(doing, f"unsupported version {version}, expected {RECEIPT_VERSION}")
        receipt = decode_json(body, Receipt)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"not a receipt: {error}", hint=hint) from error
    if relocate_key(folder_of(key), receipt.key) != key:
        if receipt.key.rpartition("/")[2] == key.rpartition("/")[2]:
            raise _renamed_folder_error(doing, folder_of(key), folder_of(receipt.key))
        raise VerificationError(doing, f"the receipt belongs to another backup, {receipt.key}", hint=hint)
    if is_encrypted(key) != (receipt.encryption is not None):
        raise VerificationError(doing, "receipt and file name disagree on whether it is encrypted", hint=hint)
    if receipt.key == key:
        return replace(receipt, moved_from=msgspec.UNSET)
    return replace(_relocate_receipt(receipt, folder_of(key)), moved_from=folder_of(receipt.key))
