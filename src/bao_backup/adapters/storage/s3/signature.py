"""Signs a request with AWS Signature Version 4.

botocore signs, except for requests to a store with static keys: every backup sends one, and importing
botocore would add a third to the CPU time of a small backup. A test holds both ways to the same result.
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
PAYLOAD, UNSIGNED = "x-amz-content-sha256", "UNSIGNED-PAYLOAD"


class SignableRequest(NamedTuple):
    """A request to sign. The URL is escaped, its query is sorted, headers are in lower case."""

    method: str
    url: str
    body: bytes
    headers: Mapping[str, str]


def sign(keys: Keys, request: SignableRequest, region: str, service: str = "s3") -> dict[str, str]:
    """The headers of the signed request, by their names in lower case."""
    request = request._replace(headers={"host": urlsplit(request.url).netloc, **request.headers})
    if service == "s3" and not keys.token:
        return without_library(keys, request, region, datetime.now(UTC))
    return by_library(keys, request, region, service)


def by_library(keys: Keys, request: SignableRequest, region: str, service: str) -> dict[str, str]:
    """Sign by botocore."""
    from botocore.auth import S3SigV4Auth, SigV4Auth  # noqa: PLC0415
    from botocore.awsrequest import AWSRequest  # noqa: PLC0415
    from botocore.credentials import ReadOnlyCredentials  # noqa: PLC0415

    signed = AWSRequest(request.method, request.url, dict(request.headers), request.body)
    if request.headers.get(PAYLOAD) == UNSIGNED:
        from botocore.config import Config  # noqa: PLC0415

        signed.context["client_config"] = Config(s3={"payload_signing_enabled": False})
    signer = S3SigV4Auth if service == "s3" else SigV4Auth
    signer(ReadOnlyCredentials(*keys), service, region).add_auth(signed)
    return {name.lower(): value for name, value in signed.headers.items()}


def without_library(keys: Keys, request: SignableRequest, region: str, moment: datetime) -> dict[str, str]:
    """Sign for S3 with static keys. Source: AWS IAM User Guide, "Create a signed AWS API request"."""
    time, url = moment.strftime("%Y%m%dT%H%M%SZ"), urlsplit(request.url)
    digest = request.headers.get(PAYLOAD) or hashlib.sha256(request.body).hexdigest()
    headers = dict(sorted({"x-amz-date": time, PAYLOAD: digest, **request.headers}.items()))
    names = ";".join(headers)
    lines = "".join(f"{name}:{' '.join(value.split())}\n" for name, value in headers.items())
    canonical = f"{request.method}\n{url.path}\n{url.query}\n{lines}\n{names}\n{digest}"
    scope = f"{time[:8]}/{region}/s3/aws4_request"
    hashed = hashlib.sha256(canonical.encode()).hexdigest()
    key = f"AWS4{keys.secret}".encode()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{time}\n{scope}\n{hashed}"):
        key = hmac.digest(key, part.encode(), "sha256")
    signature = f"Credential={keys.key}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {signature}"}
