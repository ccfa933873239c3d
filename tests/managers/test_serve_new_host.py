"""A `serve` with an empty state lists its targets before it reports that a cluster is healthy."""

import asyncio
import shutil
from contextlib import closing

import pytest
from tests.cli.world import World
from tests.harness.receivers import Hook
from tests.managers.serving import run_command, serving

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.manager.fleet import read_local_fleet
from bao_backup.managers import first_listing


def verdict(site):
    """The exit code of `health`, and the code of its worst finding."""
    answer = run_command(site, "health")
    return answer.returncode, answer.stdout.split()[2].rstrip(":")


@pytest.mark.servers
def test_a_new_manager_reports_overdue_backups_that_it_finds_in_the_target(site, tmp_path):
    """The target is missing at first, which is a finding too. No ping reports a success meanwhile.

    The overdue finding survives a restart with an empty target, until a new backup succeeds.
    """
    world = World(tmp_path / "old")
    world.add(-100)
    site.store.rmdir()
    site.configure(site.document("prod", objectives={"maxAge": "26h"}))
    with Hook() as hook, Hook() as ping:
        with serving(site, "--notify", hook.address, "--ping", ping.address) as manager:
            site.until("the failed listing", hook.notifications)
            assert verdict(site) == (1, "PrimaryTargetFailing")
            world.target.rename(site.store)
            site.until("the alarm", lambda: len(hook.notifications()) == 3)
            site.until("the ping", lambda: ping.accepted[-1].path.endswith("/fail"))
            assert verdict(site) == (2, "BackupOverdue")
            assert 'openbao_backup_health{name="prod",namespace="default"} 2.0' in manager.get("/metrics")[1]
            assert "BackupOverdue" in manager.get("/")[1]
        assert [notice[:2] for notice in sorted(hook.notifications())] == [
            ("firing", "BackupOverdue"),
            ("firing", "PrimaryTargetFailing"),
            ("resolved", "PrimaryTargetFailing"),
        ]
        assert {request.path.rpartition("/")[2] for request in ping.accepted} == {"start", "fail"}
    shutil.rmtree(site.store / "default")
    with serving(site):
        assert verdict(site) == (2, "BackupOverdue")
        assert run_command(site, "trigger", "prod", "--wait").returncode == 0
        site.until("the all-clear", lambda: run_command(site, "health").returncode == 0)
    assert site.status("prod").condition("TargetListed") is None


def test_a_hanging_first_listing_shows_as_unchecked_and_then_as_a_failing_target(site, monkeypatch):
    """A manager with an empty state first lists the target. Here the store hangs until the timeout."""
    (site.secrets / "store").mkdir()
    for key in ("accessKeyId", "secretAccessKey"):
        (site.secrets / "store" / key).write_text("x")
    monkeypatch.setattr(first_listing, "LISTING_TIMEOUT", 0.2)

    async def listed(name, state):
        async with asyncio.timeout(60):
            while getattr(site.status(name).condition("TargetListed"), "status", None) != state:  # noqa: ASYNC110
                await asyncio.sleep(0)

    async def scenario(runtime):
        listings = first_listing.FirstListings(runtime, str(site.secrets), SystemClock(), print)
        listings.start(runtime.documents.entries)
        await listed("bao", "Unknown")
        assert "default/bao" in dict(read_local_fleet(site.state).unchecked)
        await listed("bao", "False")

    with Hook(status=None) as store, closing(site.runtime()) as runtime:
        target = {"endpoint": store.url, "bucket": "backups", "credentialsSecretRef": {"name": "store"}}
        target["maxRetries"] = 0  # or the abandoned listing would keep retrying during later tests
        runtime.apply_documents([site.document(target=target)], [])
        asyncio.run(scenario(runtime))
    (hanging,) = read_local_fleet(site.state).clusters
    assert [(each.code, each.reason) for each in hanging.findings] == [
        ("PrimaryTargetFailing", "StorageUnreachable")
    ]
