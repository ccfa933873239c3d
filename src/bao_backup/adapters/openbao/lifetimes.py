"""Learns when the certificates of a connection and a configured token end, and renews a periodic token.

Source: https://openbao.org/api-docs/auth/token/
"""

from __future__ import annotations

import http.client
import ssl
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import call
from bao_backup.adapters.openbao.connection import ServerConnection
from bao_backup.adapters.openbao.errors import is_unknown_token
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, Lifetimes, expiry_of
from bao_backup.core.server.auth_methods import ALLOW_LOOKUP, END_UNKNOWN
from bao_backup.net.tls import validities, validities_of_chain
from bao_backup.user_input import read_text


class TokenLifetime:
    """What the server last said about the end of a configured token."""

    def __init__(self) -> None:
        self.known = Lifetimes()

    def look_up_and_renew(self, connect: Callable[[], ServerConnection], token: str) -> None:
        """Learn its end, and renew it if it is periodic. Raises LoginError if it may not renew itself."""
        try:
            reply = call(connect(), "GET", "/v1/auth/token/lookup-self", token=token)
            found = reply.decode().get("data")
            if reply.status == 403 and not is_unknown_token(reply):
                self.known = Lifetimes(warnings=(f"{END_UNKNOWN}: {ALLOW_LOOKUP}",))
            if not isinstance(found, dict):
                return
            self.known = Lifetimes(expiries=_present_end(found))
            if not found.get("period"):
                return
            reply = call(connect(), "POST", "/v1/auth/token/renew-self", token=token, body={})
        except (OSError, http.client.HTTPException):
            return  # the next run renews it
        if reply.status != 200:
            hint = 'the policy needs: path "auth/token/renew-self" { capabilities = ["update"] }'
            why = (
                "the token is periodic and must be renewed, but the server returned "
                f"{reply.describe((token,))}"
            )
            raise LoginError("renew the configured token", why, hint=hint)
        self.known = Lifetimes(expiries=_end_after_renewal(found))


def _present_end(token: Mapping[str, Any]) -> tuple[Expiry, ...]:
    try:
        end = datetime.fromisoformat(token["expire_time"]).astimezone(UTC).replace(microsecond=0)
        # An agent logs in and renews. People create tokens.
        of_login = "/login" in str(token.get("path"))
        start = end - timedelta(seconds=token["creation_ttl"]) if of_login else None
    except (KeyError, TypeError, ValueError, OverflowError):
        return ()  # null: it never expires
    return expiry_of(Credential.TOKEN, end, start)


def _end_after_renewal(token: Mapping[str, Any]) -> tuple[Expiry, ...]:
    """The end of the new period, or the limit that no renewal moves."""
    now = datetime.now(UTC).replace(microsecond=0)
    try:
        if limit := token.get("explicit_max_ttl"):
            return expiry_of(Credential.TOKEN, datetime.fromtimestamp(token["creation_time"] + limit, UTC))
        ends = expiry_of(Credential.TOKEN, now + timedelta(seconds=token["period"]))
    except (KeyError, TypeError, ValueError, OverflowError, OSError):
        return ()
    return tuple(replace(end, renewed=now) for end in ends)


def expiries_of_chain(connection: ssl.SSLSocket) -> tuple[Expiry, ...]:
    """The ends of the server's certificate and of its CAs. Other CAs of a bundle do not matter."""
    if connection.context.verify_mode == ssl.CERT_NONE:
        return ()
    found = validities_of_chain(connection)
    if not found:
        return ()
    own, *authorities = found
    first = min((each.end for each in authorities), default=None)
    return expiry_of(Credential.SERVER_CERTIFICATE, own.end, own.start) + expiry_of(Credential.CA, first)


def expiry_of_client(file: str) -> tuple[Expiry, ...]:
    """The end of the client certificate in this file, or of a CA that follows it there."""
    try:
        text = read_text(file, f"read the client certificate {file}") if file else ""
    except ConfigurationError:
        return ()  # a connection has reported it, or it is being replaced
    first = min(validities(text), key=lambda each: each.end, default=None)
    return expiry_of(Credential.CLIENT_CERTIFICATE, first.end, first.start) if first else ()
