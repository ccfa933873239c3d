"""Probes whether a store verifies a part's CRC-64, so that parts need no SHA-256 for their signature.

Some stores accept the checksum but ignore it, and rclone even identifies as AmazonS3. So the store must first
reject a corrupted part (docs/decisions/0013-checksums-of-the-stores.md).
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from bao_backup.adapters.storage.object_store.chunks import ChunkSource
from bao_backup.adapters.storage.s3.client import S3Requests
from bao_backup.adapters.storage.s3.signature import PAYLOAD_HASH_HEADER, UNSIGNED_PAYLOAD
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import MIB

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import ObjectStore, S3Config

#: Smaller objects are hashed in less time than the probe takes. This much is read ahead to find the size.
PROBE_THRESHOLD_BYTES = 8 * MIB
#: The `Server` headers of stores that are known to complete an upload with such parts.
SUPPORTED_SERVERS = frozenset({"AmazonS3", "MinIO", "VERSITYGW"})
#: Seconds for each request of the probe.
PROBE_TIMEOUT = 30.0

_CRC64_CONFIG: S3Config = {"checksum_algorithm": "CRC64NVME", "unsigned_payload": True}
#: The standard test input for CRCs. Its CRC-64/NVME is 0xAE8B14860A799888.
_INTACT_BODY = b"123456789"
_CORRUPTED_BODY = b"123456780"
_PART_HEADERS = {"x-amz-checksum-crc64nvme": "rosUhgp5mIg=", PAYLOAD_HASH_HEADER: UNSIGNED_PAYLOAD}
_MISMATCH_CODES = ("<Code>BadDigest</Code>", "<Code>XAmzContentChecksumMismatch</Code>")


def choose_crc64_client(
    requests: S3Requests,
    config: S3Config,
    connect: Callable[[S3Config], ObjectStore],
    key: str,
    source: ChunkSource,
) -> ObjectStore | None:
    """Return an upload client that checksums parts with the faster CRC-64 instead of SHA-256.

    Returns None, meaning the normal client, if SHA-256 checksums are configured, the upload is small, or the
    store fails the probe of `verifies_crc`. `connect` creates a client from a configuration.

    Use this only with verified TLS: a CRC detects accidents, not attacks. This reads ahead in `source`, and
    raises its errors.
    """
    if config.get("checksum_algorithm") == "SHA256" or not source.exceeds(PROBE_THRESHOLD_BYTES):
        return None
    return connect(config | _CRC64_CONFIG) if verifies_crc(requests, key) else None


def verifies_crc(requests: S3Requests, key: str) -> bool:
    """Return whether the store accepts an unsigned part with the right CRC-64, and rejects a corrupted one.

    The upload is never completed, so nothing appears at `key`. Any failure returns False, and is left for the
    real upload to report.
    """
    send = partial(requests.send, "upload", key=key, timeout=PROBE_TIMEOUT)
    with suppress(StorageError):
        if send("HEAD", query={}).headers.get("server") not in SUPPORTED_SERVERS:
            return False
        create_response = send(
            "POST", query={"uploads": ""}, headers={"x-amz-checksum-algorithm": "CRC64NVME"}
        )
        upload_query = {
            "uploadId": requests.parse_response(create_response, "upload", key).findtext("UploadId", "")
        }
        if not upload_query["uploadId"]:
            return False  # without an ID, the requests below would write and delete the object
        send_part = partial(send, "PUT", query={**upload_query, "partNumber": "1"}, headers=_PART_HEADERS)
        try:
            intact_response = send_part(body=_INTACT_BODY)
            corrupted_response = send_part(body=_CORRUPTED_BODY)
        finally:
            send("DELETE", query=upload_query)  # if that fails, a later sweep aborts it
        return intact_response.status == 200 and any(
            code in corrupted_response.text for code in _MISMATCH_CODES
        )
    return False
