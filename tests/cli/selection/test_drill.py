"""The keys of scheduled drills come from the files of a Secret, whose names say what they are."""

from collections.abc import Callable
from pathlib import Path

import pytest

from bao_backup.cli.selection.keys import KeySource
from bao_backup.executor.keys.source import key_source_from_secret

TRANSIT = "https://bao.example:8200/transit/unseal"
KMS = "projects/p/locations/l/keyRings/r/cryptoKeys/k"


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"unseal-keys": "a"}, lambda folder: KeySource(unseal_keys=(str(folder / "unseal-keys"),))),
        ({"static-key": "a"}, lambda folder: KeySource(static_key=(folder / "static-key",))),
        (
            {"transit-url": f"{TRANSIT}\n", "transit-token": "s.a"},
            lambda folder: KeySource(transit=(TRANSIT,), transit_token=folder / "transit-token"),
        ),
        (
            {"kms-key": KMS, "kms-endpoint": "https://kms.example"},
            lambda _: KeySource(kms=(KMS,), kms_endpoint="https://kms.example"),
        ),
        ({}, lambda folder: KeySource(unseal_keys=(str(folder / "unseal-keys"),))),
        ({"key1": "a"}, lambda folder: KeySource(unseal_keys=(str(folder),))),
    ],
)
def test_a_drill_uses_unseal_static_transit_or_kms_keys_by_the_files_in_its_secret(
    tmp_path: Path, files: dict[str, str], expected: Callable[[Path], KeySource]
) -> None:
    """An empty Secret selects the missing file `unseal-keys`, so that a later error can name it."""
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    assert key_source_from_secret(str(tmp_path)) == expected(tmp_path)


def test_an_empty_secret_path_gives_no_key_source() -> None:
    """A missing key source is allowed, since a drill can run without keys."""
    assert key_source_from_secret("") is None
