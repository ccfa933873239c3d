"""Canaries are written as PATH or PATH=SHA256."""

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
def test_a_canary_is_parsed_with_outer_slashes_stripped_and_its_digest_lowercased(
    text: str, canary: Canary
) -> None:
    """A canary is a secret that a drill reads back, given as PATH or PATH=SHA256."""
    assert parse_canary(text) == canary


@pytest.mark.parametrize(
    "text", ["", "/", f"={DIGEST}", "secret/app=", "secret/app=abc", f"secret/app={DIGEST}0"]
)
def test_a_canary_with_an_empty_path_or_a_malformed_digest_is_rejected(text: str) -> None:
    """A drill's canary is given as PATH or PATH=SHA256. A truncated digest must not count as no digest."""
    with pytest.raises(ConfigurationError, match="parse a canary"):
        parse_canary(text)


def test_a_secrets_digest_is_the_sha256_of_its_compact_sorted_json() -> None:
    """That is the form that `jq -cjS` prints, so users can compute the digest in a shell."""
    expected = hashlib.sha256('{"a":{"b":[1,null],"é":true},"z":"\\"x"}'.encode()).hexdigest()
    assert secret_digest({"z": '"x', "a": {"é": True, "b": [1, None]}}) == expected
