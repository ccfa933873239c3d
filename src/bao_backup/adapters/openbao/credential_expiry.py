"""Reads the expiry of a connection's certificates and of a configured token, and renews periodic tokens.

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
from bao_backup.adapters.openbao.responses import is_unknown_token
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, Lifetimes, build_expiry
from bao_backup.core.server.auth_methods import ALLOW_LOOKUP_HINT, EXPIRY_UNKNOWN_WARNING
from bao_backup.net.tls import chain_validity_periods, parse_validity_periods
from bao_backup.user_input import read_text


class TokenLifetime:
    """The expiry of a configured token, as the server last reported it."""

    def __init__(self) -> None:
        self.lifetimes = Lifetimes()

    def look_up_and_renew(self, connect: Callable[[], ServerConnection], token: str) -> None:
        """Store the token's expiry in `self.lifetimes`, and renew the token if it is periodic.

        Raises LoginError if the server rejects the renewal. A denied lookup only stores a warning, and
        connection errors are ignored.
        """
        try:
            response = call(connect(), "GET", "/v1/auth/token/lookup-self", token=token)
            data = response.decode().get("data")
            if response.status == 403 and not is_unknown_token(response):
                self.lifetimes = Lifetimes(warnings=(f"{EXPIRY_UNKNOWN_WARNING}: {ALLOW_LOOKUP_HINT}",))
            if not isinstance(data, dict):
                return
            self.lifetimes = Lifetimes(expiries=_parse_token_expiry(data))
            if not data.get("period"):
                return
            response = call(connect(), "POST", "/v1/auth/token/renew-self", token=token, body={})
        except (OSError, http.client.HTTPException):
            return  # the next run renews it
        if response.status != 200:
            hint = 'the policy needs: path "auth/token/renew-self" { capabilities = ["update"] }'
            why = (
                "the token is periodic and must be renewed, but the server returned "
                f"{response.describe((token,))}"
            )
            raise LoginError("renew the configured token", why, hint=hint)
        self.lifetimes = Lifetimes(expiries=_expiry_after_renewal(data))


def _parse_token_expiry(token: Mapping[str, Any]) -> tuple[Expiry, ...]:
    """Return the expiry in a token's `lookup-self` data, or () if it never expires."""
    try:
        end = datetime.fromisoformat(token["expire_time"]).astimezone(UTC).replace(microsecond=0)
        # A token from a login is presumably renewed by an agent, unlike one that a user created.
        from_login = "/login" in str(token.get("path"))
        start = end - timedelta(seconds=token["creation_ttl"]) if from_login else None
    except (KeyError, TypeError, ValueError, OverflowError):
        return ()  # null: it never expires
    return build_expiry(Credential.TOKEN, end, start)


def _expiry_after_renewal(token: Mapping[str, Any]) -> tuple[Expiry, ...]:
    """Return a renewed token's expiry: its `explicit_max_ttl` if set, or else the end of the new period."""
    now = datetime.now(UTC).replace(microsecond=0)
    try:
        if max_ttl := token.get("explicit_max_ttl"):
            return build_expiry(
                Credential.TOKEN, datetime.fromtimestamp(token["creation_time"] + max_ttl, UTC)
            )
        expiries = build_expiry(Credential.TOKEN, now + timedelta(seconds=token["period"]))
    except (KeyError, TypeError, ValueError, OverflowError, OSError):
        return ()
    return tuple(replace(expiry, renewed=now) for expiry in expiries)


def read_chain_expiries(connection: ssl.SSLSocket) -> tuple[Expiry, ...]:
    """Return the expiry of the server's certificate, and the earliest expiry of the CAs in its chain.

    Other CAs in a bundle do not matter.
    """
    if connection.context.verify_mode == ssl.CERT_NONE:
        return ()
    chain = chain_validity_periods(connection)
    if not chain:
        return ()
    leaf, *ca_validities = chain
    ca_expiry = min((ca.end for ca in ca_validities), default=None)
    return build_expiry(Credential.SERVER_CERTIFICATE, leaf.end, leaf.start) + build_expiry(
        Credential.CA, ca_expiry
    )


def read_client_cert_expiry(file: str) -> tuple[Expiry, ...]:
    """Return the earliest expiry among the client certificate in `file` and any CAs that follow it."""
    try:
        text = read_text(file, f"read the client certificate {file}") if file else ""
    except ConfigurationError:
        return ()  # a connection has reported it, or it is being replaced
    earliest = min(parse_validity_periods(text), key=lambda validity: validity.end, default=None)
    return build_expiry(Credential.CLIENT_CERTIFICATE, earliest.end, earliest.start) if earliest else ()
