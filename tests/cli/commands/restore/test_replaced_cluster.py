"""After a disaster, the schedule backs up the new, empty server. No unattended restore takes that backup."""

import shutil

import pytest
import yaml
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_lookup import add_target, printed

from bao_backup import api
from bao_backup.core.restore.settings import BackupChoice, to_environment


def back_up(site):
    """Back up, copy where there is a secondary target, and return the key."""
    key = site.command("backup", "-o", "json").json["key"]
    site.command("copy")
    return key


def fill(site, count=40):
    """Give the server data, and back it up."""
    for number in range(count):
        site.cluster.write(f"s{number}", {"a": "b"})
    return back_up(site)


def lose_all(site, cluster_id):
    """Empty the server, give it this cluster id, and back it up."""
    site.cluster.secrets.clear()
    site.cluster.id = cluster_id
    return back_up(site)


@pytest.fixture
def full(site):
    """The last backup before the disaster. The target `far` has a copy."""
    add_target(site.world, place(site.world, "far"))
    site.command("copy")  # within one second, the order of arrival is that of the backups
    return fill(site)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary"), ("--target-name", "far")])
def test_the_refusal_prints_the_restore_of_the_fuller_backup(site, full, picked):
    """Also after several backups of the empty server."""
    lose_all(site, "new")
    newest = back_up(site)
    refused = site.command("restore", "--latest", "--yes", *picked)
    assert (refused.code, site.cluster.submissions) == (6, 0)
    assert f"{newest} is from a new cluster, and lacks " in refused.error_line
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary")])
def test_the_key_latest_is_refused_like_the_option(site, full, picked):
    """Other commands take this word for a key, so people give it here, too."""
    lose_all(site, "new")
    refused = site.command("restore", "--key", "latest", "--yes", *picked)
    assert (refused.code, site.cluster.submissions) == (6, 0)
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


def test_a_secondary_target_shows_the_loss_if_the_primary_one_was_lost_too(site, full):
    """The primary target holds nothing but the empty server's backup, so it has no mark."""
    shutil.rmtree(site.world.target / "default")
    lose_all(site, "new")
    refused = site.command("restore", "--latest", "--yes")
    assert (refused.code, "in the target far" in refused.error_line) == (6, True)
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


def test_a_job_and_a_program_refuse(site, full, monkeypatch):
    """Each names the fuller backup in its own terms."""
    lose_all(site, "new")
    far = api.open_catalogue((site.world.folder / "far").as_uri(), "default/prod")
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    for others in ({}, {"far": far}):
        catalogue = api.open_catalogue(site.world.target.as_uri(), "default/prod", secondary_targets=others)
        with pytest.raises(api.BaoBackupError) as refused:
            catalogue.restore("latest", server, confirm=lambda _: True)
        assert refused.value.hint.endswith(f"restore the key {full}")
    for name, value in to_environment(replace(job(site), choice=BackupChoice(latest=True))).items():
        monkeypatch.setenv(name, value)
    assert f"set spec.source.key to {full}" in site.command("restore", config=None).error_line
    assert site.cluster.submissions == 0


@pytest.mark.parametrize("way", ["accept", "expected id", "same id", "restored"])
@pytest.mark.usefixtures("full")
def test_what_lets_latest_through(site, way):
    """An accepted loss, an expected cluster, a loss within one cluster, and data that is back."""
    empty = lose_all(site, site.cluster.id if way == "same id" else "new")
    if way == "accept":  # `far` keeps its mark until the next copy
        assert site.command("accept", empty).code == 0
    if way == "restored":
        fill(site)
    expected = ("--expect-cluster-id", "new") if way == "expected id" else ()
    answer = site.command("restore", "--latest", "--yes", *expected)
    assert answer.code == 0, answer.err


@pytest.mark.usefixtures("full")
def test_after_two_disasters_the_refusal_names_the_last_full_backup(site):
    """Neither the one before the first disaster, nor that of a new cluster that was lost again."""
    lose_all(site, "second")
    last_full = fill(site)
    lose_all(site, "third")
    fill(site, 10)
    lose_all(site, "fourth")
    assert printed(site.command("restore", "--latest", "--yes").error_line)[-1] == last_full


def test_retention_does_not_end_the_refusal(site, full):
    """The empty server makes more backups than retention keeps."""
    document = yaml.safe_load(site.world.config.read_text())
    document["spec"]["backup"]["retention"] = {"maxCount": 1}
    site.world.configure(document)
    lose_all(site, "new")
    for _ in range(2):
        back_up(site)
    assert printed(site.command("restore", "--latest", "--yes").error_line)[-1] == full
