"""Stubs on loopback for the services that give a program its identity in a cloud.

Each enforces the real service's rules for its callers, and records the requests. Sources: AWS STS API
Reference; Amazon EC2 User Guide, "Instance metadata"; Amazon EKS User Guide, "Pod Identity".
"""

import json
import secrets
import ssl
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs
from xml.sax.saxutils import escape

from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.storage.s3 import Keys

ROLE = "bao-backup-role"
STS = "https://sts.amazonaws.com/doc/2011-06-15/"


@dataclass(frozen=True)
class Temporary:
    """Temporary credentials: access keys with a session token and a lifetime."""

    keys: Keys
    token: str = field(default="", repr=False)
    seconds: float = 3600

    @property
    def expiration(self) -> str:
        """The expiry timestamp, if the credentials are issued now."""
        # The real services use whole seconds, which is too coarse for the shortest lifetimes in tests.
        fraction = ".%f" if self.seconds < 60 else ""
        return (datetime.now(UTC) + timedelta(seconds=self.seconds)).strftime(f"%Y-%m-%dT%H:%M:%S{fraction}Z")


Issue = Callable[[], Temporary]


class Service(HttpServer):
    """The base class of the stubs. It responds by calling `answer`, or with `override` while that is set."""

    def __init__(self, context: ssl.SSLContext | None = None, host: str = "127.0.0.1") -> None:
        self.override: HttpResponse | None = None
        super().__init__(lambda request: self.override or self.answer(request), context=context, host=host)

    def answer(self, request: HttpRequest) -> HttpResponse:
        """Return the response to a request. Subclasses implement this."""
        raise AssertionError(f"{type(self).__name__} has no answer to {request.method} {request.target}")

    @property
    def paths(self) -> list[str]:
        """The method and path of each request."""
        return [f"{request.method} {request.target}" for request in self.requests]


class InstanceMetadata(Service):
    """EC2's instance metadata service, version 2, which requires a session token obtained with PUT."""

    def __init__(self, issue: Issue, role: str = ROLE, region: str = "eu-north-1") -> None:
        super().__init__()
        self._issue = issue
        self._role = role
        self._region = region
        self._tokens: set[str] = set()

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.target == "/latest/api/token":
            ttl = request.headers.get("x-aws-ec2-metadata-token-ttl-seconds", "")
            if request.method != "PUT" or not ttl.isdigit() or not 1 <= int(ttl) <= 21600:
                return HttpResponse(400)
            token = secrets.token_urlsafe(24)
            self._tokens.add(token)
            return HttpResponse(200, token)
        if request.method != "GET" or request.headers.get("x-aws-ec2-metadata-token") not in self._tokens:
            return HttpResponse(401)
        return self._data(request.target)

    def _data(self, path: str) -> HttpResponse:
        folder = "/latest/meta-data/iam/security-credentials/"
        if path == "/latest/meta-data/placement/availability-zone/":
            return HttpResponse(200, f"{self._region}a")
        if path == folder:
            return HttpResponse(200, self._role) if self._role else HttpResponse(404)
        if path == folder + self._role and self._role:
            return HttpResponse(
                200, json.dumps({"Code": "Success", "Type": "AWS-HMAC", **_fields(self._issue())})
            )
        return HttpResponse(404)


class PodIdentityAgent(Service):
    """The EKS Pod Identity agent. It gives keys to callers that present the token file's current content."""

    PATH = "/v1/credentials"

    def __init__(self, issue: Issue, token_file: Path) -> None:
        super().__init__()
        self._issue = issue
        self._token_file = token_file

    @property
    def variables(self) -> dict[str, str]:
        """The variables that EKS sets in a pod."""
        return {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": self.url + self.PATH,
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(self._token_file),
        }

    def answer(self, request: HttpRequest) -> HttpResponse:
        if (request.method, request.target) != ("GET", self.PATH):
            return HttpResponse(404)
        if request.headers.get("authorization") != self._token_file.read_text().strip():
            return HttpResponse(401)
        return HttpResponse(200, json.dumps({"AccountId": "123456789012", **_fields(self._issue())}))


class TokenService(Service):
    """Amazon's STS, limited to AssumeRoleWithWebIdentity. `trusts` decides which tokens it accepts."""

    def __init__(
        self,
        issue: Issue,
        trusts: Callable[[str], bool],
        context: ssl.SSLContext | None,
        host: str = "127.0.0.1",
    ) -> None:
        super().__init__(context, host)
        self._issue = issue
        self._trusts = trusts

    def answer(self, request: HttpRequest) -> HttpResponse:
        form = {name: values[0] for name, values in parse_qs(request.text).items()}
        right = (form.get("Action"), form.get("Version")) == ("AssumeRoleWithWebIdentity", "2011-06-15")
        if (
            request.method != "POST"
            or not right
            or not form.get("RoleArn")
            or not form.get("RoleSessionName")
        ):
            return refused("ValidationError", 400)
        if not self._trusts(form.get("WebIdentityToken", "")):
            return refused("InvalidIdentityToken", 400)
        given = self._issue()
        inner = "".join(
            f"<{name}>{escape(value)}</{name}>"
            for name, value in (
                ("AccessKeyId", given.keys.access_key),
                ("SecretAccessKey", given.keys.secret_key),
                ("SessionToken", given.token),
                ("Expiration", given.expiration),
            )
        )
        action = "AssumeRoleWithWebIdentity"
        body = f"<{action}Result><Credentials>{inner}</Credentials></{action}Result>"
        return HttpResponse(200, f'<{action}Response xmlns="{STS}">{body}</{action}Response>')


class OpenIdIssuer(Service):
    """An issuer that publishes the keys to verify its tokens (OpenID Connect Discovery 1.0)."""

    def __init__(self, context: ssl.SSLContext) -> None:
        super().__init__(context)
        self.tokens = TokenIssuer(self.url)

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.target == "/.well-known/openid-configuration":
            about: dict[str, Any] = {
                "issuer": self.url,
                "jwks_uri": f"{self.url}/keys",
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["RS256"],
            }
            return HttpResponse(200, json.dumps(about))
        if request.target == "/keys":
            return HttpResponse(200, json.dumps({"keys": [self.tokens.public_jwk]}))
        return HttpResponse(404)


def refused(code: str, status: int) -> HttpResponse:
    """Return an error response in the format of STS."""
    error = f"<Error><Type>Sender</Type><Code>{code}</Code><Message>said by a test</Message></Error>"
    return HttpResponse(
        status, f'<ErrorResponse xmlns="{STS}">{error}<RequestId>1</RequestId></ErrorResponse>'
    )


def _fields(given: Temporary) -> dict[str, str]:
    return {
        "AccessKeyId": given.keys.access_key,
        "SecretAccessKey": given.keys.secret_key,
        "Token": given.token,
        "Expiration": given.expiration,
    }
