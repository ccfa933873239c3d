"""`bao_backup.api` returns typed results, raises typed errors, and prints nothing."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

import pytest
import time_machine
from tests.harness.age import key_pair

from bao_backup import api
from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.api import BaoBackupError, Catalogue, LineState, Progress, Server, open_catalogue


class CallersError(Exception):
    """An exception raised by the program that calls the API."""


def test_a_new_backup_can_be_found_verified_and_downloaded_without_printing(
    catalogue: Catalogue, server: Server, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    result = catalogue.back_up(server)
    (backup,) = catalogue.backups()
    assert backup.key == result.key
    assert catalogue.find(result.key.removesuffix(".age")[-13:-5]) == backup
    assert catalogue.verify().sha256 == catalogue.receipt().sha256
    assert catalogue.receipt().plain.sha256 == result.sha256
    contents = catalogue.download("latest", tmp_path / "vault.snap")
    assert contents.size == (tmp_path / "vault.snap").stat().st_size == result.size
    assert capfd.readouterr() == ("", "")


def test_a_pre_upgrade_backup_is_listed_with_its_class_and_trigger(
    catalogue: Catalogue, server: Server
) -> None:
    result = catalogue.back_up(server, kind="pre-upgrade")
    assert [(each.key, each.kind) for each in catalogue.backups()] == [(result.key, "pre-upgrade")]
    assert catalogue.receipt().trigger == "PreUpgrade"


def test_three_threads_backing_up_in_the_same_second_make_three_backups(
    catalogue: Catalogue, server: Server
) -> None:
    """No thread may reuse or overwrite another thread's backup."""
    with (
        time_machine.travel(datetime(2026, 12, 24, 20, tzinfo=UTC), tick=False),
        ThreadPoolExecutor(3) as pool,
    ):
        results = list(pool.map(catalogue.back_up, [server] * 3))
    assert {result.key for result in results} == {backup.key for backup in catalogue.backups()}
    assert len(catalogue.backups()) == 3


def test_restore_changes_the_server_only_if_confirm_returns_true(
    catalogue: Catalogue, server: Server, running: DevelopmentServer
) -> None:
    """The restore also leaves a safety backup in the catalogue."""
    catalogue.back_up(server)
    running.cluster.write("app/1", {"password": "after"})
    with pytest.raises(BaoBackupError, match="confirm did not return True"):
        catalogue.restore("latest", server, confirm=lambda _: False)
    assert running.cluster.secrets["app/1"].data == {"password": "after"}
    done = catalogue.restore("latest", server, confirm=lambda proposal: proposal.name == "vault")
    assert running.cluster.secrets["app/1"].data == {"password": "before"}
    assert done.safety_key in {backup.key for backup in catalogue.backups()}


def test_an_exception_in_confirm_becomes_the_cause_of_an_interrupted_run_error(
    catalogue: Catalogue, server: Server
) -> None:
    """The caller's exception must not be reported as an internal error."""

    def confirm(_proposal):
        raise CallersError

    catalogue.back_up(server)
    with pytest.raises(api.InterruptedRunError) as caught:
        catalogue.restore("latest", server, confirm=confirm)
    assert isinstance(caught.value.__cause__, CallersError)
    assert len(catalogue.backups()) == 1


def test_catalogue_check_passes_with_a_server_and_skips_the_leader_check_without_one(
    catalogue: Catalogue, server: Server
) -> None:
    report = catalogue.check(server)
    assert report.exit_code == 0, report.failed
    assert {line.name: line for line in catalogue.check().lines}["leader"].state is LineState.SKIPPED


@pytest.mark.parametrize(
    "operation",
    [
        lambda catalogue, server, show: catalogue.back_up(server, progress=show),
        lambda catalogue, _, show: catalogue.verify(progress=show),
        lambda catalogue, _, show: catalogue.download("latest", Path("new.snap"), progress=show),
    ],
    ids=["back_up", "verify", "download"],
)
def test_an_exception_in_the_progress_callback_interrupts_the_operation(
    catalogue: Catalogue, server: Server, operation: Callable[..., object]
) -> None:
    """The exception becomes the error's cause. No new backup is listed, and the download's file is absent."""
    catalogue.back_up(server)

    def show(_: Progress) -> None:
        raise CallersError

    with pytest.raises(api.InterruptedRunError) as caught:
        operation(catalogue, server, show)
    assert isinstance(caught.value.__cause__, CallersError)
    assert caught.value.reason == "Interrupted"
    assert len(catalogue.backups()) == 1
    assert not Path("new.snap").exists()


def test_a_backup_from_an_invalid_address_raises_an_error_with_exit_code_1(catalogue: Catalogue) -> None:
    with pytest.raises(BaoBackupError) as caught:
        catalogue.back_up(Server(addresses=("ftp://nobody",)))
    assert caught.value.exit_code == 1


def test_open_catalogue_accepts_a_credentials_mapping_and_defaults_the_namespace() -> None:
    given = {"AWS_ACCESS_KEY_ID": "A", "AWS_SECRET_ACCESS_KEY": "S", "AWS_REGION": "eu-central-1"}
    catalogue = open_catalogue("s3://backups/team-a", "vault", credentials=given)
    assert catalogue.location == "s3://backups/team-a/default/vault"


@pytest.mark.system
@pytest.mark.parametrize("form", ["{0},{1}", "{0}\n{1}"])
def test_two_recipients_in_one_string_are_both_recorded_in_the_receipt(target, server, owner, tmp_path, form):
    """The second recipient follows the comment of an SSH key, and must not be taken as part of it."""
    text = form.format(key_pair(tmp_path / "ssh", "ed25519").recipient, owner.recipient)
    for encrypt_to in ([text], text):
        open_catalogue(target, "vault", encrypt_to=encrypt_to).back_up(server)
        assert open_catalogue(target, "vault").receipt().recipients[1:] == (owner.recipient,)


@pytest.mark.parametrize("encrypt_to", ["", [""], ["recipients.txt"], [Path("recipients.txt")]])
def test_an_empty_string_or_a_file_name_as_encrypt_to_is_refused(target, encrypt_to):
    """An unset variable yields an empty string, which must not lead to unencrypted backups."""
    with pytest.raises(BaoBackupError, match="encrypt_to"):
        open_catalogue(target, "vault", encrypt_to=encrypt_to)


@pytest.mark.parametrize("form", [str, Path, lambda file: file.parent.glob(file.name)])
def test_identities_given_as_a_string_path_or_iterator_decrypt_the_backup(
    target, server, owner, tmp_path, form
):
    """A single path must not be split into characters, and an iterator must not be exhausted early."""
    catalogue = open_catalogue(target, "vault", encrypt_to=owner.recipient, identities=form(owner.identity))
    made = catalogue.back_up(server)
    assert catalogue.download("latest", tmp_path / "vault.snap").sha256 == made.sha256


def test_copy_warns_once_of_backups_that_the_new_recipient_cannot_decrypt(target, server, owner, tmp_path):
    """The warning is collected in `warnings`, although no callback was given."""
    first, new = open_catalogue(target, "vault", encrypt_to=[owner.recipient]), key_pair(tmp_path / "new")
    first.back_up(server)
    (tmp_path / "second").mkdir()
    second = open_catalogue((tmp_path / "second").as_uri(), "vault", encrypt_to=[new.recipient])
    assert [len(first.copy(second)) for _ in range(2)] == [1, 0]
    (warning,) = second.warnings
    assert f"{new.recipient} cannot decrypt 1 of 1" in warning


def test_a_plain_target_repaired_from_an_encrypted_one_stays_unencrypted(target, server, owner, tmp_path):
    """The primary target must not inherit the recipients of its secondary target."""
    (tmp_path / "second").mkdir()
    keys = {"encrypt_to": [owner.recipient], "identities": [owner.identity]}
    second = open_catalogue((tmp_path / "second").as_uri(), "vault", **keys)
    first = open_catalogue(target, "vault", secondary_targets={"off": second})
    key = first.back_up(server).key
    first.copy(second)
    file = tmp_path / "target" / key
    whole = file.read_bytes()
    file.write_bytes(whole[:-1])
    with pytest.raises(BaoBackupError):
        first.verify(key)
    second.copy(first)
    assert (file.read_bytes() == whole, list((tmp_path / "target").rglob("*.age"))) == (True, [])


def test_every_public_name_of_the_api_has_a_docstring() -> None:
    for name in api.__all__:
        assert getattr(api, name).__doc__, name


@pytest.mark.parametrize("adopt", [False, True])
def test_in_a_folder_without_receipts_verify_writes_only_if_told_to_adopt(catalogue, server, tmp_path, adopt):
    key = catalogue.back_up(server).key
    (receipt,) = tmp_path.rglob(f"{key}.json")
    receipt.unlink()
    catalogue.verify(key, adopt=adopt)
    assert (receipt.exists(), any(tmp_path.rglob("*.verified-*"))) == (adopt, adopt)


def test_a_read_only_verification_is_not_recorded_but_an_ordinary_one_is(catalogue, server):
    catalogue.back_up(server)
    before = catalogue.backups()
    assert catalogue.verify(read_only=True).sha256 == catalogue.receipt().sha256
    assert catalogue.backups() == before
    catalogue.verify()
    assert catalogue.backups() != before


def test_back_up_and_check_refuse_a_plain_backup_among_encrypted_ones(target, server, owner) -> None:
    open_catalogue(target, "default/vault", encrypt_to=[owner.recipient]).back_up(server)
    forgetful = open_catalogue(target, "default/vault")
    with pytest.raises(BaoBackupError) as refusal:
        forgetful.back_up(server)
    assert (refusal.value.reason, len(forgetful.backups())) == ("InvalidConfiguration", 1)
    assert [line.name for line in forgetful.check(server).failed] == ["recipients"]
