"""If it is interrupted at any point, a restore leaves the old or the new data, and is sent at most once."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.executor.restore_process import RestoreProcess
from tests.flows.runs import run_to
from tests.harness.process import wait_until

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import PRE_RESTORE_KIND
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Outcome
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider
from bao_backup.flows.backup.run import BackupFlow
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import connect

pytestmark = pytest.mark.servers  # processes of their own, by the dozen

PREFIX = "default/prod"
KEY = f"{PREFIX}/2026-11-22T02-00-00Z-00000001.snap"

IN_MID_STREAM = "after:restore-chunk:40"
#: Before the last byte is out: the server has what it had.
BEFORE = [
    "before:head:1",
    "before:find_leader:1",
    "after:login:1",
    "after:capabilities:1",
    "after:nodes:1",
    "before:snapshot:1",
    "before:put:1",
    "after:put-chunk:5",
    "after:put:1",
    "after:write_marker:1",
    "before:restore:1",
    "before:restore-chunk:1",
    IN_MID_STREAM,
]
#: The server has all of it.
AFTER = ["after:restore:1", "before:nodes:3", "after:nodes:3"]


class Site:
    """A server with new data, a folder with the backup of its old data."""

    def __init__(self, folder: Path, server: DevelopmentServer) -> None:
        self.folder, self.cluster = folder, server.cluster
        login = folder / "login"
        login.mkdir()
        (login / "username").write_text("restore")
        (login / "password").write_text(self.cluster.logins.users["restore"])
        auth = Auth(method=AuthMethod.USERPASS, file=str(login))
        (folder / "backups").mkdir()
        store = Target(provider=Provider.FILE, path=str(folder / "backups"))
        self.store = open_store(store, {})
        place = BackupLocation(target=store, prefix=PREFIX)
        self.settings = RestoreSettings(
            namespace="default",
            name="prod",
            bao=ServerAccess(connection=ConnectionSpec(addresses=(server.address,)), auth=auth),
            choice=BackupChoice(key=KEY),
            source=place,
            safety=place,
        )
        self.cluster.write("x", {"data": "old"})
        BackupFlow(
            run_to(KEY),
            bao=connect(self.settings.bao),
            store=self.store,
            context=RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter(quiet=True)),
        ).take()
        self.cluster.write("x", {"data": "new"})

    @property
    def data(self) -> object:
        """Which data the server has."""
        return self.cluster.secrets["x"].data["data"]

    def safety_keys(self) -> list[str]:
        """The proven safety backups."""
        backups = build_catalog(self.store.list(PREFIX), PREFIX)
        return [each.key for each in backups if each.kind == PRE_RESTORE_KIND and each.proven]

    def restore(self, where: str, what: str) -> RestoreProcess:
        """An interrupted restore."""
        return RestoreProcess(self.folder, self.settings, where, what)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """The server's snapshots have many chunks."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as server:
        yield Site(tmp_path, server)


@pytest.mark.parametrize("where", [*BEFORE, *AFTER])
def test_killed(site: Site, where: str) -> None:
    """There is no result; the next restore does everything again, whatever was left."""
    with site.restore(where, "KILL") as restore:
        assert restore.wait() == -signal.SIGKILL, restore.stderr
        assert restore.result is None
    assert site.data == ("old" if where in AFTER else "new")
    sent = int(where in AFTER or "restore-chunk" in where)  # begun, at least
    wait_until("the server to see its end", lambda: site.cluster.submissions, equals=sent, seconds=30)
    with site.restore("never", "KILL") as again:
        assert again.wait() == 0, again.stderr
    assert (site.data, site.cluster.submissions) == ("old", sent + 1)


@pytest.mark.parametrize("where", BEFORE)
def test_told_to_end_before_the_server_has_it(site: Site, where: str) -> None:
    """Exit 7, with the safety backup if it exists already; the server's data is unchanged."""
    with site.restore(where, "TERM") as restore:
        assert restore.wait() == 7, restore.stderr
        result = restore.result
    assert result is not None
    assert (result.outcome, result.reason, result.exit_code) == (Outcome.FAILED, "Interrupted", 7)
    assert "ended by SIGTERM" in result.message
    assert site.data == "new"
    assert site.cluster.submissions <= 1
    assert [result.safety_key] == (site.safety_keys() or [""])


@pytest.mark.parametrize("where", AFTER)
def test_told_to_end_when_the_server_has_it(site: Site, where: str) -> None:
    """Exit 9: the run stops watching; the result names the way back and what to do."""
    with site.restore(where, "TERM") as restore:
        assert restore.wait() == 9, restore.stderr
        result = restore.result
    assert result is not None
    assert (result.reason, result.exit_code) == ("RestoreUnknown", 9)
    assert "the server accepted the snapshot" in result.message
    assert "check which data the server has" in result.message
    assert "do not restore again yet" in result.message
    assert (site.data, site.cluster.submissions) == ("old", 1)
    assert [result.safety_key] == site.safety_keys()


def test_a_run_that_is_started_twice_sends_nothing_again(site: Site) -> None:
    """As after a pod's restart: the second run finds the first one's safety backup, and reports unknown."""
    settings = replace(site.settings, restore="monday", accepted=datetime(2026, 11, 22, 3, tzinfo=UTC))
    with RestoreProcess(site.folder, settings, "after:restore:1", "KILL") as first:
        assert first.wait() == -signal.SIGKILL, first.stderr
    with RestoreProcess(site.folder, settings, "never", "KILL") as second:
        assert second.wait() == 9, second.stderr
        result = second.result
    assert result is not None
    assert "another start of this run took the safety backup" in result.message
    assert [result.safety_key] == site.safety_keys()
    assert (site.data, site.cluster.submissions) == ("old", 1)
