"""Signs a request with AWS Signature Version 4, using botocore. obstore signs its own requests."""

from collections.abc import Mapping
from types import SimpleNamespace
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.adapters.storage.s3.identity import Keys
from bao_backup.net.botocore_logs import hide_botocore_logs

#: The header with the body's SHA-256, and the value with which a request leaves its body unsigned.
PAYLOAD_HASH_HEADER = "x-amz-content-sha256"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"


class SignableRequest(NamedTuple):
    """A request to sign. The URL is escaped, and the names of headers are in lower case."""

    method: str
    url: str
    body: bytes
    headers: Mapping[str, str]


@hide_botocore_logs()
def sign(keys: Keys, request: SignableRequest, region: str, service: str = "s3") -> dict[str, str]:
    """Sign a request, and return all of its headers, keyed by lowercase name. Threads share no state."""
    # Imported lazily, for commands that sign nothing.
    from botocore.auth import S3SigV4Auth, SigV4Auth  # noqa: PLC0415
    from botocore.awsrequest import AWSRequest  # noqa: PLC0415

    # Sending the signed Host header keeps botocore and the HTTP client from spelling it differently.
    headers = {"host": urlsplit(request.url).netloc, **request.headers}
    signed = AWSRequest(request.method, request.url, headers, request.body)
    # Plain objects stand in for botocore's Config and Credentials, whose modules would load its whole client.
    sign_payload = headers.get(PAYLOAD_HASH_HEADER) != UNSIGNED_PAYLOAD
    signed.context["client_config"] = SimpleNamespace(s3={"payload_signing_enabled": sign_payload})
    credentials = SimpleNamespace(access_key=keys.key, secret_key=keys.secret, token=keys.token)
    signer = S3SigV4Auth if service == "s3" else SigV4Auth
    signer(credentials, service, region).add_auth(signed)
    return {name.lower(): value for name, value in signed.headers.items()}
