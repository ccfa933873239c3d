"""A `bao-backup serve` process while `bao-backup restore` runs against the same cluster."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.cli.world import finish, plain_environment, start
from tests.harness.receivers import Hook
from tests.managers.serving import TIMEOUT, run_command, serving
from tests.managers.site import Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget

pytestmark = pytest.mark.servers  # the tests start separate processes

#: A program that takes the restore lock, as the `restore` command does, and is killed while holding it.
KILLED = """
import os, signal, sys
from datetime import datetime, UTC
from pathlib import Path
from bao_backup.adapters.local.restore_lock import RestoreTarget, RestoreLocks
own = RestoreTarget("default", "bao", (), match_by_name=True)
with RestoreLocks(Path(sys.argv[1]), own).hold(datetime.now(UTC)):
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """A configured site. Setting its server's `rate` slows the runs down."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as server:
        site = Site(tmp_path, server)
        site.configure(site.document())
        yield site
        site.end_runs()


def locks(site: Site) -> RestoreLocks:
    """Return the locks that a restore into the site's cluster takes."""
    return RestoreLocks(
        site.state, RestoreTarget("default", "bao", (site.server.address,), match_by_name=True)
    )


def restore(site: Site) -> subprocess.Popen[str]:
    """Start `bao-backup restore --latest` with the root token, which has permission to restore."""
    token = site.state / "root-token"
    token.write_text(site.server.cluster.root_token)
    return start(
        *["restore", "--config", str(site.config), "--secrets", str(site.secrets), "--latest", "--yes"],
        *["--token-file", str(token), "--state", str(site.state)],
        environment=plain_environment(),
    )


def waits_for_the_restore(site: Site) -> bool:
    """Whether a requested backup is waiting for the operation lock."""
    waiting = site.status().waiting
    return waiting is not None and waiting.reason == "OperationLocked"


def test_a_requested_backup_waits_for_the_restore_lock_and_runs_after_its_release(site: Site) -> None:
    with site.start():
        site.until("the cluster to be known", site.row)
        with locks(site).hold(datetime.now(UTC)):
            site.trigger_backup()
            site.until("the request to wait", lambda: waits_for_the_restore(site))
            assert site.backups() == []
        site.until("the backup", lambda: site.status().successful_backups == 1)
        row = site.row()
        assert row is not None
        assert row.lock is None


def test_the_manager_releases_the_lock_of_a_killed_restore_and_backs_up_again(site: Site) -> None:
    with site.start():
        site.until("the cluster to be known", site.row)
        killed = subprocess.run([sys.executable, "-c", KILLED, str(site.state)], check=False, timeout=TIMEOUT)
        assert killed.returncode == -signal.SIGKILL
        site.until("the lock to be given back", lambda: (row := site.row()) and row.lock is None)
        site.trigger_backup()
        site.until("the backup", lambda: site.status().successful_backups == 1)


def test_restore_exits_1_during_a_backup_and_succeeds_once_it_has_finished(site: Site) -> None:
    """The error names the run that is in progress."""
    with site.start():
        site.until("the cluster to be known", site.row)
        site.trigger_backup()
        site.until("the first backup", lambda: site.status().successful_backups == 1)
        site.server.cluster.write("x", {"data": "new"})
        site.server.rate = 1
        site.trigger_backup()
        site.until("the second to stream", lambda: site.streams() == 2)
        answer = finish(restore(site))
        assert answer.code == 1
        assert "the run backup-bao-" in answer.error_line
        assert "is in progress; wait for the run to finish (bao-backup status --state " in answer.error_line
        site.server.rate = 0
        site.until("the second backup", lambda: site.status().successful_backups == 2)
        answer = finish(restore(site))
        assert answer.code == 0, answer.err
        assert dict(site.server.cluster.secrets["x"].data) == {"data": "new"}
        assert (row := site.row()) is not None
        assert row.lock is None


def test_a_restores_warnings_reach_the_status_the_events_and_the_receivers(site: Site) -> None:
    """A second restore with the same warning causes a second notification."""
    with Hook() as hook:
        (site.secrets / "bao-backup-notify").mkdir()
        (site.secrets / "bao-backup-notify" / "hook").write_text(hook.address)
        with serving(site):
            site.until("the cluster to be known", site.row)
            site.trigger_backup()
            site.until("the backup", lambda: site.status().successful_backups == 1)
            for count in (1, 2):
                site.server.cluster.id = f"another-{count}"
                answer = finish(restore(site))
                assert answer.code == 0, answer.err
                (run,) = (run for run in site.status().run_warnings if run.work.startswith("restore of "))
                assert run.warnings[0].startswith("the backup is from another cluster")
                site.until(
                    "the notification",
                    lambda count=count: (
                        [code for _, code, _ in hook.notifications()].count("RunWarning") == count
                    ),
                    seconds=90,
                )
            assert (
                "the backup is from another cluster" in run_command(site, "status", "--events", "20").stdout
            )
