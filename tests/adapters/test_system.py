"""The credentials in the folder of a mounted Secret."""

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
def test_a_secret_without_usable_credentials_is_refused_with_the_cause(
    tmp_path: Path, files: dict[str, str], why: str
) -> None:
    """Otherwise the machine's own identity would silently be used. The error shows names, but no values."""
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
def test_both_native_and_barman_key_names_are_read_from_a_secret(
    tmp_path: Path, names: tuple[str, str]
) -> None:
    """Barman is a PostgreSQL backup tool."""
    for name in names:
        (tmp_path / name).write_text("x")
    assert require_credentials(str(tmp_path)) == dict.fromkeys(names, "x")


def test_unrelated_files_in_a_secret_are_ignored_and_a_bom_is_stripped(tmp_path: Path) -> None:
    (tmp_path / "keystore.jks").write_bytes(b"\xfe\xed\xfe\xed\x00\xff")
    (tmp_path / "dump").write_bytes(bytes(MAX_SMALL_FILE_BYTES + 1))
    (tmp_path / "accessKeyId").write_bytes(b"\xef\xbb\xbfid")
    assert require_credentials(str(tmp_path)) == {"accessKeyId": "id"}
