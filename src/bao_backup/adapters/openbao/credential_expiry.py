"""Reads the expiry of a connection's certificates and of a configured token, and renews periodic tokens.

Source: https://openbao.org/api-docs/auth/token/
"""

import http.client
import ssl
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.calls import call
from bao_backup.adapters.openbao.connection import ServerConnection
from bao_backup.adapters.openbao.responses import ApiResponse, is_unknown_token
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.credential_expiry import (
    Credential,
    Expiry,
    Lifetimes,
    TokenWarning,
    build_expiry,
)
from bao_backup.net.tls import chain_validity_periods, parse_validity_periods
from bao_backup.user_input import read_text

_LOOKUP_DENIED = TokenWarning(
    "the token is not allowed to look up its own expiry, so it would expire without a warning",
    'add to the token\'s policy: path "auth/token/lookup-self" { capabilities = ["read"] }',
)
_ALLOW_RENEWAL_HINT = 'add to the token\'s policy: path "auth/token/renew-self" { capabilities = ["update"] }'
_REPLACE_TOKEN_HINT = "if this persists, replace the token with a renewable one before it expires"  # noqa: S105 - a hint
#: Seconds. The server rounds a token's times, so a smaller difference between them means nothing.
_ROUNDING_MARGIN = 3
#: Seconds. People raise this limit to issue a longer token, and lower it again. A renewal cuts that token.
_DEFAULT_MAX_LEASE_TTL = 768 * 3600


class TokenLifetime:
    """The expiry of a configured token, as the server last reported it."""

    def __init__(self) -> None:
        self.lifetimes = Lifetimes()

    def look_up_and_renew(self, connect: Callable[[], ServerConnection], token: str) -> None:
        """Store the token's expiry in `self.lifetimes`, and renew the token if it is periodic.

        A denied lookup or a refused renewal stores a warning. Connection errors are ignored.
        """
        try:
            response = call(connect(), "GET", "/v1/auth/token/lookup-self", token=token)
            data = response.decode().get("data")
            if _is_denied(response):
                self.lifetimes = Lifetimes(warnings=(_LOOKUP_DENIED,))
            if not isinstance(data, dict):
                return
            self.lifetimes = Lifetimes(expiries=_parse_token_expiry(data))
            if not data.get("period"):
                self._renew_if_role_has_period(connect, token, data)
                return
            response = call(connect(), "POST", "/v1/auth/token/renew-self", token=token, body={})
        except OSError, http.client.HTTPException:
            return  # the next run renews it
        if response.status == 200:
            self.lifetimes = Lifetimes(expiries=_expiries_after_renewal(data, response.decode()))
        else:
            self.lifetimes = replace(self.lifetimes, warnings=(_describe_refused_renewal(response, token),))

    def _renew_if_role_has_period(
        self, connect: Callable[[], ServerConnection], token: str, data: Mapping[str, Any]
    ) -> None:
        """Renew a token whose period comes from its token role, which a lookup does not show.

        The renewal asks for slightly less time than the token has left. A periodic token gets its whole
        period regardless, and any other token is not extended.
        """
        if not _should_probe_for_period(data):
            return
        increment = max(data["ttl"] - _ROUNDING_MARGIN, 1)
        body = {"increment": f"{increment}s"}
        renewal = call(connect(), "POST", "/v1/auth/token/renew-self", token=token, body=body).decode()
        # After a refusal, the expiry from the lookup stands, and so does its warning.
        auth = renewal.get("auth")
        granted = auth.get("lease_duration", 0) if isinstance(auth, dict) else 0
        if granted > increment and granted >= data["creation_ttl"]:
            self.lifetimes = Lifetimes(expiries=_expiries_after_renewal(data, renewal))
        elif granted:
            end = datetime.fromisoformat(data["expire_time"]) + timedelta(seconds=granted - data["ttl"])
            self.lifetimes = Lifetimes(expiries=_build_token_expiry(data, end.astimezone(UTC)))


def _should_probe_for_period(token: Mapping[str, Any]) -> bool:
    """Whether the token's role may have a period, and a renewal would neither use it up nor cut it short."""
    try:
        if not token["role"] or token["num_uses"] or token["ttl"] > _DEFAULT_MAX_LEASE_TTL:
            return False
        end = datetime.fromisoformat(token["expire_time"]).timestamp()
        last_ttl = end - token.get("last_renewal_time", token["creation_time"])
        # A period grants the whole TTL again, or whole minutes if it was lowered since.
        return bool(last_ttl >= token["creation_ttl"] - 1 or round(last_ttl) % 60 <= 1)
    except KeyError, TypeError, ValueError:
        return False  # it has no role, or never expires


def _describe_refused_renewal(response: ApiResponse, token: str) -> TokenWarning:
    """Return the server's reason, with a remedy: only a denial is the policy's fault."""
    return TokenWarning(
        f"the periodic token was not renewed: the server returned {response.describe((token,))}",
        _ALLOW_RENEWAL_HINT if _is_denied(response) else _REPLACE_TOKEN_HINT,
    )


def _is_denied(response: ApiResponse) -> bool:
    """Whether the server knows the token, but its policy does not allow the request."""
    return response.status == 403 and not is_unknown_token(response)


def _parse_token_expiry(token: Mapping[str, Any]) -> tuple[Expiry, ...]:
    """Return the expiry in a token's `lookup-self` data, or () if it never expires."""
    try:
        return _build_token_expiry(token, datetime.fromisoformat(token["expire_time"]).astimezone(UTC))
    except KeyError, TypeError, ValueError, OverflowError, OSError:
        return ()  # null: it never expires


def _build_token_expiry(token: Mapping[str, Any], end: datetime) -> tuple[Expiry, ...]:
    """Return an expiry at `end`, with what the `lookup-self` data says about the token's origin."""
    # A token from a login may be renewed by a program, unlike one that a user created.
    from_login = "/login" in str(token.get("path"))
    start = end.replace(microsecond=0) - timedelta(seconds=token["creation_ttl"]) if from_login else None
    # An agent renews its token right after the login, unless it is a batch token. A person does not.
    agent = from_login and ("last_renewal_time" in token or token.get("type") == "batch")
    created = datetime.fromtimestamp(token["creation_time"], UTC)
    return tuple(
        replace(expiry, created=created, agent=agent) for expiry in build_expiry(Credential.TOKEN, end, start)
    )


def _expiries_after_renewal(token: Mapping[str, Any], renewal: Mapping[str, Any]) -> tuple[Expiry, ...]:
    """Return the end of the TTL that the renewal granted, and the token's `explicit_max_ttl` if it has one.

    The granted TTL may be shorter than the token's period, because `max_lease_ttl` caps it. It must only last
    until the next run, whereas no run can extend `explicit_max_ttl`.
    """
    now = datetime.now(UTC).replace(microsecond=0)
    try:
        granted = _build_token_expiry(token, now + timedelta(seconds=renewal["auth"]["lease_duration"]))
        expiries = tuple(replace(expiry, issued=None, renewed=now) for expiry in granted)
        if max_ttl := token.get("explicit_max_ttl"):
            limit = _build_token_expiry(token, datetime.fromtimestamp(token["creation_time"] + max_ttl, UTC))
            # Runs renew this token too, so a renewal does not show that an agent will replace it.
            expiries += tuple(replace(expiry, issued=None, agent=False) for expiry in limit)
    except KeyError, TypeError, ValueError, OverflowError, OSError:
        return _parse_token_expiry(token)
    return expiries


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
