"""The credentials in the folder of a mounted Secret."""

from __future__ import annotations

from pathlib import Path

import pytest

from bao_backup.adapters.system import require_credentials
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.user_input import MAX_SMALL_FILE_BYTES


@pytest.mark.parametrize(
    ("files", "why"),
    [
        ({}, "the folder is empty"),
        ({"cloud": "[default]"}, "no recognized credentials were found, only cloud"),
        (
            {"AZURE_BLOB_ACCOUNT_KEY": "hush"},
            "no recognized credentials were found, only AZURE_BLOB_ACCOUNT_KEY",
        ),
        ({"accessKeyId": " "}, "these files are empty: accessKeyId"),
    ],
)
def test_a_secret_without_a_known_key_is_refused(tmp_path: Path, files: dict[str, str], why: str) -> None:
    """The machine's own identity would be used silently; the error has the names, and no value."""
    for name, value in files.items():
        (tmp_path / name).write_text(value)
    with pytest.raises(ConfigurationError) as raised:
        require_credentials(str(tmp_path))
    assert raised.value.why == why
    assert "accessKeyId" in raised.value.hint
    assert "hush" not in raised.value.message


@pytest.mark.parametrize(
    "names", [("accessKeyId", "secretAccessKey"), ("ACCESS_KEY_ID", "ACCESS_SECRET_KEY")]
)
def test_names_of_other_tools_are_known(tmp_path: Path, names: tuple[str, str]) -> None:
    """As those of barman; the others are in the providers' records."""
    for name in names:
        (tmp_path / name).write_text("x")
    assert require_credentials(str(tmp_path)) == dict.fromkeys(names, "x")


def test_what_else_is_in_the_folder_is_not_read(tmp_path: Path) -> None:
    """Other files are ignored, and a byte order mark is removed."""
    (tmp_path / "keystore.jks").write_bytes(b"\xfe\xed\xfe\xed\x00\xff")
    (tmp_path / "dump").write_bytes(bytes(MAX_SMALL_FILE_BYTES + 1))
    (tmp_path / "accessKeyId").write_bytes(b"\xef\xbb\xbfid")
    assert require_credentials(str(tmp_path)) == {"accessKeyId": "id"}
