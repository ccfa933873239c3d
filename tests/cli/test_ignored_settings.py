"""A variable or field that has no effect causes a warning, both in a backup and in `check`."""

import re
from pathlib import Path

import pytest
from tests.harness.age import key_pair

import bao_backup
from bao_backup.cli.ignored_variables import SHARED_VARIABLES

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture(scope="module")
def recipient(tmp_path_factory):
    """A public key."""
    return key_pair(tmp_path_factory.mktemp("anna") / "identity").recipient


@pytest.fixture
def by_url(command, world, server):
    """A function that runs a command with --target instead of a document."""
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    return lambda *words: command(*words, "--target", world.target.as_uri(), *login, config=None)


def warnings_of(answer):
    """Return the warnings about variables and encryption, from a command that must have succeeded."""
    assert answer.code == 0, answer.err
    lines = (line for line in answer.err.splitlines() if line.startswith("warning: "))
    return [line for line in lines if "BAO_BACKUP" in line or "encrypt" in line]


def test_the_encrypt_to_variable_encrypts_a_backup_to_a_target_url(by_url, world, recipient, monkeypatch):
    """The variable may hold the contents of a recipients file. `check` reports one recipient."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", f"# anna, of the ops team\n{recipient}\n")
    assert "encrypted to 1 recipient" in by_url("check").out
    assert warnings_of(by_url("backup")) == []
    assert {key.partition(".")[2] for key in world.files()} == {"snap.age", "snap.age.json"}


def test_an_invalid_encrypt_to_variable_is_named_and_stops_a_backup_to_a_url(by_url, world, monkeypatch):
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", "recipients.txt")
    assert "recipient 1 of BAO_BACKUP_ENCRYPT_TO" in by_url("backup").error_line
    assert world.files() == set()


def test_the_encrypt_to_option_warns_if_it_drops_a_recipient_of_the_variable(
    by_url, world, recipient, monkeypatch
):
    """The option replaces the variable."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", recipient)
    assert warnings_of(by_url("backup", "--encrypt-to", recipient)) == []
    (warning,) = warnings_of(by_url("backup", "--encrypt-to", key_pair(world.folder / "ben").recipient))
    assert "BAO_BACKUP_ENCRYPT_TO is ignored" in warning


@pytest.mark.parametrize("name", ["backup", "check"])
@pytest.mark.parametrize("value", ["wrong", ""])
def test_the_encrypt_to_variable_without_a_key_beside_a_document_warns_even_if_quiet(
    command, name, value, monkeypatch
):
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", value)
    (warning,) = warnings_of(command(name, "--quiet"))
    assert f"BAO_BACKUP_ENCRYPT_TO {'has no effect' if value else 'is empty'}" in warning


@pytest.mark.parametrize("name", ["backup", "check"])
def test_misplaced_and_empty_encryption_fields_cause_warnings_with_line_numbers(command, world, name):
    world.spec["encryption"] = {"enabled": True}
    world.configure(
        world.document(target={"provider": "file", "path": str(world.target), "encryption": None})
    )
    found = [re.search(r"yaml:\d+: ([\w.]+):", line)[1] for line in warnings_of(command(name, "--quiet"))]
    assert sorted(found) == ["spec.backup.target.encryption", "spec.encryption"]


@pytest.mark.parametrize(
    ("variable", "meant"),
    [
        *(
            (name, "BAO_BACKUP_ENCRYPT_TO")
            for name in (
                *(
                    "BAO_BACKUP_ENCRYPTTO",
                    "BAO_BACKUP_ENCRYPT",
                    "BAO_BACKUP_RECIPIENTS",
                    "BAO_BACKUP_AGE_KEY",
                ),
                *("BAO_BACKUP_ENCRYPTION_RECIPIENTS", "BAO_BACKUP_ENCYRPT_TO", "bao_backup_encrypt_to"),
                *("BAOBACKUP_ENCRYPT_TO", "BAO_BAKUP_ENCRYPT_TO", "OPENBAO_BACKUP_ENCRYPT_TO"),
                *(
                    "BAO_BACKUP_ENCRYPT-TO",
                    "BAO_ENCRYPT_TO",
                    "BACKUP_ENCRYPT_TO",
                    "BAO_BACKUP_BACKUP_RECIPIENT",
                ),
            )
        ),
        ("BAO_BACKUP_TARGETS", "BAO_BACKUP_TARGET"),
        ("BAO_BACKUP_IDENTITY_FILE", "BAO_BACKUP_IDENTITY"),
        ("BAO_BACKUP_TRUSTED_KEY", "BAO_BACKUP_BACKUP_TRUSTED_KEY"),
        ("BAO_BACKUP_BACKUP_QUITE", "BAO_BACKUP_BACKUP_QUIET"),
    ],
)
def test_a_misspelled_variable_causes_a_warning_that_suggests_the_right_name(
    command, monkeypatch, variable, meant
):
    """The warning does not contain the variable's value."""
    monkeypatch.setenv(variable, "its-value")
    assert warnings_of(command("backup")) == [
        f"warning: the variable {variable} is ignored; did you mean {meant}?"
    ]


@pytest.mark.parametrize("name", ["backup", "check"])
def test_a_recipient_in_a_misspelled_variable_stops_a_plain_backup(
    command, by_url, world, recipient, monkeypatch, name
):
    monkeypatch.setenv("BAO_BACKUP_RECIPIENT", recipient)
    for answer in (command(name), by_url(name)):
        assert answer.code == 1
        assert "BAO_BACKUP_RECIPIENT: there is no such variable" in answer.err
    assert world.files() == set()


def test_variables_of_other_commands_kubernetes_or_scripts_cause_no_warning(by_url, recipient, monkeypatch):
    """`backup` does not take them for misspellings of its own variables.

    A script may keep a recipient in a variable of its own, and pass it on as an option.
    """
    for name, value in {
        "BAO_BACKUP_RESTORE_DEADLINE": "1h",
        "BAO_BACKUP_PRUNE_MAX_AGE": "1h",
        "BAO_BACKUP_IDENTITY": "identity.txt",
        "BAO_BACKUP_SERVICE_HOST": "10.0.0.1",
        "BAO_BACKUP_PORT": "tcp://10.0.0.1:8080",
        "BAO_BACKUP_RECIPIENT": recipient,
        "BACKUP_TARGET": "elsewhere",
    }.items():
        monkeypatch.setenv(name, value)
    assert warnings_of(by_url("backup", "--encrypt-to", recipient)) == []


def test_the_list_of_shared_variables_matches_those_used_in_the_source():
    """An unlisted variable might be taken for a misspelling of another."""
    texts = (file.read_text() for file in Path(bao_backup.__file__).parent.rglob("*.py"))
    used = {name for text in texts for name in re.findall(r'"(BAO_BACKUP_[A-Z_]+)"', text)}
    assert used == SHARED_VARIABLES


def test_the_json_result_of_a_backup_has_the_warnings_about_ignored_settings(command, world, monkeypatch):
    """This matters because pings and receivers get the result, whereas only cron's log gets stderr."""
    world.spec["encryption"] = {"enabled": True}
    world.configure()
    monkeypatch.setenv("BAO_BACKUP_RECIPIENT", "anna")
    warnings = " ".join(command("backup", "-o", "json").json["warnings"])
    assert ("BAO_BACKUP_RECIPIENT is ignored" in warnings, "spec.encryption" in warnings) == (True, True)
