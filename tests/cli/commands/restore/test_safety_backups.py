"""Storing and discarding safety backups, including those of a trial restore into other servers."""

import shlex

import pytest

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer


def test_discard_deletes_a_safety_backup_without_the_good_option_and_records_why(site):
    """This is how a user removes a safety backup, since retention does not delete it.

    A confirmation is needed, and an ordinary backup is refused.
    """
    assert site.command("restore", "latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    unconfirmed = site.command("discard", safety)
    assert (unconfirmed.code, "needed to undo its restore" in unconfirmed.err) == (1, True)
    assert (site.command("discard", site.key, "--yes").code, site.safety_keys()) == (1, [safety])
    assert site.command("discard", safety, "--yes", "--reason", "the restore was right").code == 0
    assert [name for name in site.world.files() if name.startswith(safety)] == []
    (trace,) = site.command("report", "--json").json["releases"]
    assert (trace["backup"], trace["reason"]) == (safety, "the restore was right")


def test_discard_refuses_a_safety_backup_while_it_is_the_last_good_backup(site):
    assert site.command("restore", "latest", "--yes").code == 0
    (safety,) = site.safety_keys()
    (site.world.target / site.key).unlink()
    refused = site.command("discard", safety, "--yes")
    assert (refused.code, site.safety_keys()) == (1, [safety])
    assert "the last good backup" in refused.error_line
    assert site.command("backup").code == 0
    assert (site.command("discard", safety, "--yes").code, site.safety_keys()) == (0, [])


def test_a_trial_restores_safety_backup_is_neither_latest_nor_a_predecessor(site):
    """A trial restore into another server leaves that server's data in the cluster's folder.

    `restore latest` skips that safety backup, and the next backup is not marked as shrunk or forked.
    """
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
def test_the_safety_backup_is_stored_under_the_path_prefix_of_the_restored_key(site, by_path):
    """The target is the whole bucket, and only the key has the prefix. The undo command finds the backup."""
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
