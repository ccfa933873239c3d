"""A small S3 client with which tests access a store independently of the adapter under test.

botocore signs the requests, with the hash of the complete body.
"""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from types import SimpleNamespace
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree as ET

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from tests.harness import client
from tests.harness.errors import RequestError

REGION = "us-east-1"
NAMESPACE = {"s3": "http://s3.amazonaws.com/doc/2006-03-01/"}


@dataclass(frozen=True)
class Keys:
    """An access key and its secret. Temporary keys also have a session token."""

    access_key: str
    secret_key: str = field(repr=False)
    session_token: str = field(default="", repr=False)


@dataclass(frozen=True)
class Upload:
    """A multipart upload that was started, but neither completed nor aborted."""

    key: str
    upload_id: str


class S3:
    """An S3 client for one user, with path-style addresses."""

    def __init__(
        self, url: str, keys: Keys, context: ssl.SSLContext | None = None, region: str = REGION
    ) -> None:
        self.url = url
        self.keys = keys
        self.context = context
        self.region = region

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> client.Answer:
        """Send a signed request, and return the response, whatever its status.

        The names in `headers` must be in lower case.
        """
        target = quote(path, safe="/-_.~")
        arguments = "&".join(
            f"{_escape(name)}={_escape(value)}" for name, value in sorted((query or {}).items())
        )
        host = urlsplit(self.url).netloc
        signed = signature(self.keys, method, host, target, arguments, body, headers, region=self.region)
        url = self.url + target + (f"?{arguments}" if arguments else "")
        return client.request(method, url, body=body, headers=signed, context=self.context)

    def call_api(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> client.Answer:
        """Send a signed request, and return the response. Raises HarnessError unless it succeeds."""
        answer = self.request(method, path, query, body, headers)
        if answer.status >= 300:
            raise RequestError(
                f"{method} {path}: {answer.status} {answer.body.decode(errors='replace')[:500]}"
            )
        return answer

    def make_bucket(self, bucket: str) -> None:
        """Create a bucket."""
        self.call_api("PUT", f"/{bucket}")

    def make_lockable(self, bucket: str) -> None:
        """Create a bucket with Object Lock enabled, which also enables versioning."""
        self.call_api("PUT", f"/{bucket}", headers={"x-amz-bucket-object-lock-enabled": "true"})

    def make_versioned(self, bucket: str) -> None:
        """Keep old versions of the bucket's objects from now on."""
        body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.call_api("PUT", f"/{bucket}", {"versioning": ""}, body.encode())

    def put(self, bucket: str, key: str, body: bytes) -> None:
        """Write an object."""
        self.call_api("PUT", f"/{bucket}/{key}", body=body)

    def get(self, bucket: str, key: str) -> bytes:
        """Read an object."""
        return self.call_api("GET", f"/{bucket}/{key}").body

    def keys_in(self, bucket: str, prefix: str = "") -> list[str]:
        """Return the keys of all objects that start with `prefix`."""
        return list(self.modified_times(bucket, prefix))

    def modified_times(self, bucket: str, prefix: str = "") -> dict[str, str]:
        """Return the modification time, in ISO 8601, of each object whose key starts with `prefix`."""
        found: dict[str, str] = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = _xml(self.call_api("GET", f"/{bucket}", query))
            for each in page.findall("s3:Contents", NAMESPACE):
                key = each.findtext("s3:Key", "", NAMESPACE)
                found[key] = each.findtext("s3:LastModified", "", NAMESPACE)
            token = page.findtext("s3:NextContinuationToken", None, NAMESPACE)
            if token is None:
                return found
            query["continuation-token"] = token

    def uploads(self, bucket: str, prefix: str = "") -> list[Upload]:
        """Return the unfinished uploads. MinIO lists them only for the prefix "" or for an exact key."""
        page = _xml(self.call_api("GET", f"/{bucket}", {"uploads": "", "prefix": prefix}))
        return [
            Upload(each.findtext("s3:Key", "", NAMESPACE), each.findtext("s3:UploadId", "", NAMESPACE))
            for each in page.findall("s3:Upload", NAMESPACE)
        ]

    def begin_upload(self, bucket: str, key: str) -> Upload:
        """Start a multipart upload and abandon it, as a killed program does."""
        page = _xml(self.call_api("POST", f"/{bucket}/{key}", {"uploads": ""}))
        return Upload(key, page.findtext("s3:UploadId", "", NAMESPACE))

    def empty(self, bucket: str) -> None:
        """Remove every object, version and unfinished upload of a bucket."""
        for upload in self.uploads(bucket):
            self.call_api("DELETE", f"/{bucket}/{upload.key}", {"uploadId": upload.upload_id})
        while versions := self._versions(bucket):
            for key, version in versions:
                self.call_api("DELETE", f"/{bucket}/{key}", {"versionId": version})

    def remove_bucket(self, bucket: str) -> None:
        """Delete a bucket and its contents."""
        self.empty(bucket)
        self.call_api("DELETE", f"/{bucket}")

    def _versions(self, bucket: str) -> list[tuple[str, str]]:
        page = _xml(self.call_api("GET", f"/{bucket}", {"versions": ""}))
        every = page.findall("s3:Version", NAMESPACE) + page.findall("s3:DeleteMarker", NAMESPACE)
        return [
            (each.findtext("s3:Key", "", NAMESPACE), each.findtext("s3:VersionId", "", NAMESPACE))
            for each in every
        ]


def listing(sizes: Mapping[str, int], following: str = "") -> str:
    """Return a ListObjectsV2 response body for these keys. `following` is the token for the next page."""
    contents = "".join(
        f"<Contents><Key>{key}</Key><LastModified>2020-12-01T02:00:00.000Z</LastModified>"
        f'<ETag>"1"</ETag><Size>{size}</Size></Contents>'
        for key, size in sizes.items()
    )
    token = f"<NextContinuationToken>{following}</NextContinuationToken>" if following else ""
    more = "true" if following else "false"
    return f"<ListBucketResult><IsTruncated>{more}</IsTruncated>{token}{contents}</ListBucketResult>"


def signature(
    keys: Keys,
    method: str,
    host: str,
    path: str,
    query: str,
    body: bytes,
    more: Mapping[str, str] | None = None,
    *,
    region: str = REGION,
) -> dict[str, str]:
    """Return the headers of a signed request. `path` and `query` must be escaped."""
    request = AWSRequest(method, f"http://{host}{path}?{query}", {"host": host, **(more or {})}, body)
    sign_payload = request.headers["x-amz-content-sha256"] != "UNSIGNED-PAYLOAD"
    request.context["client_config"] = SimpleNamespace(s3={"payload_signing_enabled": sign_payload})
    credentials = SimpleNamespace(
        access_key=keys.access_key, secret_key=keys.secret_key, token=keys.session_token
    )
    S3SigV4Auth(credentials, "s3", region).add_auth(request)
    return {name.lower(): value for name, value in request.headers.items()}


def _escape(text: str) -> str:
    return quote(text, safe="-_.~")


def _xml(answer: client.Answer) -> ET.Element:
    return ET.fromstring(answer.body)
