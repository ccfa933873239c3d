"""What a killed `copy` leaves behind stays restorable, and the next `copy` can complete it."""

import time

import pyrage
import pytest
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import damaged, off_site, take
from tests.harness.age import key_pair

from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.targets.listings import TargetListings

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def unfinished(command, world):
    """The missing receipt of a signed backup's copy, in a folder that has a complete copy, too."""
    off_site(world, **signing(world, "key"))
    take(command)
    receipt = world.folder / "off" / f"{take(command)}.json"
    receipt.unlink()
    return receipt


def test_verify_leaves_an_unfinished_copy_for_copy_to_complete(command, world, unfinished):
    assert command("verify", "--all").code == 0
    assert not unfinished.exists()
    assert command("copy").code == 0
    assert (
        unfinished.read_bytes() == (world.target / unfinished.relative_to(world.folder / "off")).read_bytes()
    )


def test_verify_waits_for_a_slow_target_before_it_adopts(command, unfinished, monkeypatch):
    list_target = TargetListings._list

    def list_slowly(*arguments, **options):
        time.sleep(0.2)
        list_target(*arguments, **options)

    monkeypatch.setattr(TargetListings, "_list", list_slowly)
    monkeypatch.setattr(TargetListings, "_in_grace_period", lambda *_: False)
    assert command("verify", "--unproven", "--target-name", "off").code == 0
    assert not unfinished.exists()


@pytest.mark.parametrize("has_original", [True, False])
def test_verify_adopts_on_request_or_without_a_good_copy(command, world, unfinished, has_original):
    if not has_original:
        (world.target / unfinished.relative_to(world.folder / "off")).unlink()
    options = ("--adopt",) if has_original else ()
    assert command("verify", "--unproven", "--target-name", "off", *options).code == 0
    assert unfinished.exists()


@pytest.fixture
def anna(world):
    """An age key pair."""
    return key_pair(world.folder / "anna")


@pytest.fixture
def key(command, world, anna):
    """A signed backup with an encrypted copy."""
    off_site(world, anna, **signing(world, "key"))
    return take(command)


def encrypt_again(world, key, person, snapshot):
    """Replace the encrypted copy, but not its receipt. More recipients give it another size."""
    recipients = [pyrage.x25519.Identity.generate().to_public() for _ in range(3)]
    recipients.append(pyrage.x25519.Recipient.from_str(person.recipient))
    (world.folder / "off" / f"{key}.age").write_bytes(pyrage.encrypt(snapshot, recipients))


def test_another_encryption_of_the_snapshot_is_read_with_a_warning(command, world, anna, key):
    snapshot = (world.target / key).read_bytes()
    encrypt_again(world, key, anna, snapshot)
    for words in (("verify", "latest"), ("inspect", "latest"), ("download", "latest", "got.snap")):
        answer = command(*words, "--target-name", "off", *anna.option)
        assert answer.code == 0, answer.err
        assert "warning: " in answer.err
    assert (world.folder / "got.snap").read_bytes() == snapshot
    assert damaged(command, "--target-name", "off") == []


def test_another_encryption_of_the_snapshot_stands_in_for_a_lost_original(command, world, anna, key):
    snapshot = (world.target / key).read_bytes()
    encrypt_again(world, key, anna, snapshot)
    (world.target / key).unlink()
    assert command("download", "latest", "got.snap", *anna.option).code == 0
    assert (world.folder / "got.snap").read_bytes() == snapshot


def test_a_check_without_an_identity_has_copy_replace_another_encryption(command, world, anna, key):
    encrypt_again(world, key, anna, (world.target / key).read_bytes())
    assert command("verify", "--all").code == 6
    assert command("copy").code == 0
    assert command("verify", "--all").code == 0


def test_an_encryption_of_another_snapshot_is_still_damage(command, world, anna, key):
    encrypt_again(world, key, anna, b"".join(build_archive([(b"core/lock", b"forged")], index=1, term=1)))
    assert command("download", f"{key}.age", "got.snap", "--target-name", "off", *anna.option).code == 6
    assert damaged(command, "--target-name", "off") == [f"{key}.age"]
