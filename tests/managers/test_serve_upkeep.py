"""Scheduled scrubs, drills and copies under `bao-backup serve`."""

import os

import pytest
from tests.harness import build
from tests.harness.age import key_pair
from tests.managers.serving import run_command, serving
from tests.managers.site import Site

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]

#: With `everyDays: 1`, a new backup is due for a scrub at once.
SCRUB = {"schedule": "@every 2s", "everyDays": 1}


def verdict(site: Site, condition: str = "BackupsVerified") -> str:
    """True or False; empty before there is a condition."""
    found = site.status().condition(condition)
    return found.status if found is not None else ""


def test_scheduled_scrubs_pass_a_good_backup_and_report_a_truncated_one(site: Site) -> None:
    """The damage shows in a mark, the condition, the metric and an event."""
    site.configure(site.document(scrub=SCRUB))
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("a reading", lambda: any(".verified-" in name for name in site.files()))
        site.until("the verdict", lambda: verdict(site) == "True")
        assert manager.metrics()["openbao_backup_scrub_success"] == 1
        (body,) = (site.store / name for name in site.files() if name.endswith(".snap"))
        os.truncate(body, body.stat().st_size - 1)
        site.until("the damage", lambda: any(".damaged-" in name for name in site.files()))
        site.until("the failure", lambda: verdict(site) == "False")
        assert site.until_event("ScrubFailed").warning
        metrics = manager.metrics()
        assert metrics["openbao_backup_scrub_success"] == 0
        assert metrics["openbao_backup_success_total"] == 1, "a scrub is no backup"
        assert manager.end() == 0


def test_a_scheduled_prune_deletes_only_backups_of_the_cluster_that_the_manager_backed_up(site: Site) -> None:
    """Neither the newest backup nor the server tells the ID: both are the neighbour's by then."""
    site.configure(site.document())
    with serving(site):
        for _ in range(2):
            assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        own = site.backups()
        site.server.cluster.id = "neighbour"
        for _ in range(2):
            options = ("--config", str(site.config), "--secrets", str(site.secrets))
            assert run_command(site, "backup", *options).returncode == 0
        stored = set(site.backups())
        (site.secrets / "pruner").mkdir()
        (site.secrets / "pruner" / "accessKeyId").write_text("a folder needs no key")
        prune = {"schedule": "@every 2s", "credentialsSecretRef": {"name": "pruner"}}
        site.configure(site.document(retention={"maxCount": 1}, prune=prune))
        site.until("the prune", lambda: set(site.backups()) != stored)
        (deleted,) = stored - set(site.backups())
        assert deleted in own


def test_a_drill_runs_after_a_backup_and_its_pass_shows_in_status_and_metrics(site: Site) -> None:
    """A real server restores the backup."""
    drills = {"everySuccessfulBackups": 1, "server": {"binary": str(build.binary("bao-2.7.2"))}}
    site.configure(site.document(restoreTest=drills))
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the drill", lambda: verdict(site, "RestoreProven") == "True")
        status = site.status().restore_test
        assert status is not None
        assert status.last is not None
        assert (status.last.outcome, status.last_backup_count) == ("Passed", 1)
        assert manager.metrics()["openbao_backup_drill_success"] == 1
        assert "recovered in " in manager.get("/")[1]
        assert any(".drilled-" in name for name in site.files())
        assert manager.end() == 0


def test_an_encrypted_backup_passes_a_drill_that_is_given_the_identity(site: Site) -> None:
    """The manager records the backup's key with its `.age` suffix. Only the drill needs the identity."""
    (site.secrets / "decrypts").mkdir()
    owner = key_pair(site.secrets / "decrypts" / "identity.txt")
    drills = {"everySuccessfulBackups": 1, "server": {"binary": str(build.binary("bao-2.7.2"))}}
    document = site.document(restoreTest=drills | {"identitySecretRef": {"name": "decrypts"}})
    document["spec"]["backup"]["target"]["encryption"] = {"recipients": [owner.recipient]}
    site.configure(document)
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the drill", lambda: verdict(site, "RestoreProven") == "True")
        key = site.status().last_successful_backup.key
        assert key.endswith(".snap.age")
        assert all(name.startswith(key) for name in site.files())
        assert manager.end() == 0


def test_scheduled_copies_reach_a_second_folder_and_report_its_loss(site: Site) -> None:
    """The failure shows in the condition, the metric, an event and `status`."""
    second = site.store.with_name("second")
    second.mkdir()
    target = {"provider": "file", "path": str(second)}
    site.configure(site.document(copy={"schedule": "@every 2s", "target": target}))
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the copy", lambda: any(second.rglob("*.snap.json")))
        site.until("the verdict", lambda: verdict(site, "BackupsCopied") == "True")
        assert manager.metrics()["openbao_backup_copy_success"] == 1
        second.rename(second.with_name("lost"))
        # A copy that is already in progress may fail for another reason, so wait for this one.
        assert site.until_event("CopyFailed", "BucketNotFound: ").warning
        assert verdict(site, "BackupsCopied") == "False"
        assert manager.metrics()["openbao_backup_copy_success"] == 0
        assert "CopyFailed: the last copy failed; BucketNotFound" in run_command(site, "status").stdout
        assert manager.end() == 0
