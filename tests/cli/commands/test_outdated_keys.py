"""With outdated trusted keys, no command takes an old backup for the latest one."""

import shutil

import pytest
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_lookup import add_target, printed
from tests.flows.backup.test_signatures import make_key

from bao_backup import api
from bao_backup.core.catalog.names import display_id, receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.flows.attestations.signatures import sign_receipt

READERS = {
    "restore": ("restore", "--latest", "--yes"),
    "verify": ("verify", "latest"),
    "download": ("download", "latest", "got.snap"),
    "show": ("show", "latest"),
    "pin": ("pin", "latest"),
}


class Folder:
    """Writes the signatures into a target's folder."""

    def __init__(self, path):
        self._path = path

    def create(self, key, body):
        (self._path / key).write_bytes(body)


def add_signed(world, day, signing_key):
    key = world.add(day)
    receipt = decode_receipt((world.target / receipt_key(key)).read_bytes(), key)
    sign_receipt(Folder(world.target), receipt, (), signing_key)
    return key


@pytest.fixture
def keys(world):
    """The keys of a backup that old.pub signed, and of the newest of five later ones that new.pub signed."""
    signers = {}
    for name in ("old", "new", "unrelated"):
        signers[name], pem = make_key(world.folder, name)
        (world.folder / f"{name}.pub").write_text(pem)
    stale = add_signed(world, 0, signers["old"])
    *_, fresh = (add_signed(world, day, signers["new"]) for day in range(1, 6))
    return stale, fresh


def trust(world, *names):
    return [word for name in names for word in ("--trusted-key", str(world.folder / f"{name}.pub"))]


def mirror(world):
    add_target(world, place(world, "far"))
    shutil.copytree(world.target, world.folder / "far", dirs_exist_ok=True)


@pytest.fixture(params=["one target", "two targets"])
def targets(request, world, keys):  # noqa: ARG001
    if request.param == "two targets":
        mirror(world)


@pytest.mark.usefixtures("targets")
@pytest.mark.parametrize("words", READERS.values(), ids=READERS)
def test_latest_is_refused_with_both_backups_named(command, world, keys, words):
    files = world.files()
    answer = command(*words, *trust(world, "old"))
    assert (answer.code, "BackupNotTrusted" in answer.error_line, world.files()) == (6, True, files)
    assert all(key in answer.err for key in keys)


@pytest.mark.usefixtures("targets")
@pytest.mark.parametrize("words", READERS.values(), ids=READERS)
def test_if_no_key_fits_there_is_one_error_without_warnings(command, world, words):
    answer = command(*words, *trust(world, "unrelated"))
    assert (answer.code, "BackupNotTrusted" in answer.error_line) == (6, True)
    assert (answer.err.count("skipped"), "--target-name" in answer.err) == (1, False)


@pytest.mark.usefixtures("targets")
def test_an_id_or_both_keys_select_a_backup(command, world, keys):
    stale, fresh = keys
    assert command("show", display_id(stale), *trust(world, "old"), "--json").json["key"] == stale
    assert command("show", "latest", *trust(world, "old", "new"), "--json").json["key"] == fresh


@pytest.mark.usefixtures("server", "targets")
def test_before_selects_the_older_backup_only_within_two_days_of_it(command, world, keys):
    refused = command("restore", "--before", "2021-01-01", "--dry-run", *trust(world, "old"))
    assert (refused.code, "BackupNotTrusted" in refused.error_line) == (6, True)
    answer = command("restore", "--before", "2020-11-03", "--dry-run", *trust(world, "old"))
    shown = answer.out + answer.err
    assert (f"verifying {world.target.as_uri()}/{keys[0]}" in shown, shown.count("skipped:")) == (True, 1)


def test_copies_with_trusted_signatures_stand_in_for_the_primarys(command, world, keys):
    mirror(world)
    for signature in world.target.rglob("*.taken-*"):
        signature.unlink()
    assert command("show", "latest", *trust(world, "new"), "--json").json["key"] == keys[1]


def test_if_the_primary_has_only_untrusted_backups_the_error_points_to_the_others(command, world, keys):
    mirror(world)
    shutil.rmtree(world.target / "default")
    world.add(9)
    failed = command("show", "latest", *trust(world, "new"), "--json")
    assert (failed.code, command(*printed(failed.err), config=None).json["key"]) == (6, keys[1])


@pytest.mark.usefixtures("keys")
def test_the_python_api_refuses_latest(world):
    catalogue = api.open_catalogue(
        world.target.as_uri(), "default/prod", trusted_keys=[world.folder / "old.pub"]
    )
    for read in (catalogue.find, catalogue.verify, catalogue.receipt):
        with pytest.raises(UntrustedBackupError):
            read("latest")
