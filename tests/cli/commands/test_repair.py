"""A plaintext primary target is repaired from encrypted copies, and remains in plaintext."""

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
    """The key pair to which the secondary target encrypts."""
    return key_pair(world.folder / "anna")


def assert_sound(command):
    """Assert that verify, a new backup and health report no problem. Return the new backup's key."""
    assert command("verify", "--all").code == 0
    result = command("backup", "-o", "json").json
    assert (result["warnings"], result.get("encryptionStopped", False)) == ([], False)
    health = command("health", "--max-age", "1h")
    assert health.code == 0, health.out
    return result["key"]


@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("signed", [False, True])
def test_repair_from_an_encrypted_copy_needs_an_identity_and_restores_the_plaintext(
    command, world, anna, harm, signed
):
    """Without an identity, `copy` writes nothing and prints the command to run."""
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


def test_the_repair_command_printed_by_inspect_includes_the_identity_and_works(command, world, anna):
    """A repair with the wrong identity fails."""
    off_site(world, anna)
    key = take(command)
    flip(world.target / key, -6)
    read = command("inspect", key, *anna.option)
    assert command(*REPAIR, *key_pair(world.folder / "ben").option).code == 1
    assert command(*printed(read.err), config=None).code == 0
    assert_sound(command)


def test_the_python_api_repairs_from_an_encrypted_copy_only_with_an_identity(command, world, anna):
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
def test_an_encrypted_fallback_refills_an_empty_primary_even_without_an_identity(
    command, world, anna, signed, with_identity
):
    """Without an identity, the backups stay encrypted. Repairing a single lost snapshot does need one.

    The fallback's own backup has no `fallback` attestation here, like those made by 0.3.0.
    """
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
    # A signature of the encrypted object would not match a plaintext copy.
    decrypted = {copied, own if signed else own.removesuffix(".age")}
    expected = decrypted if with_identity else {f"{copied}.age", own}
    assert {name for name in world.files() if name.endswith((".snap", ".age"))} == expected
    if not with_identity:
        assert_sound(command)


@pytest.mark.parametrize("signed", [False, True])
def test_a_fallbacks_encrypted_backup_in_a_plaintext_target_causes_no_encryption_warning(
    command, world, anna, signed
):
    """The fallback's backup is copied, still encrypted, into the plaintext primary target.

    The next plaintext backup must not be reported as EncryptionStopped.
    """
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
