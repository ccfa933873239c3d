"""A target without recipients has those of the primary one, and a copy says whom it is not encrypted to."""

import json

import pytest
from tests.cli.commands.test_encryption import encrypt_to, off_site, place, take
from tests.core.snapshot.archives import GENUINE
from tests.harness.age import age, key_pair

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def anna(world):
    """A recipient."""
    return key_pair(world.folder / "anna")


@pytest.fixture
def ben(world):
    """Another one."""
    return key_pair(world.folder / "ben")


def opened_by(owner, folder):
    """The number of snapshots in the folder. `age` must open each with this person's identity."""
    assert list(folder.rglob("*.snap")) == []
    files = list(folder.rglob("*.snap.age"))
    assert all(age("-d", "-i", owner.identity, file).startswith(b"\x1f\x8b") for file in files)
    return len(files)


@pytest.mark.system
@pytest.mark.parametrize("field", ["secondaryTargets", "copy"])
def test_the_plain_history_is_encrypted_on_its_way(command, world, anna, field):
    """Into a target that is added when encryption is turned on."""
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
def test_a_fallback_inherits(command, world, anna):
    """For its own backups, and for those of --target-name."""
    encrypt_to(
        world, anna, secondaryTargets=[{"name": "off", "fallback": True, "target": place(world, "off")}]
    )
    world.target.rmdir()
    take(command)
    assert command("backup", "--target-name", "off").code == 0
    assert opened_by(anna, world.folder / "off") == 2


@pytest.mark.system
def test_a_url_beside_a_document_inherits(command, world, anna):
    """Without --encrypt-to."""
    take(command)
    encrypt_to(world, anna)
    place(world, "tape")
    assert command("copy", "--into", (world.folder / "tape").as_uri()).code == 0
    assert opened_by(anna, world.folder / "tape") == 1


@pytest.mark.system
def test_the_url_of_a_documents_target_has_its_recipients(command, world, anna):
    """Although the primary target is plain."""
    take(command)
    off_site(world, anna)
    assert command("copy", "--target-name", "primary", "--into", (world.folder / "off").as_uri()).code == 0
    assert opened_by(anna, world.folder / "off") == 1


def test_a_copy_says_how_many_the_new_recipient_cannot_open(command, world, anna, ben):
    """They are copied all the same. A second run says it again."""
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


def test_so_does_a_copy_between_the_targets_of_a_document(command, world, anna, ben):
    """Only of the recipient that is new. The copies that follow later backups do not repeat it."""
    encrypt_to(world, anna)
    take(command)
    encrypt_to(world, anna, ben, secondaryTargets=[{"name": "off", "target": place(world, "off")}])
    (warning,) = command("backup", "-o", "json").json["warnings"]
    assert f"{ben.recipient} cannot decrypt 1 of 2 encrypted backups" in warning
    assert command("backup", "-o", "json").json["warnings"] == []
    assert f"{ben.recipient} cannot decrypt 1 of 3 encrypted backups" in command("copy").err


def test_plain_copies_beside_encrypted_ones_are_told(command, world, anna):
    """A URL does not say that its target encrypts."""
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


def test_other_recipients_are_counted_among_many_copies(command, world, anna, ben):
    """A later run reads only some of the receipts at first."""
    for day in range(-40, 0):
        world.add(day)
    place(world, "tape")
    into = ("--into", (world.folder / "tape").as_uri(), "--encrypt-to")
    assert command("copy", *into, anna.recipient).code == 0
    assert "warning" not in command("copy", *into, anna.recipient).err
    assert "cannot decrypt 40 of 40" in command("copy", *into, ben.recipient).err


@pytest.fixture
def reseal(command, world):
    """Reseals a genuine plain backup into the folder of this name."""
    key = world.add(0, body=GENUINE.read_bytes())
    (world.folder / "keys").write_text(
        json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
    )

    def run(name, *options, **config):
        into = ("--into", (world.folder / name).as_uri(), "--shares", "1", "--threshold", "1")
        return command("reseal", key, "--unseal-keys", "keys", *into, *options, **config)

    return run


@pytest.mark.system
def test_a_resealed_copy_is_encrypted_without_an_identity(command, world, anna, reseal):
    """To the recipients of the document's target in that place. The printed key opens what age decrypts."""
    there = off_site(world, anna)
    answer = reseal("off")
    assert (answer.code, opened_by(anna, world.folder / "off")) == (0, 1), answer.err
    (world.folder / "keys").write_text(answer.out)
    (copy,) = (world.folder / "off").rglob("*.snap.age")
    (world.folder / "glass.snap").write_bytes(age("-d", "-i", anna.identity, copy))
    assert command("prove", "glass.snap", "--unseal-keys", "keys", config=None).code == 0
    assert command("verify", "--all", *there, *anna.option).code == 0


def test_reseal_guesses_no_recipients(command, world, anna, reseal):
    """Without a document, it refuses to put a plain copy beside encrypted backups."""
    encrypt_to(world, anna)
    take(command)
    before, url = world.files(), ("--target", world.target.as_uri())
    assert "--encrypt-to" in reseal("target", *url, config=None).error_line
    assert world.files() == before
    assert reseal("target", *url, "--encrypt-to", anna.recipient, config=None).code == 0
    assert [key for key in world.files() - before if key.endswith(".snap")] == []


def test_a_backup_is_resealed_once_in_either_form(world, anna, reseal):
    """Two copies of one name would have different unseal keys."""
    place(world, "glass")
    assert reseal("glass").code == 0
    assert "already been resealed" in reseal("glass", "--encrypt-to", anna.recipient).error_line


def test_a_plain_safety_backup_beside_encrypted_ones_is_told(command, world, anna):
    """The document may have lost its encryption."""
    plain = take(command)
    encrypt_to(world, anna)
    take(command)
    world.configure()
    answer = command("restore", "--key", plain, "--yes")
    assert (answer.code, "safety backup: it is stored in plaintext" in answer.err) == (0, True)
