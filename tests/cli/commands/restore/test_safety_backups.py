"""What becomes of safety backups: those of the cluster, and those of a trial restore into other servers."""

import shlex

import pytest

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer


def test_discard_deletes_a_safety_backup_and_no_other(site):
    """Retention never would. It needs a confirmation, and the report shows who did it."""
    assert site.command("restore", "latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    unconfirmed = site.command("discard", safety)
    assert (unconfirmed.code, "needed to undo its restore" in unconfirmed.err) == (1, True)
    assert (site.command("discard", site.key, "--yes").code, site.safety_keys()) == (1, [safety])
    assert site.command("discard", safety, "--yes", "--reason", "the restore was right").code == 0
    assert [name for name in site.world.files() if name.startswith(safety)] == []
    (trace,) = site.command("report", "--json").json["releases"]
    assert (trace["backup"], trace["reason"]) == (safety, "the restore was right")


def test_a_safety_backup_that_is_the_last_good_one_stays(site):
    """Until the cluster has been backed up again."""
    assert site.command("restore", "latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    (site.world.target / site.key).unlink()
    refused = site.command("discard", safety, "--yes")
    assert (refused.code, site.safety_keys()) == (1, [safety])
    assert "the last good backup" in refused.error_line
    assert site.command("backup").code == 0
    assert (site.command("discard", safety, "--yes").code, site.safety_keys()) == (0, [])


def test_that_of_a_trial_restore_is_not_taken_for_the_clusters_data(site):
    """It is in the cluster's folder, but neither `latest` nor the next backup's predecessor."""
    with DevelopmentServer(DevelopmentCluster()) as other:
        token = site.world.folder / "other-token"
        token.write_text(other.cluster.root_token)
        site.command(
            "restore", "latest", "--yes", "--force", "--to", other.address, "--token-file", str(token)
        )
    assert len(site.safety_keys()) == 1
    assert site.command("restore", "latest", "--dry-run", "--json").json["key"] == site.key
    result = site.command("backup", "--json").json
    assert (result["warnings"], result["shrunk"], result["forked"]) == ([], "", "")


@pytest.mark.parametrize("by_path", [False, True])
def test_it_goes_below_the_prefix_that_the_key_has(site, by_path):
    """The target is the whole bucket, and only the key names the path prefix. The printed undo finds it."""
    folder = site.world.target
    (folder / "team").mkdir()
    (folder / "default").rename(folder / "team/default")
    server = ("--to", site.server.address, "--token-file", str(site.token()))
    backup = (f"{folder}/team/{site.key}", "--cluster", "default/prod") if by_path else (f"team/{site.key}",)
    answer = site.command("restore", "--target", str(folder), *backup, *server, "--yes", config=None)
    assert answer.code == 0
    (safety,) = site.safety_keys()
    assert safety.startswith("team/default/prod/")
    _, *undo = shlex.split(answer.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert site.command(*undo, "--dry-run", "--json", config=None).json["key"] == safety
