"""A target without recipients inherits the primary's, and `copy` warns of recipients that cannot decrypt."""

import json

import pytest
from tests.cli.commands.test_encryption import encrypt_to, off_site, place, take
from tests.core.snapshot.archives import GENUINE
from tests.harness.age import age, key_pair

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def anna(world):
    """An age key pair."""
    return key_pair(world.folder / "anna")


@pytest.fixture
def ben(world):
    """A second age key pair."""
    return key_pair(world.folder / "ben")


def opened_by(owner, folder):
    """Return the number of snapshots in the folder, and assert that `age` decrypts each for this owner."""
    assert list(folder.rglob("*.snap")) == []
    files = list(folder.rglob("*.snap.age"))
    assert all(age("-d", "-i", owner.identity, file).startswith(b"\x1f\x8b") for file in files)
    return len(files)


@pytest.mark.system
@pytest.mark.parametrize("field", ["secondaryTargets", "copy"])
def test_older_plaintext_backups_are_encrypted_when_copied_to_a_new_target(command, world, anna, field):
    """The target is added together with encryption, and inherits the primary target's recipients."""
    take(command)
    off = place(world, "off")
    added = {
        "secondaryTargets": [{"name": "off", "target": off}],
        "copy": {"schedule": "@daily", "target": off},
    }
    encrypt_to(world, anna, **{field: added[field]})
    take(command)
    answer = command("copy")
    assert (answer.code, "warning" in answer.err) == (0, False), answer.err
    assert opened_by(anna, world.folder / "off") == 2


@pytest.mark.system
def test_a_fallback_without_recipients_inherits_those_of_the_primary_target(command, world, anna):
    """This holds both during an outage and when the fallback is selected with --target-name."""
    encrypt_to(
        world, anna, secondaryTargets=[{"name": "off", "fallback": True, "target": place(world, "off")}]
    )
    world.target.rmdir()
    take(command)
    assert command("backup", "--target-name", "off").code == 0
    assert opened_by(anna, world.folder / "off") == 2


@pytest.mark.system
def test_copy_into_a_url_encrypts_to_the_documents_recipients_without_encrypt_to(command, world, anna):
    take(command)
    encrypt_to(world, anna)
    place(world, "tape")
    assert command("copy", "--into", (world.folder / "tape").as_uri()).code == 0
    assert opened_by(anna, world.folder / "tape") == 1


@pytest.mark.system
def test_copy_into_the_url_of_a_configured_target_uses_that_targets_recipients(command, world, anna):
    """The primary target is not encrypted here."""
    take(command)
    off_site(world, anna)
    assert command("copy", "--target-name", "primary", "--into", (world.folder / "off").as_uri()).code == 0
    assert opened_by(anna, world.folder / "off") == 1


def test_copy_warns_on_each_run_how_many_backups_the_new_recipient_cannot_decrypt(command, world, anna, ben):
    """Backups that are already encrypted to another recipient are still copied."""
    take(command)
    encrypt_to(world, anna)
    take(command), take(command)
    place(world, "tape")
    into = ("--target", world.target.as_uri(), "--into", (world.folder / "tape").as_uri())
    for _ in range(2):
        answer = command("copy", *into, "--encrypt-to", ben.recipient, config=None)
        assert answer.code == 0
        assert f"warning: {ben.recipient} cannot decrypt 2 of " in answer.err
    assert len(list((world.folder / "tape").rglob("*.snap.age"))) == 3
    back = command("copy", *into, "--encrypt-to", anna.recipient, config=None)
    assert f"{anna.recipient} cannot decrypt 1 of 3 encrypted backups" in back.err


def test_after_a_recipient_is_added_only_the_first_backup_warns_of_older_copies(command, world, anna, ben):
    """The new recipient cannot decrypt the older copies. An explicit `copy` repeats the warning."""
    encrypt_to(world, anna)
    take(command)
    encrypt_to(world, anna, ben, secondaryTargets=[{"name": "off", "target": place(world, "off")}])
    (warning,) = command("backup", "-o", "json").json["warnings"]
    assert f"{ben.recipient} cannot decrypt 1 of 2 encrypted backups" in warning
    assert command("backup", "-o", "json").json["warnings"] == []
    assert f"{ben.recipient} cannot decrypt 1 of 3 encrypted backups" in command("copy").err


def test_copy_by_url_warns_if_plaintext_backups_land_beside_encrypted_ones(command, world, anna):
    """A URL does not say whether its target should be encrypted."""
    take(command)
    encrypt_to(world, anna)
    take(command)
    place(world, "tape")
    into = ("--target", world.target.as_uri(), "--into", (world.folder / "tape").as_uri())
    answer = command("copy", *into, config=None)
    assert (answer.code, "1 older backup went to" in answer.err, "in plaintext" in answer.err) == (
        0,
        True,
        True,
    )


def test_the_warning_about_another_recipient_counts_all_of_40_existing_copies(command, world, anna, ben):
    """`copy` has nothing left to copy, and is given a recipient that can decrypt none of the copies.

    The count could be too low, because such a run reads only some of the receipts at first.
    """
    for day in range(-40, 0):
        world.add(day)
    place(world, "tape")
    into = ("--into", (world.folder / "tape").as_uri(), "--encrypt-to")
    assert command("copy", *into, anna.recipient).code == 0
    assert "warning" not in command("copy", *into, anna.recipient).err
    assert "cannot decrypt 40 of 40" in command("copy", *into, ben.recipient).err


@pytest.fixture
def reseal(command, world):
    """A function that reseals a real server's plaintext backup into the folder of the given name."""
    key = world.add(0, body=GENUINE.read_bytes())
    (world.folder / "keys").write_text(
        json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
    )

    def run(name, *options, **config):
        into = ("--into", (world.folder / name).as_uri(), "--shares", "1", "--threshold", "1")
        return command("reseal", key, "--unseal-keys", "keys", *into, *options, **config)

    return run


@pytest.mark.system
def test_reseal_encrypts_its_copy_to_the_destinations_recipients_without_an_identity(
    command, world, anna, reseal
):
    """The printed unseal key opens the snapshot that `age` decrypts from the copy."""
    there = off_site(world, anna)
    answer = reseal("off")
    assert (answer.code, opened_by(anna, world.folder / "off")) == (0, 1), answer.err
    (world.folder / "keys").write_text(answer.out)
    (copy,) = (world.folder / "off").rglob("*.snap.age")
    (world.folder / "glass.snap").write_bytes(age("-d", "-i", anna.identity, copy))
    assert command("prove", "glass.snap", "--unseal-keys", "keys", config=None).code == 0
    assert command("verify", "--all", *there, *anna.option).code == 0


def test_reseal_by_url_requires_encrypt_to_if_the_destination_has_encrypted_backups(
    command, world, anna, reseal
):
    """Without a document, `reseal` neither guesses the recipients nor stores a plaintext copy there."""
    encrypt_to(world, anna)
    take(command)
    before, url = world.files(), ("--target", world.target.as_uri())
    assert "--encrypt-to" in reseal("target", *url, config=None).error_line
    assert world.files() == before
    assert reseal("target", *url, "--encrypt-to", anna.recipient, config=None).code == 0
    assert [key for key in world.files() - before if key.endswith(".snap")] == []


@pytest.mark.parametrize("variable", ["BAO_BACKUP_ENCRYPT_TO", "BAO_BACKUP_RECIPIENT"])
def test_an_empty_or_misspelt_variable_stops_a_plain_resealed_copy(
    world, anna, reseal, monkeypatch, variable
):
    place(world, "glass")
    monkeypatch.setenv(variable, anna.recipient if variable.endswith("RECIPIENT") else "")
    assert (reseal("glass").code, list((world.folder / "glass").iterdir())) == (1, [])


def test_a_backup_resealed_in_plaintext_cannot_be_resealed_again_encrypted(world, anna, reseal):
    """Two copies with the same name would have different unseal keys."""
    place(world, "glass")
    assert reseal("glass").code == 0
    assert "already been resealed" in reseal("glass", "--encrypt-to", anna.recipient).error_line


def test_restore_warns_if_the_safety_backup_is_plaintext_beside_encrypted_backups(command, world, anna):
    """The encryption settings may have been removed from the document by mistake."""
    plain = take(command)
    encrypt_to(world, anna)
    take(command)
    world.configure()
    answer = command("restore", "--key", plain, "--yes")
    assert (answer.code, "safety backup: it is stored in plaintext" in answer.err) == (0, True)


def test_restore_by_url_refuses_a_second_plaintext_safety_backup_beside_encrypted_backups(
    command, world, server, anna
):
    """The first safety backup is now the newest backup, but does not mean that encryption has ended."""
    plain = take(command)
    encrypt_to(world, anna)
    take(command)
    world.configure()
    assert command("restore", "--key", plain, "--yes").code == 0
    before = world.files()
    source = ("--target", world.target.as_uri(), "--key", plain)
    login = ("--to", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    answer = command("restore", *source, *login, "--yes", "-o", "json", config=None)
    assert (answer.code, answer.json["reason"]) == (4, "SafetyBackupFailed"), answer.err
    assert world.files() == before
