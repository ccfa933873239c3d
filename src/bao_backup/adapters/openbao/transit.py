"""Decrypts values of a transit seal with its transit engine, with one call for each value."""

import http.client
from base64 import b64decode
from binascii import Error as Base64Error
from collections.abc import Sequence
from urllib.parse import quote

from bao_backup.adapters.openbao.calls import ApiResponse, call
from bao_backup.adapters.openbao.connection import (
    ServerAddress,
    ServerConnection,
    create_ca_context,
    describe_connection_error,
)
from bao_backup.core.barrier.seal_key import TransitKey
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.keys import KeyServiceError
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.core.snapshot.seal_blob import SealBlob


class TransitSealKey:
    """The port `SealKey`, backed by a transit server. Its token needs `update` on `MOUNT/decrypt/KEY`."""

    def __init__(self, key: TransitKey, token: str, ca_file: str = "") -> None:
        self._key = key
        self._token = token
        auth = Auth(method=AuthMethod.TOKEN)
        self._settings = ServerAccess(
            connection=ConnectionSpec(addresses=(key.address,), ca_file=ca_file), auth=auth
        )
        self._context = create_ca_context(ca_file)

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Return the plaintext of the first blob that the key decrypts, or None.

        https://openbao.org/api-docs/secret/transit/#decrypt-data
        """
        for blob in blobs:
            ciphertext = blob.ciphertext.decode("ascii", "replace")
            if not ciphertext.startswith("vault:v"):
                continue
            response = self._request_decryption(ciphertext)
            if response.status == 200:
                return self._parse_plaintext(response)
            if response.status != 400:  # 400: the key exists, but is not the right one
                raise KeyServiceError(
                    self._doing, f"the server returned {response.describe((self._token, ciphertext))}"
                )
        return None

    @property
    def _doing(self) -> str:
        return f"decrypt with {self._key.mount}/{self._key.name} of {self._key.address}"

    def _request_decryption(self, ciphertext: str) -> ApiResponse:
        address = ServerAddress(parse_address(self._key.address))
        connection = ServerConnection(address, self._settings, self._context)
        path = f"/v1/{quote(self._key.mount)}/decrypt/{quote(self._key.name, safe='')}"
        try:
            return call(connection, "POST", path, token=self._token, body={"ciphertext": ciphertext})
        except ServerUntrustedError as error:
            hint = "pass its CA with --transit-ca; the server name is always the host of its address"
            raise KeyServiceError(self._doing, error.why, hint=hint) from None
        except (OSError, http.client.HTTPException) as error:
            raise KeyServiceError(
                self._doing, describe_connection_error(error, self._settings.connect_seconds)
            ) from None

    def _parse_plaintext(self, response: ApiResponse) -> bytes:
        data = response.decode().get("data")
        text = data.get("plaintext") if isinstance(data, dict) else None
        try:
            return b64decode(text if isinstance(text, str) else "?", validate=True)
        except Base64Error:
            raise KeyServiceError(self._doing, "the server returned 200 without a plaintext") from None
