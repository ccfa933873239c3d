"""A plain primary target is repaired from encrypted copies, and stays plain."""

import shutil

import pytest
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import flip, off_site, place, take
from tests.cli.commands.test_lookup import printed
from tests.harness.age import key_pair

from bao_backup import api

pytestmark = pytest.mark.usefixtures("server")

REPAIR = ("copy", "--target-name", "off", "--into", "primary")
HARMS = {
    "damaged": lambda file: flip(file, -6),
    "lost body": lambda file: file.unlink(),
    "lost receipt": lambda file: file.with_suffix(".snap.json").unlink(),
    "lost folder": lambda file: shutil.rmtree(file.parent),
}


@pytest.fixture
def anna(world):
    """The recipient of the secondary target."""
    return key_pair(world.folder / "anna")


def assert_sound(command):
    """No finding and no warning, and retention goes on. Returns the key of the next backup."""
    assert command("verify", "--all").code == 0
    result = command("backup", "-o", "json").json
    assert (result["warnings"], result.get("encryptionStopped", False)) == ([], False)
    health = command("health", "--max-age", "1h")
    assert health.code == 0, health.out
    return result["key"]


@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("signed", [False, True])
def test_the_repair_needs_an_identity_and_leaves_a_sound_target(command, world, anna, harm, signed):
    """Without one it writes nothing, and prints the command."""
    off_site(world, anna, retention={"maxCount": 1}, **(signing(world, "key") if signed else {}))
    key = take(command)
    whole = (world.target / key).read_bytes()
    HARMS[harm](world.target / key)
    if harm == "damaged":
        assert command("verify", key).code == 6
    before = world.files()
    refused = command(*REPAIR)
    assert (refused.code, world.files()) == (1, before)
    again = [str(anna.identity) if word == "FILE" else word for word in printed(refused.error_line)]
    repaired = command(*again, config=None)
    assert (repaired.code, "warning" in repaired.err) == (0, False), repaired.err
    assert (world.target / key).read_bytes() == whole
    assert command("show", "latest", "--target-name", "primary", "-o", "json").json["key"] == key
    newest = assert_sound(command)
    assert {name for name in world.files() if name.endswith((".snap", ".age"))} == {newest}


def test_a_reader_prints_the_repair_with_its_identity(command, world, anna):
    """A wrong identity repairs nothing."""
    off_site(world, anna)
    key = take(command)
    flip(world.target / key, -6)
    read = command("inspect", key, *anna.option)
    assert command(*REPAIR, *key_pair(world.folder / "ben").option).code == 1
    assert command(*printed(read.err), config=None).code == 0
    assert_sound(command)


def test_a_program_repairs_with_the_identities_of_the_source(command, world, anna):
    """Without any, the copy fails."""
    off_site(world, anna)
    key = take(command)
    (world.target / key).unlink()
    primary, url = api.open_catalogue(world.target.as_uri(), "prod"), (world.folder / "off").as_uri()
    with pytest.raises(api.BaoBackupError, match="no identity was given"):
        api.open_catalogue(url, "prod").copy(primary)
    api.open_catalogue(url, "prod", identities=[anna.identity]).copy(primary)
    assert primary.verify(key).key == key


@pytest.mark.parametrize("with_identity", [False, True])
@pytest.mark.parametrize("signed", [False, True])
def test_a_fallback_gives_missing_backups_without_an_identity(command, world, anna, signed, with_identity):
    """They stay encrypted, also those of 0.3.0, which have no `fallback` attestation. A repair needs one."""
    off = {"name": "off", "fallback": True, "target": place(world, "off", anna)}
    world.configure(world.document(secondaryTargets=[off], **(signing(world, "key") if signed else {})))
    copied = take(command)
    own = command("backup", "--target-name", "off", "-o", "json").json["key"]
    (attestation,) = (world.folder / "off").rglob("*.fallback-*")
    attestation.unlink()
    HARMS["lost body"](world.target / copied)
    before = world.files()
    assert (command(*REPAIR).code, world.files()) == (1, before)

    HARMS["lost folder"](world.target / copied)
    assert command(*REPAIR, *(anna.option if with_identity else ())).code == 0
    # A signature of the encrypted object would not fit a plain copy.
    decrypted = {copied, own if signed else own.removesuffix(".age")}
    expected = decrypted if with_identity else {f"{copied}.age", own}
    assert {name for name in world.files() if name.endswith((".snap", ".age"))} == expected
    if not with_identity:
        assert_sound(command)


@pytest.mark.parametrize("signed", [False, True])
def test_what_a_fallback_encrypted_is_no_end_of_encryption(command, world, anna, signed):
    """It reaches the plain targets as it is, since no run has a private key."""
    others = [
        {"name": "off", "fallback": True, "target": place(world, "off", anna)},
        {"name": "plain", "target": place(world, "plain")},
    ]
    world.configure(world.document(secondaryTargets=others, **(signing(world, "key") if signed else {})))
    world.target.rmdir()
    key = take(command)
    world.target.mkdir()
    assert command("copy", "--into", "primary").code == 0
    assert key in world.files()
    result = command("backup", "-o", "json")
    output = result.out + result.err + command("health", "--max-age", "1h").out
    assert ("EncryptionStopped" in output, "in plaintext, though" in output) == (False, False), output
