"""Stubs on loopback for the services that give a program its identity in Azure.

Each stub enforces the real service's rules for its callers, and records the requests. The tokens have the
format of Microsoft Entra ID's, so that Azurite accepts them. Sources: Microsoft identity platform, "OAuth 2.0
client credentials flow"; "How to use managed identities on a virtual machine to acquire an access token".
"""

import base64
import json
import ssl
import time
from collections.abc import Callable
from urllib.parse import parse_qs, urlsplit

from tests.harness.http_server import HttpRequest, HttpResponse, json_response
from tests.harness.storage.identities import Service

TENANT = "11111111-2222-3333-4444-555555555555"
CLIENT = "66666666-7777-8888-9999-000000000000"
SECRET = "secret-of-the-application"
RESOURCE = "https://storage.azure.com/"
ASSERTION = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"


def token(seconds: int = 3600, audience: str = RESOURCE) -> str:
    """Return a token in Entra ID's format. Its signature is a dummy, which nothing in the tests checks."""
    now = int(time.time())
    claims = {
        "aud": audience,
        "iss": f"https://sts.windows.net/{TENANT}/",
        "iat": now - 10,
        "nbf": now - 10,
        "exp": now + seconds,
        "appid": CLIENT,
    }
    parts = ({"alg": "RS256", "typ": "JWT"}, claims, "signature")
    return ".".join(
        base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode() for part in parts
    )


class Entra(Service):
    """Entra ID's token service for one tenant and one application, with a secret or a federated token."""

    PATH = f"/{TENANT}/oauth2/v2.0/token"

    def __init__(
        self,
        context: ssl.SSLContext,
        trusts: Callable[[str], bool] = lambda _token: False,
        issue: Callable[[], str] = token,
        scope: str = f"{RESOURCE}.default",
    ) -> None:
        super().__init__(context)
        self._scope = scope
        self._trusts = trusts
        self._issue = issue

    def answer(self, request: HttpRequest) -> HttpResponse:
        form = {name: values[0] for name, values in parse_qs(request.text).items()}
        if (request.method, request.path) == ("GET", f"/{TENANT}/v2.0/.well-known/openid-configuration"):
            return json_response(200, self._endpoints())
        if (request.method, request.path) != ("POST", self.PATH):
            return refused("invalid_request", "AADSTS90002: Tenant not found.")
        if form.get("grant_type") != "client_credentials" or form.get("scope") != self._scope:
            return refused("invalid_scope", "AADSTS1002012: The scope is not valid.")
        if form.get("client_id") != CLIENT:
            return refused("unauthorized_client", "AADSTS700016: Application not found.")
        by_secret = form.get("client_secret") == SECRET
        by_token = form.get("client_assertion_type") == ASSERTION
        if not by_secret and not (by_token and self._trusts(form.get("client_assertion", ""))):
            return refused("invalid_client", f"AADSTS7000215: Invalid: {form.get('client_secret')}", 401)
        given = {"token_type": "Bearer", "expires_in": 3599, "access_token": self._issue()}
        return json_response(200, given)

    def _endpoints(self) -> dict[str, str]:
        return {
            "issuer": f"{self.url}/{TENANT}/v2.0",
            "authorization_endpoint": f"{self.url}/{TENANT}/oauth2/v2.0/authorize",
            "token_endpoint": self.url + self.PATH,
        }


class Machine(Service):
    """The metadata service of an Azure virtual machine or, with `header`, of App Service."""

    def __init__(
        self,
        header: str = "",
        issue: Callable[[int], str] = token,
        client: str = "",
        lives: tuple[int, ...] = (3600,),
        resource: str = RESOURCE,
        instance: str = "",
    ) -> None:
        """`lives` are the lifetimes of successive tokens in seconds. The last one repeats.

        `issue` creates a token. `instance` is the virtual machine's metadata as JSON. Without it, no instance
        metadata is served.
        """
        super().__init__()
        self._header = header
        self._issue = issue
        self._lives = lives
        self._client = client
        self._resource = resource
        self._instance = instance

    def answer(self, request: HttpRequest) -> HttpResponse:
        parts = urlsplit(request.target)
        query = {name: values[0] for name, values in parse_qs(parts.query).items()}
        if self._instance and parts.path == "/metadata/instance/compute":
            right = request.headers.get("metadata") == "true" and query.get("api-version") == "2021-02-01"
            return HttpResponse(200, self._instance) if right else refused("bad_request", "Bad request.")
        if self._header:
            right = request.headers.get("x-identity-header") == self._header
            right = right and query.get("api-version") == "2019-08-01"
        else:
            right = request.headers.get("metadata") == "true" and "x-forwarded-for" not in request.headers
            right = right and parts.path == "/metadata/identity/oauth2/token"
            right = right and query.get("api-version") == "2018-02-01"
        if not right or query.get("resource") != self._resource or request.method != "GET":
            return refused("invalid_request", "Bad request.")
        if query.get("client_id", "") != self._client:
            return refused("invalid_request", "Identity not found")
        seconds = self._lives[min(len(self.requests), len(self._lives)) - 1]
        ends = str(int(time.time()) + seconds)
        given = {"access_token": self._issue(seconds), "expires_on": ends, "resource": self._resource}
        return json_response(200, given if self._header else {**given, "expires_in": str(seconds)})


def refused(code: str, text: str, status: int = 400) -> HttpResponse:
    """Return an error response in the format that both services use."""
    return json_response(status, {"error": code, "error_description": text, "correlation_id": "1"})
