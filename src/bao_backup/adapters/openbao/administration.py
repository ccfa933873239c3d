"""Reads and writes a server's configuration with an administrator's token."""

from collections.abc import Mapping
from typing import Any

from bao_backup.adapters.openbao.connection import tls_context
from bao_backup.adapters.openbao.queries import send_request
from bao_backup.adapters.openbao.responses import is_unknown_token
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError, UnknownTokenError
from bao_backup.core.server.nodes import Leader

_DENIED_HINT = "log in as an administrator of the root namespace, and repeat the command"


class Administration:
    """Calls to one node. They raise LoginError if denied, LeaderLostError, or ConfigurationError."""

    def __init__(self, settings: ServerAccess, node: Leader, token: str = "") -> None:
        self._session = LeaderSession(node, settings, tls_context(settings))
        self._token = token

    def read(self, path: str) -> Mapping[str, Any]:
        """Return the data at an API path. It is empty if there is nothing."""
        return self._call("read", "GET", path, None)

    def write(self, path: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Write a body that holds no secret, and return the data of the response."""
        return self._call("write", "POST", path, body)

    def _call(self, verb: str, method: str, path: str, body: Mapping[str, Any] | None) -> Mapping[str, Any]:
        doing = f"{verb} {path} at {self._session.leader.address}"
        response = send_request(doing, self._session.connect(), method, f"/v1/{path}", self._token, body)
        if response.status == 404 and body is None:
            return {}
        if is_unknown_token(response):
            raise UnknownTokenError(doing, "the server does not know the token", hint=_DENIED_HINT)
        if response.status == 403:
            raise LoginError(doing, "permission denied", hint=_DENIED_HINT)
        if response.status not in (200, 204):
            why = f"the server returned {response.describe((self._token,))}"
            raise ConfigurationError(doing, why, hint="remove the cause, and repeat the command")
        content: Mapping[str, Any] = response.decode()
        return content.get("data") or content
