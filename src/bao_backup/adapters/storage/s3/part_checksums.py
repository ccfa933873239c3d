"""Finds out whether a store verifies a part's CRC-64, so that the part needs no SHA-256 for its signature.

Some stores accept the checksum and ignore it, and rclone even calls itself AmazonS3. So the store has to
refuse a changed part first (docs/decisions/0013-checksums-of-the-stores.md).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from bao_backup.adapters.storage.object_store.chunks import ChunkSource
from bao_backup.adapters.storage.s3.requests import S3Requests
from bao_backup.adapters.storage.s3.signature import PAYLOAD, UNSIGNED
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import MIB

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import ObjectStore, S3Config

#: Smaller objects are hashed in less time than the probe takes. So much is held in memory to find out.
LARGE = 8 * MIB
#: The `Server` headers of stores that are known to complete an upload with such parts.
SERVERS = frozenset({"AmazonS3", "MinIO", "VERSITYGW"})
#: Seconds for each request of the probe.
TIMEOUT = 30.0

_CHEAP: S3Config = {"checksum_algorithm": "CRC64NVME", "unsigned_payload": True}
#: The usual check value of a CRC: that of these digits is 0xAE8B14860A799888.
_RIGHT, _CHANGED = b"123456789", b"123456780"
_PART = {"x-amz-checksum-crc64nvme": "rosUhgp5mIg=", PAYLOAD: UNSIGNED}
_MISMATCHES = ("<Code>BadDigest</Code>", "<Code>XAmzContentChecksumMismatch</Code>")


def cheaper_client(
    requests: S3Requests,
    config: S3Config,
    connect: Callable[[S3Config], ObjectStore],
    key: str,
    source: ChunkSource,
) -> ObjectStore | None:
    """A client that sends CRC-64 in place of SHA-256, for a large object and a store that verifies it.

    Only for verified TLS: a CRC detects accidents, not attacks. Raises the errors of `source`.
    """
    if config.get("checksum_algorithm") == "SHA256" or not source.exceeds(LARGE):
        return None
    return connect(config | _CHEAP) if verifies_crc(requests, key) else None


def verifies_crc(requests: S3Requests, key: str) -> bool:
    """Whether the store takes an unsigned part with the right CRC-64, and refuses it with a changed byte.

    The upload is never completed, so nothing appears at `key`. After any failure the answer is no: the real
    upload reports what is wrong with the store.
    """
    send = partial(requests.send, "upload", key=key, timeout=TIMEOUT)
    with suppress(StorageError):
        if send("HEAD", query={}).headers.get("server") not in SERVERS:
            return False
        begun = send("POST", query={"uploads": ""}, headers={"x-amz-checksum-algorithm": "CRC64NVME"})
        upload = {"uploadId": requests.parsed(begun, "upload", key).findtext("UploadId", "")}
        if not upload["uploadId"]:
            return False  # without it, the requests below would write and delete the object
        part = partial(send, "PUT", query={**upload, "partNumber": "1"}, headers=_PART)
        try:
            right, changed = part(body=_RIGHT), part(body=_CHANGED)
        finally:
            send("DELETE", query=upload)  # if that fails, a later sweep aborts it
        return right.status == 200 and any(code in changed.text for code in _MISMATCHES)
    return False
