"""Reads seal blobs: data that a seal encrypted, with the name of the key in clear text. Needs no key.

A seal blob is the protobuf message BlobInfo of `go-kms-wrapping`. The root key, recovery keys and
`SHA256SUMS.sealed` are stored this way. Vault may put several into one value, one for each seal
(`vault/seal_wrapped_value.go`).
"""

from bao_backup.core.snapshot.protobuf import NotProtobufError, bytes_field, number_field, read_message
from bao_backup.core.values import Value

#: Vault writes this, then 4 bytes with the length of the message, before a value for several seals.
MULTI_SEAL_HEADER = b"multiwrapvalue:1"
_LENGTH_SIZE = 4
#: Key ids are shown to users, so one that is longer or not printable is dropped.
_MAX_KEY_ID_LENGTH = 1024


class SealBlob(Value, frozen=True, kw_only=True):
    """Data that one seal encrypted."""

    #: Nonce, cipher text and tag, or the output of a key service.
    ciphertext: bytes
    #: The name of the seal's key: of a static key, its id; of transit, the key's version; of a cloud, the id
    #: or ARN of its key. Empty for Shamir.
    key_id: str = ""
    #: The data key, encrypted by a key service. Empty if the cipher text is encrypted directly.
    wrapped_key: bytes = b""


def read_seal_blobs(value: bytes) -> tuple[SealBlob, ...]:
    """Parse the blobs in a stored value, one for each seal that can open it. Empty if there is none."""
    try:
        if not value.startswith(MULTI_SEAL_HEADER):
            blob = _read_blob(value)
            return (blob,) if blob else ()
        fields = read_message(value[len(MULTI_SEAL_HEADER) + _LENGTH_SIZE :])
        blobs = (_read_blob(slot) for slot in fields.get(2, []) if isinstance(slot, bytes))
        return tuple(blob for blob in blobs if blob)
    except NotProtobufError:
        return ()


def read_key_ids(value: bytes) -> tuple[str, ...]:
    """Return the names of the keys that open a sealed value. Empty for a Shamir seal."""
    return tuple(blob.key_id for blob in read_seal_blobs(value) if blob.key_id)


def _read_blob(data: bytes) -> SealBlob | None:
    """Parse one BlobInfo {1: ciphertext, 2: nonce, 5: key information {3: key id, 5: wrapped key}}."""
    fields = read_message(data)
    # Some versions store the nonce separately, others at the start of the ciphertext.
    ciphertext = bytes_field(fields, 2) + bytes_field(fields, 1)
    if not ciphertext or number_field(fields, 1):
        return None
    key_info = read_message(bytes_field(fields, 5))
    return SealBlob(
        ciphertext=ciphertext,
        key_id=_decode_key_id(bytes_field(key_info, 3)),
        wrapped_key=bytes_field(key_info, 5),
    )


def _decode_key_id(raw: bytes) -> str:
    name = raw.decode("utf-8", "replace")
    return name if len(name) <= _MAX_KEY_ID_LENGTH and name.isprintable() else ""
