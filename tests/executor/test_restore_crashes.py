"""Wherever it is interrupted, a restore leaves either the old or the new data, and submits at most once."""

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

pytestmark = pytest.mark.servers  # these tests start dozens of processes

PREFIX = "default/prod"
KEY = f"{PREFIX}/2026-11-22T02-00-00Z-00000001.snap"

IN_MID_STREAM = "after:restore-chunk:40"
#: Points before the last byte is sent, at which the server's data is unchanged.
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
#: Points at which the server has received the whole snapshot.
AFTER = ["after:restore:1", "before:nodes:3", "after:nodes:3"]


class Site:
    """A server with new data, and a folder with a backup of its old data."""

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
        """The data on the server: "old" or "new"."""
        return self.cluster.secrets["x"].data["data"]

    def safety_keys(self) -> list[str]:
        """Return the keys of the safety backups that have a receipt."""
        backups = build_catalog(self.store.list(PREFIX), PREFIX)
        return [each.key for each in backups if each.kind == PRE_RESTORE_KIND and each.proven]

    def restore(self, where: str, what: str) -> RestoreProcess:
        """Start a restore that is interrupted by `what` at the point `where`."""
        return RestoreProcess(self.folder, self.settings, where, what)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """Yield a site whose snapshots are large enough to have many chunks."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as server:
        yield Site(tmp_path, server)


@pytest.mark.parametrize("where", [*BEFORE, *AFTER])
def test_a_killed_restore_writes_no_result_and_the_next_restore_succeeds(site: Site, where: str) -> None:
    """The server has the backup's data after the kill only if it had received the whole snapshot."""
    with site.restore(where, "KILL") as restore:
        assert restore.wait() == -signal.SIGKILL, restore.stderr
        assert restore.result is None
    assert site.data == ("old" if where in AFTER else "new")
    sent = int(where in AFTER or "restore-chunk" in where)  # a partial submission counts too
    wait_until("the server to see its end", lambda: site.cluster.submissions, equals=sent, seconds=30)
    with site.restore("never", "KILL") as again:
        assert again.wait() == 0, again.stderr
    assert (site.data, site.cluster.submissions) == ("old", sent + 1)


@pytest.mark.parametrize("where", BEFORE)
def test_sigterm_before_the_server_has_the_snapshot_exits_7_with_data_unchanged(
    site: Site, where: str
) -> None:
    """The result names the safety backup if it has already been taken."""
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
def test_sigterm_after_the_server_has_the_snapshot_exits_9_with_next_steps(site: Site, where: str) -> None:
    """The run stops watching, so the outcome is unknown. The result names the safety backup."""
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


def test_a_restarted_restore_exits_9_without_sending_the_snapshot_again(site: Site) -> None:
    """This happens when a pod restarts. The second run finds the first one's safety backup."""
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
