"""Signs a request with AWS Signature Version 4.

botocore signs, except for requests to a store with static keys: every backup sends one, and importing
botocore would add a third to the CPU time of a small backup. A test checks that both give the same result.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.adapters.storage.s3.identity import Keys

#: The header with the body's SHA-256, and the value with which a request leaves its body unsigned.
PAYLOAD_HASH_HEADER = "x-amz-content-sha256"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"


class SignableRequest(NamedTuple):
    """A request to sign. The URL is escaped, its query is sorted, headers are in lower case."""

    method: str
    url: str
    body: bytes
    headers: Mapping[str, str]


def sign(keys: Keys, request: SignableRequest, region: str, service: str = "s3") -> dict[str, str]:
    """Sign a request, and return all of its headers, keyed by lowercase name."""
    request = request._replace(headers={"host": urlsplit(request.url).netloc, **request.headers})
    if service == "s3" and not keys.token:
        return sign_without_botocore(keys, request, region, datetime.now(UTC))
    return sign_with_botocore(keys, request, region, service)


def sign_with_botocore(keys: Keys, request: SignableRequest, region: str, service: str) -> dict[str, str]:
    """Sign a request with botocore, and return its headers."""
    from botocore.auth import S3SigV4Auth, SigV4Auth  # noqa: PLC0415
    from botocore.awsrequest import AWSRequest  # noqa: PLC0415
    from botocore.credentials import ReadOnlyCredentials  # noqa: PLC0415

    signed = AWSRequest(request.method, request.url, dict(request.headers), request.body)
    if request.headers.get(PAYLOAD_HASH_HEADER) == UNSIGNED_PAYLOAD:
        from botocore.config import Config  # noqa: PLC0415

        signed.context["client_config"] = Config(s3={"payload_signing_enabled": False})
    signer = S3SigV4Auth if service == "s3" else SigV4Auth
    signer(ReadOnlyCredentials(*keys), service, region).add_auth(signed)
    return {name.lower(): value for name, value in signed.headers.items()}


def sign_without_botocore(keys: Keys, request: SignableRequest, region: str, now: datetime) -> dict[str, str]:
    """Sign for S3 with static keys. Source: AWS IAM User Guide, "Create a signed AWS API request"."""
    timestamp = now.strftime("%Y%m%dT%H%M%SZ")
    url = urlsplit(request.url)
    payload_hash = request.headers.get(PAYLOAD_HASH_HEADER) or hashlib.sha256(request.body).hexdigest()
    headers = dict(
        sorted({"x-amz-date": timestamp, PAYLOAD_HASH_HEADER: payload_hash, **request.headers}.items())
    )
    signed_headers = ";".join(headers)
    canonical_headers = "".join(f"{name}:{' '.join(value.split())}\n" for name, value in headers.items())
    canonical_request = (
        f"{request.method}\n{url.path}\n{url.query}\n{canonical_headers}\n{signed_headers}\n{payload_hash}"
    )
    scope = f"{timestamp[:8]}/{region}/s3/aws4_request"
    request_hash = hashlib.sha256(canonical_request.encode()).hexdigest()
    string_to_sign = f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{request_hash}"
    signing_key = f"AWS4{keys.secret}".encode()
    for part in scope.split("/"):
        signing_key = hmac.digest(signing_key, part.encode(), "sha256")
    signature = hmac.digest(signing_key, string_to_sign.encode(), "sha256").hex()
    authorization = f"Credential={keys.key}/{scope}, SignedHeaders={signed_headers}, Signature={signature}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {authorization}"}
