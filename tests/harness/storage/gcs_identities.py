"""Stubs on loopback for the services that give a program its identity in Google Cloud.

Each enforces the real service's rules for its callers, and records the requests. Sources: Google Cloud
documentation, "Access tokens" of the metadata server; AIP-4117, "External account credentials".
"""

import base64
import json
import re
import ssl
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any, ClassVar, NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from tests.harness.http_server import HttpRequest, HttpResponse, json_response
from tests.harness.storage.identities import Service

AUDIENCE = "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/cluster"
EMAIL = "backup@project.iam.gserviceaccount.com"
SUBJECT_TYPE = "urn:ietf:params:oauth:token-type:jwt"
AMAZON_TYPE = "urn:ietf:params:aws:token-type:aws4_request"
ACCOUNTS = "/computeMetadata/v1/instance/service-accounts/"
_AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\d{8})/([^/]+)/sts/aws4_request, SignedHeaders=([^,]+),"
    r" Signature=([0-9a-f]{64})"
)
IMPERSONATION = f"/v1/projects/-/serviceAccounts/{EMAIL}:generateAccessToken"


class AccountKey:
    """A service account key. It provides Google's key file, and verifies tokens signed with the key."""

    def __init__(self, bits: int = 2048) -> None:
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=bits)
        self.id = "0123456789abcdef"

    @property
    def pem(self) -> str:
        """The private key as PEM, as it appears in the key file."""
        form = serialization.PrivateFormat.PKCS8
        return self._key.private_bytes(
            serialization.Encoding.PEM, form, serialization.NoEncryption()
        ).decode()

    @property
    def file(self) -> str:
        """The contents of `credentials.json`."""
        return json.dumps(
            {
                "type": "service_account",
                "project_id": "project",
                "private_key_id": self.id,
                "private_key": self.pem,
                "client_email": EMAIL,
                "client_id": "1",
                "token_uri": "https://oauth2.googleapis.com/token",
            }
        )

    def claims(self, token: str) -> dict[str, Any]:
        """Return the claims of a token. Raises InvalidSignature unless this key signed it."""
        text, _, signature = token.rpartition(".")
        self._key.public_key().verify(_decoded(signature), text.encode(), padding.PKCS1v15(), hashes.SHA256())
        head, claims = (json.loads(_decoded(part)) for part in text.split("."))
        assert head == {"alg": "RS256", "typ": "JWT", "kid": self.id}
        found: dict[str, Any] = claims
        return found


class GoogleMetadata(Service):
    """The metadata service of a Google Cloud machine or pod.

    `lives` are the lifetimes of successive access tokens in seconds. The last one repeats. `identify` creates
    an identity token for a given audience.
    """

    def __init__(self, *lives: int, identify: Callable[[str], str] = lambda _: "") -> None:
        super().__init__()
        self._identify = identify
        self._lives = lives or (3599,)
        #: The requests that got an access token.
        self.issued: list[HttpRequest] = []

    @property
    def host(self) -> str:
        """The host and port, as the value for GCE_METADATA_HOST."""
        return urlsplit(self.url).netloc

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.headers.get("metadata-flavor") != "Google" or "x-forwarded-for" in request.headers:
            return HttpResponse(403)
        account, _, wanted = unquote(request.path).removeprefix(ACCOUNTS).partition("/")
        if request.method != "GET" or account not in ("default", EMAIL):
            return HttpResponse(404)
        if not wanted and request.query.get("recursive") == "true":
            return json_response(200, {"aliases": ["default"], "email": EMAIL, "scopes": []})
        if wanted == "identity" and request.query.get("format") == "full":
            return HttpResponse(200, self._identify(request.query["audience"]))
        if wanted != "token":
            return HttpResponse(404)
        self.issued.append(request)
        number = len(self.issued)
        seconds = self._lives[min(number, len(self._lives)) - 1]
        given = {"access_token": f"ya29.hush-{number}", "expires_in": seconds, "token_type": "Bearer"}
        return json_response(200, given)


class TokenExchange(Service):
    """Google's STS and IAM services.

    STS exchanges a trusted token for a federated one, and IAM exchanges that for a service account's token.
    """

    PATH = "/v1/token"

    def __init__(self, context: ssl.SSLContext, trusts: Callable[[str], bool]) -> None:
        super().__init__(context)
        self._trusts = trusts

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.method != "POST":
            return HttpResponse(404)
        if request.target == IMPERSONATION:
            return self._account(request)
        form = {name: values[0] for name, values in parse_qs(request.text).items()}
        right = form.get("grant_type") == "urn:ietf:params:oauth:grant-type:token-exchange"
        right = right and form.get("audience") == AUDIENCE
        right = right and form.get("subject_token_type") in (SUBJECT_TYPE, AMAZON_TYPE)
        right = right and bool(form.get("scope")) and request.target == self.PATH
        wanted = "urn:ietf:params:oauth:token-type:access_token"
        if not right or form.get("requested_token_type") != wanted:
            return HttpResponse(400, '{"error": "invalid_request"}')
        if not self._trusts(form.get("subject_token", "")):
            return HttpResponse(400, json.dumps({"error": "invalid_grant", "it": form.get("subject_token")}))
        given = {"access_token": "ya29.hush-federated", "expires_in": 3599, "token_type": "Bearer"}
        return HttpResponse(200, json.dumps(given))

    def _account(self, request: HttpRequest) -> HttpResponse:
        if request.headers.get("authorization") != "Bearer ya29.hush-federated":
            return HttpResponse(401, '{"error": {"status": "UNAUTHENTICATED"}}')
        if not json.loads(request.body).get("scope"):
            return HttpResponse(400)
        ends = (datetime.now(UTC) + timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
        return HttpResponse(200, json.dumps({"accessToken": "ya29.hush-account", "expireTime": ends}))


class TokenGiver(Service):
    """A service that returns a token to requests with a certain header, such as Azure's metadata service."""

    HEADERS: ClassVar = {"Metadata": "hush-header"}

    def __init__(self, body: str, context: ssl.SSLContext | None = None) -> None:
        super().__init__(context)
        self.body = body

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.headers.get("metadata") != self.HEADERS["Metadata"]:
            return HttpResponse(403, self.body)
        return HttpResponse(200, self.body) if request.target == "/token?resource=hush" else HttpResponse(404)


class Caller(NamedTuple):
    """The caller that AWS would identify from a signed request."""

    key: str
    session: str
    region: str


def signed_caller(token: str, secrets: Mapping[str, str]) -> Caller | None:
    """Return the signer of the GetCallerIdentity request in `token`.

    Google verifies an AWS identity by forwarding such a request to AWS. Returns None if the token is not such
    a request, is not signed with one of the keys in `secrets`, or has the wrong audience or time. Sources:
    AIP-4117; AWS Identity and Access Management User Guide, "Create a signed AWS API request".
    """
    request = json.loads(unquote(token))
    headers = {each["key"].lower(): each["value"] for each in request["headers"]}
    url = urlsplit(request["url"])
    found = _AUTHORIZATION.fullmatch(headers.pop("authorization", ""))
    if found is None or request["method"] != "POST" or url.scheme != "https":
        return None
    key, day, region, names, signature = found.groups()
    right = url.netloc == f"sts.{region}.amazonaws.com" and headers["host"] == url.netloc
    right = right and url.query == "Action=GetCallerIdentity&Version=2011-06-15"
    right = right and headers.get("x-goog-cloud-target-resource") == AUDIENCE and key in secrets
    age = datetime.now(UTC) - datetime.fromisoformat(headers["x-amz-date"])
    right = right and abs(age) < timedelta(minutes=15) and {"host", "x-amz-date"} <= set(names.split(";"))
    if not right:
        return None
    signed = AWSRequest("POST", request["url"], {name: headers[name] for name in names.split(";")})
    signed.context["timestamp"] = headers["x-amz-date"]
    signer = SigV4Auth(SimpleNamespace(secret_key=secrets[key]), "sts", region)
    expected = signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed)
    if (day, signature) != (headers["x-amz-date"][:8], expected):
        return None
    return Caller(key, headers.get("x-amz-security-token", ""), region)


def external_account(
    url: str, token_file: str, *, account: bool = False, source: Mapping[str, Any] | None = None
) -> str:
    """Return a `credentials.json` for workload identity federation with the `TokenExchange` at `url`.

    If given, `source` is the credential source in place of `token_file`.
    """
    of_amazon = "environment_id" in (source or {})
    given: dict[str, Any] = {
        "type": "external_account",
        "audience": AUDIENCE,
        "subject_token_type": AMAZON_TYPE if of_amazon else SUBJECT_TYPE,
        "token_url": url + TokenExchange.PATH,
        "credential_source": source or {"file": token_file, "format": {"type": "text"}},
    }
    if account:
        given["service_account_impersonation_url"] = url + IMPERSONATION
    return json.dumps(given)


def _decoded(segment: str) -> bytes:
    return base64.urlsafe_b64decode(segment + "=" * (-len(segment) % 4))
