"""A target without recipients has those of the primary one, and a copy says whom it is not encrypted to."""

import pytest
from tests.cli.commands.test_encryption import encrypt_to, off_site, place, take
from tests.harness.age import age, person

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def anna(world):
    """A recipient."""
    return person(world.folder / "anna")


@pytest.fixture
def ben(world):
    """Another one."""
    return person(world.folder / "ben")


def opened_by(owner, folder):
    """The number of snapshots in the folder. `age` must open each with this person's identity."""
    assert list(folder.rglob("*.snap")) == []
    files = list(folder.rglob("*.snap.age"))
    assert all(age("-d", "-i", owner.identity, file).startswith(b"\x1f\x8b") for file in files)
    return len(files)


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


def test_a_fallback_inherits(command, world, anna):
    """For its own backups, and for those of --target-name."""
    encrypt_to(
        world, anna, secondaryTargets=[{"name": "off", "fallback": True, "target": place(world, "off")}]
    )
    world.target.rmdir()
    take(command)
    assert command("backup", "--target-name", "off").code == 0
    assert opened_by(anna, world.folder / "off") == 2


def test_a_url_beside_a_document_inherits(command, world, anna):
    """Without --encrypt-to."""
    take(command)
    encrypt_to(world, anna)
    place(world, "tape")
    assert command("copy", "--into", (world.folder / "tape").as_uri()).code == 0
    assert opened_by(anna, world.folder / "tape") == 1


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
        assert f"warning: {ben.recipient} cannot open 2 of " in answer.err
    assert len(list((world.folder / "tape").rglob("*.snap.age"))) == 3
    back = command("copy", *into, "--encrypt-to", anna.recipient, config=None)
    assert f"{anna.recipient} cannot open 1 of 3 encrypted backups" in back.err


def test_so_does_a_copy_between_the_targets_of_a_document(command, world, anna, ben):
    """Only of the recipient that is new."""
    encrypt_to(world, anna)
    take(command)
    encrypt_to(world, anna, ben, secondaryTargets=[{"name": "off", "target": place(world, "off")}])
    (warning,) = command("backup", "-o", "json").json["warnings"]
    assert f"{ben.recipient} cannot open 1 of 2 encrypted backups" in warning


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
