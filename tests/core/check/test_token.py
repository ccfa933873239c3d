"""What a check reports about a configured token."""

from __future__ import annotations

import pytest

from bao_backup.core.check.server_checks import evaluate_token
from bao_backup.core.server.auth_methods import TokenInfo

DAY = 24 * 3600


@pytest.mark.parametrize(
    ("facts", "words", "remedy"),
    [
        (TokenInfo(valid=True), "does not expire", ""),
        (TokenInfo(valid=True, seconds_left=3 * DAY), "expires in 3d", "every backup will fail"),
        (TokenInfo(valid=True, seconds_left=DAY, periodic=True), "without a run it expires in 1d", ""),
        (
            TokenInfo(valid=True, uses_left=5, seconds_left=DAY),
            "5 uses left",
            "each backup takes several uses",
        ),
        (TokenInfo(valid=False), "the next line shows", ""),
        (TokenInfo(), "not allowed to look up its own expiry", "auth/token/lookup-self"),
    ],
)
def test_what_is_left_of_a_token(facts: TokenInfo, words: str, remedy: str) -> None:
    """A token that ends is named with its end, and with a login that does not."""
    line = evaluate_token(facts)
    assert words in line.words
    assert remedy in line.remedy
    assert bool(remedy) == bool(line.remedy)
