"""The result of a restore Job: hints that name fields, all warnings, and the safety backup's target."""

import json
import shutil

import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job

from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.restore.settings import BackupChoice, OtherSource, to_environment


@pytest.fixture
def run_job(site, monkeypatch, tmp_path):
    """A function that runs a Job with changed settings, and returns its result and its log."""

    def run(**changes):
        for name, value in to_environment(replace(job(site), **changes)).items():
            monkeypatch.setenv(name, value)
        file = tmp_path / "termination-log"
        answer = site.command("restore", "--result", str(file), config=None)
        return json.loads(file.read_text()), answer.err

    return run


@pytest.fixture
def with_dead_primary(site):
    """The settings of a Job whose fallback `far` has the backup, and whose primary target cannot be read."""
    settings, world = job(site), site.world
    shutil.move(world.target, world.folder / "far")
    world.target.write_text("no folder")
    far = replace(settings.source, target=parse_target_url((world.folder / "far").as_uri()))
    return {"other_sources": (OtherSource(name="far", location=far, fallback=True),), "unattended": True}


@pytest.mark.parametrize("part", [slice(None), slice(-13, -5), slice(13)], ids=["name", "short id", "hour"])
def test_a_job_finds_the_backup_by_its_file_name_short_id_or_time_prefix(site, run_job, part):
    """An OpenBaoRestore passes the key on as the user typed it."""
    result, _ = run_job(choice=BackupChoice(key=site.key.rpartition("/")[2][part]))
    assert (result["outcome"], result["key"]) == ("Succeeded", site.key)


def test_the_key_of_an_encrypted_copy_finds_the_plain_backup(site, run_job):
    """A restore Job with a single target is given the backup's key with `.age` appended, and succeeds."""
    result, _ = run_job(choice=BackupChoice(key=f"{site.key}.age"))
    assert (result["outcome"], result["key"]) == ("Succeeded", site.key)


def test_a_jobs_failed_lookup_suggests_a_document_field_and_keeps_its_warnings(run_job, with_dead_primary):
    """A restore Job cannot determine `latest`, because the primary target is unreadable.

    Neither the result nor the log suggests --target or --target-name.
    """
    result, log = run_job(**with_dead_primary, choice=BackupChoice(latest=True))
    assert "name a target with spec.source.targetName" in result["message"]
    assert ("--target" in result["message"], "--target" in log) == (False, False)
    assert any("primary" in warning for warning in result["warnings"])


def test_a_jobs_result_names_the_fallback_that_took_the_safety_backup(site, run_job, with_dead_primary):
    """The manager itself knows only the target that the document specified."""
    result, _ = run_job(**with_dead_primary)
    assert (result["outcome"], result["target"], result["sourceTarget"]) == ("Succeeded", "far", "far")
    assert (site.world.folder / "far" / result["safetyKey"]).is_file()


def test_a_job_that_fails_after_choosing_a_backup_keeps_the_warning_about_a_skipped_one(site, run_job):
    """The newest backup is skipped for its broken receipt, and the older one has an unexpected version."""
    newer = site.command("backup", "-o", "json").json["key"]
    (site.world.target / f"{newer}.json").write_text("{")
    result, _ = run_job(choice=BackupChoice(latest=True, version="0.0.1"))
    assert result["reason"] == "BackupUnexpected"
    assert [warning.endswith(f"spec.source.key {newer} restores it") for warning in result["warnings"]] == [
        True
    ]
