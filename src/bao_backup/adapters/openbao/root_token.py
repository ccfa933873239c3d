"""Generates a root token from unseal keys, without a login.

In OpenBao 2.6 and 2.7, the program `bao operator generate-root` uses endpoints that require a token. The two
calls here require none, if the server's configuration allows that. Vault 2 needs such a setting, too.
https://openbao.org/api-docs/system/generate-root/
"""

from base64 import b64decode, b64encode
from collections.abc import Callable
from contextlib import suppress

from bao_backup.adapters.openbao.calls import ApiResponse, call
from bao_backup.adapters.openbao.connection import as_leader_lost, tls_context
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import ROLLING_RESTART_HINT, LoginError
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.server.nodes import Leader

_PATH = "/v1/sys/generate-root"
_OPENBAO_SETTING = "disable_unauthed_generate_root_endpoints = false in the listener"
_VAULT_SETTING = 'enable_unauthenticated_access = ["generate-root"] at the top level'
_IN_PROGRESS_HINT = "wait for that attempt to finish, or cancel it by rerunning with --cancel-open"


class RootTokenGenerator:
    """One attempt to generate a root token. A server allows one attempt at a time.

    `cancel_open` cancels an attempt that is already in progress, which discards the keys entered for it.
    """

    def __init__(self, leader: Leader, settings: ServerAccess, *, cancel_open: bool = False) -> None:
        self._cancel_open = cancel_open
        self._session = LeaderSession(leader, settings, tls_context(settings))
        self._leader = leader
        self._settings = settings
        self._doing = f"generate a root token at {leader.address}"

    def generate(self, get_share: Callable[[int, int], bytes]) -> str:
        """Start an attempt, send as many key shares as the server requires, and return the token.

        Args:
            get_share: returns a share, given its number and the number of required shares.

        A failed attempt is cancelled at the server. Raises LoginError (also if another attempt is open),
        ConfigurationError, LeaderLostError, and the errors of `get_share`.
        """
        if self._call("GET", "attempt", None).get("started") is True:
            if not self._cancel_open:
                raise LoginError(self._doing, "another attempt is in progress", hint=_IN_PROGRESS_HINT)
            self._call("DELETE", "attempt", None)
        attempt = self._call("POST", "attempt", {})
        nonce = str(attempt.get("nonce", ""))
        try:
            return self._send_shares(attempt, nonce, get_share)
        except BaseException:
            with suppress(BaoBackupError):  # the first error counts
                if self._call("GET", "attempt", None).get("nonce") == nonce:
                    self._call("DELETE", "attempt", None)
            raise

    def _send_shares(
        self, attempt: dict[str, object], nonce: str, get_share: Callable[[int, int], bytes]
    ) -> str:
        one_time_pad = str(attempt.get("otp", ""))
        required = attempt.get("required")
        share_count = required if isinstance(required, int) else 1
        for number in range(1, share_count + 1):
            share = b64encode(get_share(number, share_count)).decode()
            progress = self._call("POST", "update", {"nonce": nonce, "key": share}, share)
            if progress.get("complete") is True:
                return self._decode_token(str(progress.get("encoded_token", "")), one_time_pad)
        raise LoginError(
            self._doing, "the server requires more keys than it announced", hint="check the server's log"
        )

    def _call(
        self, method: str, path: str, body: dict[str, object] | None, share: str = ""
    ) -> dict[str, object]:
        """Send a request to `path` below `sys/generate-root`, and return the decoded response.

        `share` is the key share in `body`, if any. It is passed only to keep it out of error messages.
        """
        with as_leader_lost(self._doing, self._settings):
            response = call(self._session.connect(), method, f"{_PATH}/{path}", body=body)
        if response.status not in (200, 204):
            raise self._response_error(response, share)
        return response.decode()

    def _response_error(self, response: ApiResponse, share: str) -> Exception:
        why = f"the server returned {response.describe((share,) if share else ())}"
        if response.status in (403, 405):
            return ConfigurationError(self._doing, why, hint=_enable_endpoint_hint(self._leader))
        hint = (
            "enter the server's current unseal keys (or recovery keys, with an automatic seal), each only "
            "once"
        )
        return LoginError(self._doing, why, hint=hint)

    def _decode_token(self, encoded: str, one_time_pad: str) -> str:
        """Decode the token by XORing the server's value with the attempt's one-time pad."""
        # The error is not chained: it would hold a part of the token.
        with suppress(ValueError):
            pairs = zip(b64decode(encoded + "=" * (-len(encoded) % 4)), one_time_pad.encode(), strict=True)
            token = bytes(left ^ right for left, right in pairs).decode("ascii")
            if token and token.isprintable():
                return token
        hint = "rerun the command with the server's own address, bypassing any proxy"
        raise LoginError(self._doing, "the response has no token for this attempt", hint=hint)


def _enable_endpoint_hint(server: Leader) -> str:
    """Return a hint on how to allow unauthenticated generate-root calls in this product and version."""
    if server.product == VAULT and server.version.startswith(("0.", "1.")):
        return (
            f"Vault {server.version} needs no token for this: use the server's own address, bypassing any "
            "proxy"
        )
    both = f"{_OPENBAO_SETTING} (OpenBao), or {_VAULT_SETTING} (Vault)"
    setting = {OPENBAO: _OPENBAO_SETTING, VAULT: _VAULT_SETTING}.get(server.product, both)
    return (
        f"set {setting} of every server's configuration; {ROLLING_RESTART_HINT}; run the command again with"
        " one --to for each server; afterwards remove the line, and restart them again"
    )
