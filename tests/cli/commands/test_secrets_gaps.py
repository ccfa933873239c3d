"""`secrets` never silently omits a secret, and never shows an unreadable one as present."""

from collections.abc import Callable
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import Answer, World
from tests.core.barrier.altered import (
    Changes,
    altered,
    encrypted,
    flipped,
    kv_folder,
    seal_wrapped,
    write_keys,
)
from tests.core.barrier.test_genuine import KEY, RECORDS, keyring
from tests.core.snapshot.archives import GENUINE

from bao_backup.core.secrets.kv import read_metadata, version_path

FOLDER = kv_folder()
SALT = FOLDER + b"salt"
VALUE = FOLDER + version_path(keyring().decrypt(SALT, RECORDS[SALT]), "app/7", 1)
(METADATA,) = (
    path
    for path, value in RECORDS.items()
    if path.startswith(FOLDER + b"metadata/")
    and read_metadata(keyring().decrypt(path, value)).name == "app/7"
)
(MOUNT,) = (path for path in RECORDS if path == b"core/mounts/" + FOLDER.split(b"/")[1])
Secrets = Callable[..., Answer]


@pytest.fixture
def secrets(command: Command, world: World, tmp_path: Path) -> Secrets:
    """A function that runs `secrets` on a stored backup with altered records.

    `diff` compares the original snapshot with that backup. Damage must be recorded exactly for exit code 6.
    """
    keys = write_keys(tmp_path / "keys", KEY)

    def run(changes: Changes, name: str, *arguments: str) -> Answer:
        key = world.add(0, body=altered(changes))
        backups = (str(GENUINE), key) if name == "diff" else (key,)
        answer = command("secrets", name, *backups, *arguments, "--unseal-keys", keys)
        assert any(".damaged-" in file for file in world.files()) == (answer.code == 6)
        return answer

    return run


@pytest.mark.parametrize(
    ("changes", "code", "state", "expected_text"),
    [
        ({VALUE: None}, 0, "no value", ""),
        ({VALUE: flipped(RECORDS[VALUE])}, 6, "unreadable", "RecordsUnreadable"),
        (
            {VALUE: seal_wrapped(RECORDS[VALUE])},
            0,
            "unreadable",
            "1 record with Vault Enterprise's seal wrap",
        ),
        ({VALUE: seal_wrapped(RECORDS[VALUE], encrypted=False)}, 0, "there", ""),
        ({METADATA: flipped(RECORDS[METADATA])}, 6, None, "RecordsUnreadable"),
        ({METADATA: encrypted(METADATA, b"new")}, 0, None, "1 record of unknown format"),
    ],
)
def test_secrets_list_flags_a_missing_or_unreadable_record_and_lists_the_others(
    secrets: Secrets, changes: Changes, code: int, state: str | None, expected_text: str
) -> None:
    """If the metadata is unreadable, the secret has no row, and stderr reports the record.

    A value in an unencrypted seal-wrap envelope is readable, and is not flagged.
    """
    answer = secrets(changes, "list", "secret", "--output", "json")
    states = {row["path"]: row["state"] for row in answer.json}
    assert (answer.code, states.pop("secret/app/7", None)) == (code, state)
    assert list(states.values()) == ["there"] * 19
    assert expected_text in answer.err if expected_text else not answer.err


@pytest.mark.parametrize(
    ("value", "state"), [(None, "no value"), (seal_wrapped(RECORDS[VALUE]), "unreadable")]
)
def test_secrets_diff_reports_a_missing_or_unreadable_value_as_changed(
    secrets: Secrets, value: bytes | None, state: str
) -> None:
    """The metadata is the same in both backups. An unreadable record is counted once."""
    answer = secrets({VALUE: value}, "diff", "--output", "json")
    rows = [(row["change"], row["path"], row["newState"]) for row in answer.json]
    assert (rows, "1 record" in answer.err) == ([("changed", "secret/app/7", state)], value is not None)


@pytest.mark.parametrize("name", ["get", "diff"])
@pytest.mark.parametrize("path", [VALUE, METADATA, SALT, MOUNT], ids=["value", "metadata", "salt", "mount"])
def test_get_and_diff_exit_6_for_a_damaged_secret_and_do_not_report_it_as_removed(
    secrets: Secrets, name: str, path: bytes
) -> None:
    """`secrets get` and `secrets diff` meet damage in the value, the metadata, the salt or the mount."""
    answer = secrets({path: flipped(RECORDS[path])}, name, "secret/app/7")
    assert (answer.code, "RecordsUnreadable" in answer.error_line) == (6, True)
    assert "removed" not in answer.out


@pytest.mark.parametrize("path", [VALUE, METADATA], ids=["value", "metadata"])
def test_a_secret_can_be_read_although_another_secrets_record_is_damaged(
    secrets: Secrets, path: bytes
) -> None:
    """The intact secrets may be all that the user has left."""
    assert secrets({path: flipped(RECORDS[path])}, "get", "secret/app/8").code == 0


@pytest.mark.parametrize("spoil", [flipped, seal_wrapped])
@pytest.mark.parametrize("path", [VALUE, METADATA, SALT, MOUNT], ids=["value", "metadata", "salt", "mount"])
def test_secrets_history_lists_a_backup_with_an_unreadable_secret_as_not_opened(
    command: Command, world: World, tmp_path: Path, path: bytes, spoil: Callable[[bytes], bytes]
) -> None:
    """The secret is not shown as removed, and that backup is not offered for a restore."""
    good, bad = world.add(0, body=altered({})), world.add(1, body=altered({path: spoil(RECORDS[path])}))
    keys = write_keys(tmp_path / "keys", KEY)
    found = command("secrets", "history", "secret/app/7", "--unseal-keys", keys, "--output", "json").json
    assert [(each["change"], each["restoreFrom"]) for each in found["changes"]] == [("found", good)]
    assert [each["key"] for each in found["notOpened"]] == [bad]


def test_getting_a_seal_wrapped_secret_fails_as_seal_unsupported(secrets: Secrets) -> None:
    """Such a secret is neither missing nor damaged."""
    assert (
        "SealUnsupported" in secrets({VALUE: seal_wrapped(RECORDS[VALUE])}, "get", "secret/app/7").error_line
    )


def test_secrets_still_in_the_kv1_layout_during_an_upgrade_are_listed_and_read(secrets: Secrets) -> None:
    path = FOLDER.rsplit(b"/", 2)[0] + b"/waiting"
    changes = {path: encrypted(path, b'{"a": "b"}')}
    assert {"path": "secret/waiting"} in secrets(changes, "list", "secret", "--output", "json").json
    assert secrets(changes, "get", "secret/waiting", "--field", "a").out == "b"
    assert [row["path"] for row in secrets(changes, "diff", "--output", "json").json] == ["secret/waiting"]


@pytest.mark.parametrize(
    ("arguments", "code", "expected_text"),
    [
        (("diff", "secert"), 1, "neither backup has a secret at this path"),
        (("diff", "secret/ap"), 1, "neither backup has a secret at this path"),
        (("diff", "/secret/app/"), 0, "no differences found"),
        (("list", "secret/ap"), 0, "warning: nothing was found under secret/ap"),
        (("list", "--namespace", "taem"), 1, "there is no namespace taem/"),
        (("get", "secret/data/app/7"), 1, "as for kv get: secret/app/7"),
    ],
)
def test_a_mistyped_path_gives_an_error_or_a_warning_instead_of_an_empty_result(
    secrets: Secrets, arguments: tuple[str, ...], code: int, expected_text: str
) -> None:
    """This applies to `secrets diff`, `list` and `get`. Extra slashes around a correct path are accepted."""
    answer = secrets({}, *arguments)
    assert answer.code == code
    assert expected_text in answer.err
