"""The Job of a recreated OpenBaoRestore finds its earlier safety backup or its record, in any target."""

import shutil
import threading
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.world import NEW, OLD

from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.restore.settings import BackupChoice, OtherSource, to_environment
from bao_backup.core.run.outcome import Result
from bao_backup.executor import restore_records
from bao_backup.flows.restore.records import RecordFolder

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"


@pytest.fixture
def run_job(site, monkeypatch, tmp_path):
    """A function that writes new data, and runs the Job of a document that was created some minutes ago."""
    now = datetime.now(UTC).replace(microsecond=0)

    def run(minutes, **changes):
        site.cluster.write("x", dict(NEW))
        settings = replace(job(site), accepted=now - timedelta(minutes=minutes), **changes)
        with monkeypatch.context() as patch:
            for name, value in to_environment(settings).items():
                patch.setenv(name, value)
            site.command("restore", "--result", str(tmp_path / "result"), config=None)
        return msgspec.json.decode((tmp_path / "result").read_bytes(), type=Result)

    return run


def assert_refused(site, result):
    assert (result.reason, result.exit_code, result.safety_key) == ("RestoreRepeated", 4, "")
    assert (site.data["x"], site.cluster.submissions) == (NEW, 1)


def test_a_recreated_document_fails_and_a_renamed_one_restores(site, run_job):
    assert run_job(3).succeeded
    files = site.world.files()
    refused = run_job(2)
    assert_refused(site, refused)
    assert "rename the document" in options_to_fields(refused.message)
    assert site.world.files() == files
    assert run_job(1, restore="tuesday").succeeded
    assert site.data["x"] == OLD


def test_an_encrypted_safety_backup_counts_without_its_identity(site, run_job):
    location = job(site).safety
    safety = replace(location, target=location.target.encrypting_to((RECIPIENT,)))
    assert run_job(3, safety=safety).safety_key.endswith(".age")
    assert_refused(site, run_job(2, safety=safety))


@pytest.mark.parametrize("latest", [False, True])
def test_a_safety_backup_that_a_fallback_took_counts_when_the_primary_is_back(site, run_job, latest):
    far = site.world.folder / "far"
    shutil.copytree(site.world.target, far)
    location = replace(job(site).source, target=parse_target_url(far.as_uri()))
    changes = {
        "other_sources": (OtherSource(name="far", location=location, fallback=True),),
        "choice": BackupChoice(latest=True) if latest else job(site).choice,
    }
    away = site.world.target.rename(site.world.folder / "away")
    first = run_job(3, **changes)
    assert (first.succeeded, first.target) == (True, "far")
    away.rename(site.world.target)
    assert_refused(site, run_job(2, **changes))
    assert run_job(3, **changes).reason == "RestoreUnknown"  # a second start of the first pod
    assert site.cluster.submissions == 1


@pytest.fixture
def fail_job(site, run_job):
    """A function that runs a Job whose login fails, and then mends the login."""

    def run(minutes, **changes):
        (site.world.folder / "secrets/login/password").write_text("wrong")
        assert run_job(minutes, **changes).reason == "LoginFailed"
        site.login("restore")

    return run


def records(site):
    return sorted(key.rpartition("-")[2] for key in site.world.files() if "/restores/" in key)


@pytest.mark.parametrize("first", [{}, {"safety": None}], ids=["safety backup", "none"])
@pytest.mark.parametrize("second", [{}, {"safety": None}], ids=["safety backup", "none"])
def test_a_failed_document_is_refused_after_another_has_restored(site, run_job, fail_job, first, second):
    fail_job(3, **first)
    assert run_job(2, restore="tuesday", **second).succeeded
    assert_refused(site, run_job(1, **first))


def test_a_failed_document_is_refused_after_a_command_has_restored(site, run_job, fail_job):
    fail_job(3)
    assert site.command("restore", "--latest", "--yes", "--no-safety-backup").code == 0
    assert_refused(site, run_job(1))


def test_a_document_that_failed_before_it_found_its_backup_is_recorded(site, run_job):
    missing = BackupChoice(key=site.key.replace("/20", "/19"))
    assert not run_job(3, choice=missing).succeeded
    assert records(site) == ["attempted.snap.json"]


def test_a_failed_document_runs_while_no_restore_has_succeeded(site, run_job, fail_job):
    fail_job(4)
    fail_job(3)
    assert records(site) == ["attempted.snap.json"]
    fail_job(2, restore="tuesday")
    assert run_job(1).succeeded
    assert site.data["x"] == OLD


def test_a_document_that_failed_long_ago_is_refused_until_it_is_renamed(site, run_job, fail_job):
    fail_job(90 * 24 * 60)
    refused = run_job(2)
    assert (refused.reason, refused.exit_code, refused.safety_key) == ("RestoreRepeated", 4, "")
    assert (site.data["x"], site.cluster.submissions) == (NEW, 0)
    assert run_job(1, restore="tuesday").succeeded


def test_a_restore_before_the_first_attempt_does_not_count(run_job, fail_job):
    assert run_job(3, restore="sunday").succeeded
    fail_job(-1)
    assert run_job(-2).succeeded


@pytest.mark.parametrize(("minutes", "reason"), [(3, "RestoreUnknown"), (2, "RestoreRepeated")])
def test_a_document_without_a_safety_backup_restores_once(site, run_job, minutes, reason):
    assert run_job(3, safety=None).succeeded
    assert run_job(minutes, safety=None).reason == reason
    assert (site.data["x"], site.cluster.submissions) == (NEW, 1)


@pytest.mark.parametrize("method", ["__init__", "record_attempt", "record_success"])
@pytest.mark.parametrize("hangs", [False, True], ids=["denied", "hangs"])
def test_a_store_that_takes_no_record_fails_no_restore(site, run_job, monkeypatch, method, hangs):
    released = threading.Event()

    def fail(*_arguments, **_options):
        released.wait(60 * hangs)
        raise StorageDeniedError("write a record", "no permission")

    monkeypatch.setattr(RecordFolder, method, fail)
    monkeypatch.setattr(restore_records, "RECORD_TIMEOUT", 0.2)
    try:
        result = run_job(3)
    finally:
        released.set()
    assert (result.succeeded, site.data["x"]) == (True, OLD)
    assert ("succeeded.snap.json" in records(site)) == (method == "record_attempt")
