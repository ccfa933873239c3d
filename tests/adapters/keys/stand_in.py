"""A mock of AWS KMS and Google Cloud KMS on loopback, which decrypts one data key."""

import json
from base64 import b64decode, b64encode

from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer, json_response

AWS_KEY = "arn:aws:kms:eu-central-1:123456789012:key/1b2c"
GOOGLE_KEY = "projects/p/locations/global/keyRings/r/cryptoKeys/k"


class KeyService(HttpServer):
    """A key service that decrypts `wrapped` to `key`, or refuses the caller if `denied` is set."""

    def __init__(self, key: bytes, wrapped: bytes = b"the wrapped data key") -> None:
        self.wrapped = wrapped
        self.denied = False
        #: Whether Google's key version is disabled.
        self.disabled = False
        #: The Authorization header of the last request.
        self.authorization = ""
        #: How often AWS's container credentials were fetched from `/credentials`.
        self.logins = 0
        self._plaintext = b64encode(key).decode()
        super().__init__(self._decrypt)

    def _decrypt(self, request: HttpRequest) -> HttpResponse:
        if request.path == "/token":
            return json_response(200, {"access_token": "of-the-stand-in", "expires_in": 3600})
        if request.path == "/credentials":
            self.logins += 1
            keys = {"AccessKeyId": "key", "SecretAccessKey": "secret", "Token": "token"}
            return json_response(200, keys | {"Expiration": "2100-01-01T00:00:00Z"})
        self.authorization = request.headers.get("authorization", "")
        if request.headers.get("x-amz-target") == "TrentService.Decrypt":
            return self._as_amazon(json.loads(request.body))
        if request.path == f"/v1/{GOOGLE_KEY}:decrypt":
            return self._as_google(json.loads(request.body))
        return json_response(404, {})

    def _as_amazon(self, payload: dict[str, str]) -> HttpResponse:
        if self.denied:
            return json_response(400, {"__type": "AccessDeniedException"})
        if b64decode(payload["CiphertextBlob"]) != self.wrapped or payload["KeyId"] not in {
            AWS_KEY,
            AWS_KEY.rpartition("/")[2],
        }:
            return json_response(400, {"__type": "IncorrectKeyException"})
        return json_response(200, {"Plaintext": self._plaintext, "KeyId": AWS_KEY})

    def _as_google(self, payload: dict[str, str]) -> HttpResponse:
        if self.disabled:
            error = {"code": 400, "message": "it is not enabled", "status": "FAILED_PRECONDITION"}
            return json_response(400, {"error": error})
        if self.denied or b64decode(payload["ciphertext"]) != self.wrapped:
            code = 403 if self.denied else 400
            return json_response(code, {"error": {"code": code, "message": "refused"}})
        return json_response(200, {"plaintext": self._plaintext})
