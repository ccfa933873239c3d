"""`backup`, `check` and `copy` refuse a plain backup if encryption was meant. No recovery is refused."""

import shutil

import pytest
from tests.harness.age import key_pair

from bao_backup import api
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.resolve.local import settings_for_copy, settings_from_document
from bao_backup.core.run.environment import to_environment

pytestmark = pytest.mark.usefixtures("server")

VARIABLE = "BAO_BACKUP_ENCRYPT_TO"


@pytest.fixture
def recipient(world):
    return key_pair(world.folder / "identity").recipient


@pytest.fixture
def by_url(command, world, server):
    """A function that runs a command with --target instead of a document."""
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    return lambda *words: command(*words, "--target", world.target.as_uri(), *login, config=None)


@pytest.fixture(params=["variable", "path", "field"])
def stray(request, world, recipient, monkeypatch):
    """A function that asks for encryption in a way that has no effect, and returns the setting's name."""

    def ask():
        if request.param != "field":
            monkeypatch.setenv(VARIABLE, "recipients.txt" if request.param == "path" else recipient)
            return VARIABLE
        world.spec["encryption"] = {"recipients": [recipient]}
        world.configure()
        return "spec.encryption"

    return ask


def assert_refused(run, world, reason):
    before = world.files()
    backup = run("backup", "-o", "json")
    assert (backup.code, backup.json["reason"], run("check").code) == (1, reason, 1)
    assert world.files() == before
    return backup


def test_a_stray_setting_stops_backup_and_check_but_no_recovery(command, world, stray):
    assert command("backup").code == 0
    name = stray()
    assert name in assert_refused(command, world, "InvalidDocument").error_line
    for words in (
        ["list"],
        ["verify", "latest"],
        ["prune", "--max-count", "5"],
        ["restore", "latest", "--yes"],
    ):
        answer = command(*words)
        assert answer.code == 0, answer.err


def test_a_stray_setting_is_not_met_by_an_encrypted_fallback(command, world, stray, recipient):
    """A backup that names the encrypted target goes on."""
    stray()
    spare = world.folder / "spare"
    spare.mkdir()
    target = {"provider": "file", "path": str(spare), "encryption": {"recipients": [recipient]}}
    world.configure(world.document(secondaryTargets=[{"name": "spare", "target": target, "fallback": True}]))
    assert_refused(command, world, "InvalidDocument")
    assert not list(spare.rglob("*.age"))
    assert command("backup", "--target-name", "spare").code == 0
    assert len(list(spare.rglob("*.age"))) == 1


def test_a_stray_setting_beside_a_target_that_encrypts_stops_nothing(command, world, stray, recipient):
    stray()
    target = {"provider": "file", "path": str(world.target), "encryption": {"recipients": [recipient]}}
    world.configure(world.document(target=target))
    assert (command("backup").code, command("check").code) == (0, 0)


def test_the_variable_in_the_environment_of_a_job_stops_its_plain_backup(
    command, world, recipient, monkeypatch
):
    settings = settings_from_document(
        parse_cluster(world.document(), strict=True), str(world.folder / "secrets")
    )
    for name, value in {**to_environment(settings), VARIABLE: recipient}.items():
        monkeypatch.setenv(name, value)
    assert_refused(lambda *words: command(*words, config=None), world, "InvalidDocument")


@pytest.mark.parametrize("variable", [VARIABLE, "BAO_BACKUP_BACKUP_ENCRYPT_TO"])
def test_an_empty_variable_stops_a_backup_by_url_until_the_target_has_plain_ones(
    by_url, world, monkeypatch, variable
):
    with monkeypatch.context() as patch:
        patch.setenv(variable, "")
        assert_refused(by_url, world, "InvalidConfiguration")
    assert by_url("backup").code == 0
    monkeypatch.setenv(variable, "")
    assert (by_url("backup").code, by_url("check").code) == (0, 0)


def test_a_backup_by_url_without_recipients_is_refused_among_encrypted_ones(by_url, world, recipient):
    assert by_url("backup", "--encrypt-to", recipient).code == 0
    assert_refused(by_url, world, "InvalidConfiguration")
    assert by_url("backup", "--encrypt-to", recipient).code == 0


def test_a_forgotten_cluster_option_starts_no_plain_folder_beside_an_encrypted_one(by_url, world, recipient):
    assert by_url("backup", "--cluster", "default/vault", "--encrypt-to", recipient).code == 0
    assert "default/vault" in assert_refused(by_url, world, "InvalidConfiguration").error_line
    assert by_url("backup", "--cluster", "default/openbao").code == 0
    assert (by_url("backup").code, by_url("check").code) == (0, 0)


@pytest.mark.parametrize(("theirs", "ours"), [(False, False), (True, True)])
def test_the_default_cluster_may_start_beside_a_plain_folder_or_with_recipients(
    by_url, recipient, theirs, ours
):
    encrypt = ("--encrypt-to", recipient)
    assert by_url("backup", "--cluster", "default/vault", *(encrypt if theirs else ())).code == 0
    assert by_url("backup", *(encrypt if ours else ())).code == 0


def test_encrypted_backups_below_another_prefix_do_not_stop_the_default_cluster(
    command, by_url, world, recipient
):
    target = {"provider": "file", "path": str(world.target), "encryption": {"recipients": [recipient]}}
    world.configure(world.document(target=target | {"pathPrefix": "other/team"}))
    assert (command("backup").code, by_url("backup").code) == (0, 0)


def test_a_listing_that_fails_does_not_stop_a_backup_by_url(by_url, world, recipient, monkeypatch):
    def deny(*_arguments, **_options):
        raise StorageDeniedError("list", "access denied")

    assert by_url("backup", "--encrypt-to", recipient).code == 0
    monkeypatch.setattr(FolderStore, "list", deny)
    assert by_url("backup").code == 0
    assert len(list(world.target.rglob("*.snap"))) == 1


@pytest.fixture
def offsite(world):
    """An empty folder beside a primary target that has a plain backup."""
    world.add(-2)
    (world.folder / "offsite").mkdir()
    return world.folder / "offsite"


def name_in_document(world, offsite):
    target = {"provider": "file", "path": str(offsite)}
    world.configure(document := world.document(secondaryTargets=[{"name": "offsite", "target": target}]))
    return document


def count_plain(folder):
    return len(list(folder.rglob("*.snap")))


def assert_copy_refused(answer, offsite, reason):
    assert (answer.code, reason in answer.error_line, count_plain(offsite)) == (1, True, 0)


def test_a_stray_setting_stops_a_plain_copy_to_a_target_of_the_document(command, world, offsite, stray):
    stray()
    name_in_document(world, offsite)
    assert_copy_refused(command("copy"), offsite, "InvalidDocument")


@pytest.mark.parametrize("stray", ["field"], indirect=True)
def test_a_misplaced_field_stops_a_plain_copy_to_a_url_unless_its_document_is_not_read(
    command, world, offsite, stray, monkeypatch
):
    stray()
    assert_copy_refused(command("copy", "--into", str(offsite)), offsite, "InvalidDocument")
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.config))
    assert command("copy", "--target", str(world.target), "--into", str(offsite), config=None).code == 0


def test_the_variable_in_the_environment_of_a_job_stops_its_plain_copy(
    command, world, offsite, recipient, monkeypatch
):
    document = parse_cluster(name_in_document(world, offsite), strict=True)
    secrets = str(world.folder / "secrets")
    settings = settings_for_copy(
        settings_from_document(document, secrets), document.spec.backup, "offsite", secrets
    )
    for name, value in {**to_environment(settings), VARIABLE: recipient}.items():
        monkeypatch.setenv(name, value)
    assert_copy_refused(command("copy", config=None), offsite, "InvalidDocument")


@pytest.mark.parametrize("variable", [VARIABLE, "BAO_BACKUP_COPY_ENCRYPT_TO"])
def test_an_empty_variable_stops_a_copy_by_url_until_the_target_has_plain_ones(
    command, world, offsite, monkeypatch, variable
):
    with monkeypatch.context() as patch:
        patch.setenv(variable, "")
        assert_copy_refused(command("copy", "--into", str(offsite)), offsite, "InvalidConfiguration")
    assert command("copy", "--into", str(offsite)).code == 0
    world.add(-1)
    monkeypatch.setenv(variable, "")
    assert (command("copy", "--into", str(offsite)).code, count_plain(offsite)) == (0, 2)


def test_plain_copies_follow_encrypted_ones_only_in_a_target_of_the_document(
    command, world, offsite, recipient
):
    assert command("copy", "--into", str(offsite), "--encrypt-to", recipient).code == 0
    assert command("copy", "--into", str(offsite)).code == 0, "nothing is missing"
    world.add(-1)
    assert_copy_refused(command("copy", "--into", str(offsite)), offsite, "InvalidConfiguration")
    with pytest.raises(api.BaoBackupError) as raised:
        api.open_catalogue(world.target.as_uri(), "prod").copy(api.open_catalogue(offsite.as_uri(), "prod"))
    assert (raised.value.reason, count_plain(offsite)) == ("InvalidConfiguration", 0)
    name_in_document(world, offsite)
    assert (command("copy").code, count_plain(offsite)) == (0, 1)


def test_a_refused_copy_still_copies_the_encrypted_backups(command, by_url, offsite, recipient, monkeypatch):
    assert by_url("backup", "--cluster", "prod", "--encrypt-to", recipient).code == 0
    monkeypatch.setenv("BAO_BACKUP_RECIPIENT", recipient)
    assert_copy_refused(command("copy", "--into", str(offsite)), offsite, "InvalidDocument")
    assert len(list(offsite.rglob("*.snap.age"))) == 1
    assert command("copy", "--into", str(offsite), "--since", "1h").code == 0


def test_a_stray_setting_stops_no_repair_of_a_plain_target(command, world, offsite, stray):
    name_in_document(world, offsite)
    assert command("copy").code == 0
    stray()
    name_in_document(world, offsite)
    next(offsite.rglob("*.snap")).unlink()
    assert (command("copy").code, count_plain(offsite)) == (0, 1)
    shutil.rmtree(world.target / "default")
    answer = command("copy", "--target-name", "offsite", "--into", "primary")
    assert (answer.code, count_plain(world.target)) == (0, 1)
