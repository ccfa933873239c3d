"""Canaries are written as PATH or PATH=SHA256."""

from __future__ import annotations

import hashlib

import pytest

from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.drill.canary import parse_canary, secret_digest
from bao_backup.core.errors.configuration import ConfigurationError

DIGEST = "ab" * 32


@pytest.mark.parametrize(
    ("text", "canary"),
    [
        ("secret/app/db", Canary(path="secret/app/db")),
        ("/secret/app/db/", Canary(path="secret/app/db")),
        (f"secret/app/db={DIGEST}", Canary(path="secret/app/db", sha256=DIGEST)),
        (f"secret/app/db= {DIGEST.upper()}", Canary(path="secret/app/db", sha256=DIGEST)),
    ],
)
def test_what_is_a_canary(text: str, canary: Canary) -> None:
    """Slashes around the path and the case of the digest do not matter."""
    assert parse_canary(text) == canary


@pytest.mark.parametrize(
    "text", ["", "/", f"={DIGEST}", "secret/app=", "secret/app=abc", f"secret/app={DIGEST}0"]
)
def test_what_is_none(text: str) -> None:
    """A truncated digest must not be accepted as a missing one."""
    with pytest.raises(ConfigurationError, match="parse a canary"):
        parse_canary(text)


def test_the_digest_is_that_of_sorted_json() -> None:
    """As `jq -cjS` prints it, so that a shell can make it."""
    expected = hashlib.sha256('{"a":{"b":[1,null],"é":true},"z":"\\"x"}'.encode()).hexdigest()
    assert secret_digest({"z": '"x', "a": {"é": True, "b": [1, None]}}) == expected
