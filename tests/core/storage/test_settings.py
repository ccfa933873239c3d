"""Validation of a store's credentials, object keys and prefixes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import (
    CREDENTIAL_NAMES,
    check_key,
    check_key_unaltered,
    check_prefix,
    find_credentials,
)


def test_secret_keys_and_aws_variable_names_give_the_same_credentials() -> None:
    """Store credentials may be named like `accessKeyId` in a Secret, or like AWS_ACCESS_KEY_ID."""
    secret = {"accessKeyId": "id", "secretAccessKey": "secret", "sessionToken": "token", "region": "eu-1"}
    environment = {
        "AWS_ACCESS_KEY_ID": "id",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "AWS_SESSION_TOKEN": "token",
        "AWS_REGION": "eu-1",
    }
    assert find_credentials(secret) == find_credentials(environment) == secret
    assert find_credentials(secret | environment) == secret


@pytest.mark.parametrize(("name", "spellings"), CREDENTIAL_NAMES.items())
def test_each_spelling_of_a_credential_maps_to_its_name_with_whitespace_stripped(
    name: str, spellings: tuple[str, ...]
) -> None:
    """Values that are read from files often end with a newline."""
    for spelling in spellings:
        assert find_credentials({spelling: " value\n", "OTHER": "x", "HOME": "/"}) == {name: "value"}


def test_a_blank_credential_counts_as_missing_so_the_other_spelling_applies() -> None:
    assert find_credentials({}) == {}
    assert find_credentials({"accessKeyId": " \n", "AWS_ACCESS_KEY_ID": "id"}) == {"accessKeyId": "id"}


def test_conflicting_values_for_a_credential_are_refused_without_showing_them() -> None:
    with pytest.raises(ConfigurationError) as raised:
        find_credentials({"secretAccessKey": "first-secret", "AWS_SECRET_ACCESS_KEY": "other-secret"})
    assert "AWS_SECRET_ACCESS_KEY" in raised.value.message
    assert "first-secret" not in raised.value.message
    assert "other-secret" not in raised.value.message


def test_aws_region_takes_precedence_over_aws_default_region() -> None:
    given_ = {"AWS_REGION": "eu-1", "AWS_DEFAULT_REGION": "us-1"}
    assert find_credentials(given_) == {"region": "eu-1"}
    assert find_credentials({"AWS_DEFAULT_REGION": "us-1"}) == {"region": "us-1"}


@given(st.text(max_size=40))
def test_an_accepted_object_key_has_no_empty_or_dot_segments_and_no_c0_control_characters(key: str) -> None:
    """Such segments could lead outside the target."""
    try:
        check_key(key)
    except ConfigurationError:
        return
    assert all(name not in ("", ".", "..") for name in key.split("/"))
    assert not any(ord(c) < 32 for c in key)


@pytest.mark.parametrize("surrogate", [0xD800, 0xDC80, 0xDFFF], ids=hex)
def test_an_object_key_that_utf_8_cannot_encode_is_refused(surrogate: int) -> None:
    """Python decodes an invalid byte in an argument or a file name as a lone surrogate."""
    with pytest.raises(ConfigurationError):
        check_key(f"prod/{chr(surrogate)}.snap")


@pytest.mark.parametrize(("key", "good"), [("n" * 255, True), ("n" * 256, False), ("ü" * 128, False)])
def test_an_object_key_is_refused_above_255_bytes_per_segment_or_1024_bytes_in_total(
    key: str, good: bool
) -> None:
    if good:
        assert check_key(key) == key
    else:
        with pytest.raises(ConfigurationError):
            check_key(key)
    with pytest.raises(ConfigurationError):
        check_key("/".join(["n" * 204] * 5 + ["xx"]))


@pytest.mark.parametrize(
    ("key", "refuses", "good"),
    [
        ("a/b", "", True),
        ("a\\b", "", True),
        ("a/b", r"\\", True),
        ("a\\b", r"\\", False),
        ("/a", r"\\", False),
    ],
)
def test_a_key_that_the_store_would_alter_is_refused(key: str, refuses: str, good: bool) -> None:
    """The object key has a backslash, which this store alters. A key invalid in any store is refused too."""
    if good:
        assert check_key_unaltered(key, refuses) == key
    else:
        with pytest.raises(ConfigurationError):
            check_key_unaltered(key, refuses)


@pytest.mark.parametrize(("prefix", "folder"), [("", ""), ("/", ""), ("a", "a"), ("/a/b/", "a/b")])
def test_leading_and_trailing_slashes_are_stripped_from_a_prefix(prefix: str, folder: str) -> None:
    assert check_prefix(prefix) == folder
