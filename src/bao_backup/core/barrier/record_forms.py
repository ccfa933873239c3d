"""Classifies a stored record without any key: barrier-encrypted, plain, seal-wrapped or unknown.

Only a barrier-encrypted record can be found damaged. No list of plain records stays complete, so a record of
unknown form counts as not checked.
"""

from enum import Enum, auto

from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY
from bao_backup.core.snapshot.protobuf import (
    Fields,
    NotProtobufError,
    bytes_field,
    number_field,
    read_message,
)
from bao_backup.core.snapshot.seal_blob import MULTI_SEAL_HEADER

#: The records that servers store outside the barrier, grouped by the source files that write them.
PLAIN_PATHS = frozenset(
    {
        # seal.go, seal_autoseal.go. The root key and the recovery key are encrypted by the seal.
        SEAL_CONFIG_KEY,
        SEAL_BLOB_KEY,
        b"core/recovery-config",
        b"core/recovery-key",
        b"core/hsm/iv",
        b"core/seal-gen-info",
        b"core/seal-initialization-flag",
        # rekey.go: after a rekey with -backup. The keys in them are encrypted with PGP.
        b"core/unseal-keys-backup",
        b"core/recovery-keys-backup",
        # ha.go, init.go, command/server.go
        b"core/lock",
        b"core/initialize-lock",
        b"core/migration",
        # cluster.go, ui.go, raft_autopilot_delegate.go
        b"core/cluster/local/name",
        b"sys/uiconfig_plaintext",
        b"autopilot/non-voters",
    }
)
#: Parts of a large write that Raft has not applied yet (physical/raft/fsm.go).
_RAFT_CHUNKS_PREFIX = b"raftchunking/"
#: Vault Enterprise appends this to a value that it passed through its seal (seal_util.go).
_WRAPPED_CANARY = b"s"
_MULTI_SEAL_HEADER_SIZE = len(MULTI_SEAL_HEADER) + 4


class RecordForm(Enum):
    """How a record is stored."""

    #: Begins with the term of a key, and a known version of the barrier.
    BARRIER = auto()
    PLAIN = auto()
    #: Encrypted once more, with the seal. Only Vault Enterprise does that.
    SEAL_WRAPPED = auto()
    UNKNOWN = auto()


def classify_record(name: bytes, value: bytes) -> RecordForm:
    """Return the form of a stored value. `name` is its storage path without its namespace's folder."""
    value = strip_seal_wrap(value)
    if value[:1] == b"\0" and any(value[1:4]) and value[4:5] in (b"\1", b"\2"):
        return RecordForm.BARRIER
    if name in PLAIN_PATHS or name.startswith(_RAFT_CHUNKS_PREFIX):
        return RecordForm.PLAIN
    return RecordForm.SEAL_WRAPPED if _parse_seal_wrap(value) else RecordForm.UNKNOWN


def strip_seal_wrap(value: bytes) -> bytes:
    """Return the content of an unencrypted seal wrap. Any other value is returned unchanged."""
    blobs = _parse_seal_wrap(value)
    # BlobInfo {1: cipher text, 4: whether it is encrypted, 5: key information}
    if not blobs or any(number_field(blob, 4) or 5 in blob for blob in blobs):
        return value
    return bytes_field(blobs[0], 1)


def _parse_seal_wrap(value: bytes) -> list[Fields]:
    """Parse the blobs of a seal-wrapped value, one for each seal. Empty for other values."""
    if not value.endswith(_WRAPPED_CANARY):
        return []
    try:
        slots: list[int | bytes] = [value[:-1]]
        if value.startswith(MULTI_SEAL_HEADER):
            slots = read_message(value[_MULTI_SEAL_HEADER_SIZE:-1]).get(2, [])
        blobs = [read_message(slot) for slot in slots if isinstance(slot, bytes)]
    except NotProtobufError:
        return []
    return [blob for blob in blobs if bytes_field(blob, 1)]
