"""The receipt: a small JSON object beside each backup. It is written last, and makes the backup count.

Format (version 1): one JSON object with the fields of `Receipt`. Readers accept unknown fields, and refuse
unknown versions.
"""

from __future__ import annotations

from datetime import datetime

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.errors.verification import ReceiptVersionError, VerificationError
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents, Inventory, SnapshotMeta
from bao_backup.core.snapshot.inventory_change import Peak
from bao_backup.core.values import Moment, Value

RECEIPT_VERSION = 1
#: A receipt has a few kilobytes. A larger object is not a receipt.
MAXIMUM_RECEIPT_SIZE = 4 * 1024 * 1024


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


class Receipt(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The stored object, its digests, and its contents."""

    receipt: int = RECEIPT_VERSION
    key: str
    size: int
    sha256: str
    #: None for backups of other tools, and if the executor died before it wrote the receipt.
    started: Moment | None = None
    #: When the server began to send the snapshot, in the successful attempt. The data is not newer.
    #: None also for one that an earlier version of this program wrote.
    stream_started: Moment | None = None
    finished: Moment | None = None
    slot: Moment | None = None
    #: Identifies the run, for another start of the same run.
    nonce: str = ""
    trigger: Trigger | None = None
    cluster: ClusterIdentity
    snapshot: SnapshotMeta
    #: Whether the snapshot was shown to hold the leader's data. None if no run of this version took it.
    leader_check: LeaderCheck | None = None
    members: dict[str, str]
    inventory: Inventory
    verification: Verification
    #: Whether it was compared with the backup before it, which may hold more. Earlier versions do not say.
    compared: bool = True
    #: What earlier backups held more, so that a loss adds up even after retention has deleted them.
    peaks: tuple[Peak, ...] = ()
    #: The key of the newest good backup before it, so that a report can tell an outage from a deletion.
    #: Empty: there was none. None: unknown, as in adopted and earlier receipts.
    previous: str | None = None
    #: A digest of the run's `trustedKeys`, so that the next run notices a change. Empty without any.
    trust: str = ""
    #: The end of the object's lock, if the target locks objects. The receipt has the same lock.
    locked_until: Moment | None = None
    tool: str

    @property
    def taken(self) -> datetime | None:
        """The time of the data, as precisely as it is known: a run may wait for a leader, and retry."""
        return self.stream_started or self.started


def identity_of(namespace: str, name: str, leader: Leader | None) -> ClusterIdentity:
    """The cluster's identity, with the data of its leader if there is one."""
    return ClusterIdentity(
        namespace=namespace,
        name=name,
        id=leader.cluster_id if leader else "",
        cluster_name=leader.cluster_name if leader else "",
        server_version=leader.version if leader else "",
    )


def adopted_receipt(
    key: str, contents: Contents, cluster: ClusterIdentity, verification: Verification, tool: str
) -> Receipt:
    """The receipt for a stored object without one, after the whole object was verified."""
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
    )


def encode_receipt(receipt: Receipt) -> bytes:
    """Encode the receipt as indented JSON, for people who read it in the bucket."""
    return msgspec.json.format(msgspec.json.encode(receipt), indent=2) + b"\n"


class _Version(msgspec.Struct):
    receipt: int


class _ReceiptLock(msgspec.Struct, rename="camel"):
    locked_until: Moment | None = None


def locked_until(body: bytes) -> datetime | None:
    """The end of the backup's lock. None without a lock, or if the receipt cannot be read."""
    try:
        return decode_json(body, _ReceiptLock).locked_until
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def decode_receipt(body: bytes, key: str) -> Receipt:
    """Read the receipt of the backup `key`. Raises VerificationError for an invalid receipt."""
    doing = f"read the receipt of {key}"
    hint = "bao-backup verify reads the backup itself; delete the receipt, and verify writes a new one"
    if len(body) > MAXIMUM_RECEIPT_SIZE:
        raise VerificationError(doing, f"not a receipt: larger than {MAXIMUM_RECEIPT_SIZE} bytes", hint=hint)
    try:
        version = msgspec.json.decode(body, type=_Version).receipt
        if version != RECEIPT_VERSION:
            raise ReceiptVersionError(doing, f"its version is {version}, known is {RECEIPT_VERSION}")
        receipt = decode_json(body, Receipt)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"not a receipt: {error}", hint=hint) from error
    if receipt.key != key:
        raise VerificationError(doing, f"it belongs to another backup, {receipt.key}", hint=hint)
    return receipt
