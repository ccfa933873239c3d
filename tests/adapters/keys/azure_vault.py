"""A mock of Azure Key Vault on loopback, with a managed identity. It wraps and unwraps keys.

It uses TLS, because Azure's library sends no token without it.
"""

import json
import ssl
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Any

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer, json_response

KEY = "/keys/seal"
VERSION = "78deebed173b48e48f55abf87ed4cf71"
TOKEN = "token-of-the-identity"
RSA_OAEP_256 = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)


class AzureVault(HttpServer):
    """A vault with one version of one RSA key. `requested_paths` lists the authenticated requests."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        self.denied = False
        self.has_identity = True
        self.requested_paths: list[str] = []
        super().__init__(self._route, context=tls)

    def wrap(self, data: bytes) -> bytes:
        """Return the data encrypted with the vault's key."""
        return self._key.public_key().encrypt(data, RSA_OAEP_256)

    def answer(self, path: str, body: bytes) -> tuple[int, dict[str, Any]]:
        """Return status and body for an authenticated request. A path without a version means the newest."""
        self.requested_paths.append(path)
        version = f"{KEY}/{VERSION}"
        kid = self.url + version
        if self.denied:
            return 403, _error("Forbidden")
        if path in (f"{KEY}/", version):
            modulus = self._key.public_key().public_numbers().n.to_bytes(256, "big")
            return 200, {"key": {"kty": "RSA", "n": as_text(modulus), "e": "AQAB", "kid": kid}}
        if path not in (f"{KEY}/wrapkey", f"{version}/unwrapkey"):
            return 404, _error("KeyNotFound")
        request = json.loads(body)
        value = urlsafe_b64decode(request["value"] + "==")
        try:
            changed = (
                self.wrap(value) if path.endswith("/wrapkey") else self._key.decrypt(value, RSA_OAEP_256)
            )
        except ValueError:
            return 400, _error("BadParameter")
        assert request["alg"] == "RSA-OAEP-256"
        return 200, {"kid": kid, "value": as_text(changed)}

    def identify(self) -> tuple[int, dict[str, Any]]:
        """Return status and body for a request for the managed identity's token."""
        if not self.has_identity:
            return 400, {"statusCode": 400, "message": "no identity"}
        token = {"access_token": TOKEN, "expires_on": "4102444800", "token_type": "Bearer"}
        return 200, token | {"resource": self.url}

    def _route(self, request: HttpRequest) -> HttpResponse:
        if request.path == "/token":
            return json_response(*self.identify())
        if request.headers.get("authorization") == f"Bearer {TOKEN}":
            return json_response(*self.answer(request.path, request.body))
        # The library wants the resource to be a parent domain of the vault's host.
        resource = self.url.replace("127.0.0.1", "0.0.1")
        where = f'authorization="https://127.0.0.1/tenant", resource="{resource}"'
        return json_response(401, _error("Unauthorized"), {"WWW-Authenticate": f"Bearer {where}"})


def as_text(value: bytes) -> str:
    """Encode bytes as Azure does: base64url without padding."""
    return urlsafe_b64encode(value).decode().rstrip("=")


def _error(code: str) -> dict[str, Any]:
    return {"error": {"code": code, "message": "refused"}}
