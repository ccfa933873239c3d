"""A variable or a field that asks for something in vain is named, in the run and in `check`."""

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
    """Runs a command with --target."""
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    return lambda *words: command(*words, "--target", world.target.as_uri(), *login, config=None)


def warnings_of(answer):
    """Those about variables and encryption."""
    assert answer.code == 0, answer.err
    lines = (line for line in answer.err.splitlines() if line.startswith("warning: "))
    return [line for line in lines if "BAO_BACKUP" in line or "encrypt" in line]


def test_the_variable_is_obeyed_with_a_url(by_url, world, recipient, monkeypatch):
    """It may hold a recipients file, and `check` sees it, too."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", f"# anna, of the ops team\n{recipient}\n")
    assert "encrypted to 1 recipient" in by_url("check").out
    assert warnings_of(by_url("backup")) == []
    assert {key.partition(".")[2] for key in world.files()} == {"snap.age", "snap.age.json"}


def test_a_wrong_variable_stops_a_backup_to_a_url(by_url, world, monkeypatch):
    """The error names it."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", "recipients.txt")
    assert "recipient 1 of BAO_BACKUP_ENCRYPT_TO" in by_url("backup").error_line
    assert world.files() == set()


def test_the_option_replaces_the_variable(by_url, world, recipient, monkeypatch):
    """With a warning, if that leaves a recipient out."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", recipient)
    assert warnings_of(by_url("backup", "--encrypt-to", recipient)) == []
    (warning,) = warnings_of(by_url("backup", "--encrypt-to", key_pair(world.folder / "ben").recipient))
    assert "BAO_BACKUP_ENCRYPT_TO is ignored" in warning


@pytest.mark.parametrize("name", ["backup", "check"])
@pytest.mark.parametrize("value", ["right", "wrong", ""])
def test_beside_a_document_it_is_a_warning(command, name, value, recipient, monkeypatch):
    """Whatever it holds, and also with --quiet."""
    monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", recipient if value == "right" else value)
    (warning,) = warnings_of(command(name, "--quiet"))
    assert f"BAO_BACKUP_ENCRYPT_TO {'has no effect' if value else 'is empty'}" in warning


@pytest.mark.parametrize("name", ["backup", "check"])
def test_so_are_misplaced_and_empty_fields(command, world, name, recipient):
    """With their lines."""
    world.spec["encryption"] = {"recipients": [recipient]}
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
def test_a_variable_that_is_nearly_ours(command, monkeypatch, variable, meant):
    """The warning has the right name, and never the value."""
    monkeypatch.setenv(variable, "its-value")
    assert warnings_of(command("backup")) == [
        f"warning: the variable {variable} is ignored; did you mean {meant}?"
    ]


def test_other_variables_get_no_warning(by_url, recipient, monkeypatch):
    """Those of other commands, of Kubernetes, and of a script that passes them on."""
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


def test_every_shared_variable_is_known():
    """Otherwise it might be taken for a misspelling of another."""
    texts = (file.read_text() for file in Path(bao_backup.__file__).parent.rglob("*.py"))
    used = {name for text in texts for name in re.findall(r'"(BAO_BACKUP_[A-Z_]+)"', text)}
    assert used | {"BAO_BACKUP_ENCRYPT_TO"} == SHARED_VARIABLES


def test_the_result_has_the_warnings(command, world, recipient, monkeypatch):
    """So they reach pings and receivers, and do not end in cron's log."""
    world.spec["encryption"] = {"recipients": [recipient]}
    world.configure()
    monkeypatch.setenv("BAO_BACKUP_RECIPIENT", recipient)
    warnings = " ".join(command("backup", "-o", "json").json["warnings"])
    assert ("BAO_BACKUP_RECIPIENT is ignored" in warnings, "spec.encryption" in warnings) == (True, True)
