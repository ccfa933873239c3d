"""What a check reports about a configured token."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.check.server_checks import evaluate_token
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, Lifetimes
from bao_backup.core.server.auth_methods import TokenInfo

DAY = 24 * 3600


@pytest.mark.parametrize(
    ("facts", "words", "remedy"),
    [
        (TokenInfo(valid=True), "does not expire", ""),
        (TokenInfo(valid=True, seconds_left=3 * DAY), "expires in 3d", "every backup will fail"),
        (
            TokenInfo(valid=True, uses_left=5, seconds_left=DAY),
            "5 uses left",
            "each backup takes several uses",
        ),
        (TokenInfo(valid=False), "the next line shows", ""),
    ],
)
def test_the_token_line_shows_remaining_time_or_uses_with_a_remedy_if_limited(
    facts: TokenInfo, words: str, remedy: str
) -> None:
    """For a token that the server does not recognise, this line of `check` refers to the next line."""
    line = evaluate_token(facts, Lifetimes())
    assert words in line.words
    assert remedy in line.remedy
    assert bool(remedy) == bool(line.remedy)


def test_a_renewed_token_is_reported_with_the_expiry_from_its_renewal() -> None:
    """`check` looks the token up before it is renewed, so the TTL from the lookup is outdated."""
    now = datetime(2026, 11, 22, tzinfo=UTC)
    renewed = Expiry(subject=Credential.TOKEN, time=now + timedelta(days=3), renewed=now)
    line = evaluate_token(TokenInfo(valid=True, seconds_left=DAY), Lifetimes(expiries=(renewed,)))
    assert line.words.endswith("expires in 3d")
    assert not line.remedy
