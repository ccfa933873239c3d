"""The Job of a recreated OpenBaoRestore finds the earlier safety backup, in any target and in any form."""

import shutil
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.world import NEW, OLD

from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.restore.settings import BackupChoice, OtherSource, to_environment
from bao_backup.core.run.outcome import Result

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"


@pytest.fixture
def run_job(site, monkeypatch, tmp_path):
    """A function that writes new data, and runs the Job of a document that was created some minutes ago."""
    now = datetime.now(UTC).replace(microsecond=0)

    def run(minutes, **changes):
        site.cluster.write("x", dict(NEW))
        settings = replace(job(site), accepted=now - timedelta(minutes=minutes), **changes)
        for name, value in to_environment(settings).items():
            monkeypatch.setenv(name, value)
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
