"""`bao-backup serve` as a process, with restores by command in parallel."""

from __future__ import annotations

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

pytestmark = pytest.mark.servers  # processes of their own

#: A restore by command that is killed in the middle.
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
    """A manager's environment; the server's rate may delay its runs."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as server:
        site = Site(tmp_path, server)
        site.configure(site.document())
        yield site
        site.end_runs()


def locks(site: Site) -> RestoreLocks:
    """Of a restore into the cluster."""
    return RestoreLocks(
        site.state, RestoreTarget("default", "bao", (site.server.address,), match_by_name=True)
    )


def restore(site: Site) -> subprocess.Popen[str]:
    """The command as a person types it, with a login that has the right."""
    token = site.state / "root-token"
    token.write_text(site.server.cluster.root_token)
    return start(
        *["restore", "--config", str(site.config), "--secrets", str(site.secrets), "--latest", "--yes"],
        *["--token-file", str(token), "--state", str(site.state)],
        environment=plain_environment(),
    )


def waits_for_the_restore(site: Site) -> bool:
    """Whether a backup is requested, and reports what it waits for."""
    waiting = site.status().waiting
    return waiting is not None and waiting.reason == "OperationLocked"


def test_a_backup_waits_for_the_restore_and_not_longer(site: Site) -> None:
    """It is begun within moments of the restore's end, not at the next of its minutes."""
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


def test_a_restore_that_is_killed_holds_nothing_up(site: Site) -> None:
    """The manager releases its lock."""
    with site.start():
        site.until("the cluster to be known", site.row)
        killed = subprocess.run([sys.executable, "-c", KILLED, str(site.state)], check=False, timeout=TIMEOUT)
        assert killed.returncode == -signal.SIGKILL
        site.until("the lock to be given back", lambda: (row := site.row()) and row.lock is None)
        site.trigger_backup()
        site.until("the backup", lambda: site.status().successful_backups == 1)


def test_a_restore_refuses_while_a_backup_is_under_way(site: Site) -> None:
    """Exit 1 and the run's name; after its end the same command restores."""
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


def test_the_warnings_of_a_restore_reach_status_events_and_receivers(site: Site) -> None:
    """The same warning of a second restore is told again."""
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
