"""The wire format of the records in `state.bin`.

`state.bin` is records, each a protobuf varint length and a message {1: key, 2: value}
(`physical/raft/fsm.go` of OpenBao and Vault). Keys are readable; most values are encrypted by
the barrier: its key's term (4 bytes, big-endian), a version byte 1 or 2, a nonce of 12 bytes,
the cipher text, a tag of 16 bytes (`barrier_aes_gcm.go`).

Two readers share this: `inventory` counts records, and `entries` returns them. Each has its own loop, because
a function call for each record would double the time.
"""

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.tar import READING_ARCHIVE

#: The longest key in bbolt, the server's storage.
MAX_KEY_BYTES = 32768
#: The longest record that servers read.
MAX_RECORD_BYTES = (1 << 31) - 1
KEY_TAG = 0x0A
VALUE_TAG = 0x12
TERM_SIZE = 4
#: Term, version, nonce and tag: the size of an encrypted empty value.
MIN_ENCRYPTED_SIZE = 33


def invalid_record_error() -> ArchiveError:
    """Return the error for bytes that are not a record."""
    return ArchiveError(READING_ARCHIVE, "state.bin has data that is not a record")


def read_varint(data: bytes, position: int) -> tuple[int, int]:
    """Decode the varint at `position`, and return its value and the position after it.

    Raises ArchiveError for a value above MAX_RECORD_BYTES, and IndexError if more bytes are needed.
    """
    number = 0
    for shift in (0, 7, 14, 21, 28):
        byte = data[position]
        position += 1
        number |= (byte & 127) << shift
        if byte < 128 and number <= MAX_RECORD_BYTES:
            return number, position
    raise invalid_record_error()


def is_encrypted(data: bytes, start: int, length: int) -> bool:
    """Whether the value that begins at `start` has the format of barrier ciphertext.

    Few values do not (seal-wrapped keys, locks). A non-zero first byte identifies them: a term above 2^24
    would need a rotation every minute for thirty years.
    """
    return length >= MIN_ENCRYPTED_SIZE and data[start] == 0 and data[start + TERM_SIZE] in {1, 2}
