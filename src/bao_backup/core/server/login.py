"""Facts about the token of a login, as the server reports them."""

from __future__ import annotations

from bao_backup.core.values import Value

#: A configured token that may not look itself up, and the remedy.
END_UNKNOWN = "the token is not allowed to look up its own expiry, so it would expire without a warning"
ALLOW_LOOKUP = 'add to the token\'s policy: path "auth/token/lookup-self" { capabilities = ["read"] }'


class LoginFacts(Value, frozen=True, kw_only=True):
    """Facts about the token of a login."""

    #: False: the server does not know the token. None: unknown, since the token may not ask.
    known: bool | None = None
    #: The remaining uses of the token. None: unlimited or unknown.
    uses_left: int | None = None
    #: The remaining lifetime in seconds. None: unlimited or unknown.
    seconds_left: int | None = None
    #: Whether it is periodic: valid as long as it is renewed in time.
    periodic: bool = False
