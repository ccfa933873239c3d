"""What a check reports about a configured token."""

from __future__ import annotations

import pytest

from bao_backup.core.check.server_checks import judge_token
from bao_backup.core.server.auth_methods import LoginFacts

DAY = 24 * 3600


@pytest.mark.parametrize(
    ("facts", "words", "remedy"),
    [
        (LoginFacts(known=True), "does not expire", ""),
        (LoginFacts(known=True, seconds_left=3 * DAY), "expires in 3d", "every backup will fail"),
        (LoginFacts(known=True, seconds_left=DAY, periodic=True), "without a run it expires in 1d", ""),
        (
            LoginFacts(known=True, uses_left=5, seconds_left=DAY),
            "5 uses left",
            "each backup takes several uses",
        ),
        (LoginFacts(known=False), "the next line shows", ""),
        (LoginFacts(), "not allowed to look up its own expiry", "auth/token/lookup-self"),
    ],
)
def test_what_is_left_of_a_token(facts: LoginFacts, words: str, remedy: str) -> None:
    """A token that ends is named with its end, and with a login that does not."""
    line = judge_token(facts)
    assert words in line.words
    assert remedy in line.remedy
    assert bool(remedy) == bool(line.remedy)
