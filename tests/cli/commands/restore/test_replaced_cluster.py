"""After a disaster, the schedule backs up the new, empty server.

An unattended restore refuses that backup.
"""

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
    site.command("copy")  # within one second, backups are ordered by their arrival
    return fill(site)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary"), ("--target-name", "far")])
def test_latest_from_a_new_empty_cluster_is_refused_with_a_command_for_the_full_backup(site, full, picked):
    """`restore --latest --yes` exits 6, even after two backups of the empty server.

    The suggested command restores the last backup from before the data was lost.
    """
    lose_all(site, "new")
    newest = back_up(site)
    refused = site.command("restore", "--latest", "--yes", *picked)
    assert (refused.code, site.cluster.submissions) == (6, 0)
    assert f"{newest} is from a new cluster, and lacks " in refused.error_line
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary")])
def test_restore_with_latest_as_the_key_also_refuses_a_new_empty_clusters_backup(site, full, picked):
    """Other commands accept `latest` as a key, so users pass it here, too."""
    lose_all(site, "new")
    refused = site.command("restore", "--key", "latest", "--yes", *picked)
    assert (refused.code, site.cluster.submissions) == (6, 0)
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


def test_an_empty_clusters_backup_is_refused_even_if_only_a_secondary_has_the_full_one(site, full):
    """`restore --latest --yes` exits 6, and suggests a command that restores from the secondary target.

    The primary target was lost too. It has only the empty server's backup, and therefore no "shrunk" mark.
    """
    shutil.rmtree(site.world.target / "default")
    lose_all(site, "new")
    refused = site.command("restore", "--latest", "--yes")
    assert (refused.code, "in the target far" in refused.error_line) == (6, True)
    again = printed(refused.error_line)
    assert (full in again, site.command(*again, config=None).code, "s7" in site.data) == (True, 0, True)


def test_a_job_and_the_python_api_refuse_a_new_empty_clusters_backup_as_latest(site, full, monkeypatch):
    """Each hint names the full backup in the terms of its own interface."""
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
def test_restore_latest_succeeds_after_a_wipe_if_the_loss_is_expected_or_undone(site, way):
    """The server was emptied and backed up, and one of four conditions lifts the refusal.

    The loss was accepted, --expect-cluster-id names the new cluster, the cluster id is unchanged, or the data
    is back.
    """
    empty = lose_all(site, site.cluster.id if way == "same id" else "new")
    if way == "accept":  # `far` keeps its mark until the next copy
        assert site.command("accept", empty).code == 0
    if way == "restored":
        fill(site)
    expected = ("--expect-cluster-id", "new") if way == "expected id" else ()
    answer = site.command("restore", "--latest", "--yes", *expected)
    assert answer.code == 0, answer.err


@pytest.mark.usefixtures("full")
def test_after_several_rebuilds_the_refusal_of_latest_names_the_last_full_backup(site):
    """`restore --latest --yes` refuses the backup of an empty new cluster.

    It suggests neither the backup before the first disaster, nor that of a partly refilled new cluster.
    """
    lose_all(site, "second")
    last_full = fill(site)
    lose_all(site, "third")
    fill(site, 10)
    lose_all(site, "fourth")
    assert printed(site.command("restore", "--latest", "--yes").error_line)[-1] == last_full


def test_an_empty_new_clusters_backup_is_still_refused_after_retention_has_run(site, full):
    """The empty server makes more backups than retention keeps.

    `restore --latest --yes` still suggests the last backup from before the data was lost.
    """
    document = yaml.safe_load(site.world.config.read_text())
    document["spec"]["backup"]["retention"] = {"maxCount": 1}
    site.world.configure(document)
    lose_all(site, "new")
    for _ in range(2):
        back_up(site)
    assert printed(site.command("restore", "--latest", "--yes").error_line)[-1] == full
