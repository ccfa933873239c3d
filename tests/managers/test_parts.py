"""Smaller promises of the manager's parts: probes, log, processes that do not end."""

from __future__ import annotations

import asyncio
import io
import json
from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.contracts.runtime.runtimes import a_run
from tests.harness import client
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.database import DATABASE_FILE, SCHEMA_VERSION, Database
from bao_backup.adapters.local.executors import KILL_GRACE_SECONDS
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus, Condition, StartRun
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.observed import DeleteRun, RunState
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import to_environment
from bao_backup.managers.embedded import read_cluster_metrics
from bao_backup.managers.http import serve_http
from bao_backup.managers.logs import LineLog
from bao_backup.managers.metrics import ClusterMetrics, RestoreMetrics, render_metrics


class SetClock:
    """Both its times are set by hand."""

    def __init__(self) -> None:
        self.time = datetime.now(UTC)
        self.seconds = 0.0

    def now(self) -> datetime:
        return self.time

    def monotonic(self) -> float:
        return self.seconds


def get(url: str) -> tuple[int, str]:
    """Status and body of a page."""
    answer = client.request("GET", url)
    return answer.status, answer.body.decode()


# --- probes ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("alive", "ready", "answers"),
    [(True, True, (200, 200)), (True, False, (200, 503)), (False, False, (503, 503))],
)
def test_probes(tmp_path: Path, alive: bool, ready: bool, answers: tuple[int, int]) -> None:
    """Each probe answers only its own question."""
    with serve_http(
        "127.0.0.1:0",
        alive=lambda: alive,
        ready=lambda: ready,
        read_metrics=lambda: read_cluster_metrics(tmp_path / DATABASE_FILE),
    ) as address:
        assert (get(f"http://{address}/healthz")[0], get(f"http://{address}/readyz?verbose")[0]) == answers


def test_metrics_of_a_newer_version(tmp_path: Path) -> None:
    """Unreadable metrics are an error of the scrape with a message, not a page without figures."""
    file = tmp_path / DATABASE_FILE
    with closing(Database(file)) as database:
        database.execute(f"PRAGMA user_version = {SCHEMA_VERSION + 1}")
    with serve_http(
        "127.0.0.1:0", alive=lambda: True, ready=lambda: True, read_metrics=lambda: read_cluster_metrics(file)
    ) as address:
        status, body = get(f"http://{address}/metrics")
    assert status == 500
    assert "newer" in body


def test_metrics_of_an_odd_status() -> None:
    """A duration that another program wrote is omitted; everything else is reported."""
    odd = ClusterMetrics(
        namespace="a",
        name="odd",
        status=BackupStatus(last_backup_duration="2 minutes", successful_backups=1),
        succeeded=1,
        failed=0,
        dropped=0,
    )
    rendered = render_metrics(
        lambda: [odd, odd._replace(name="other", status=BackupStatus(last_backup_duration="5s"))]
    )
    assert b'openbao_backup_last_duration_seconds{name="other",namespace="a"} 5.0' in rendered
    assert b'openbao_backup_last_duration_seconds{name="odd"' not in rendered
    assert b'openbao_backup_success_total{name="odd",namespace="a"} 1.0' in rendered


def test_a_figure_out_of_all_bounds_costs_no_other_cluster_its_metrics() -> None:
    """A size of 400 digits has no form as a metric."""
    good = ClusterMetrics(
        namespace="a",
        name="good",
        status=BackupStatus(last_backup_time=datetime.now(UTC), last_backup_size=7),
        succeeded=1,
        failed=0,
        dropped=0,
    )
    bad = replace(good.status, last_backup_size=10**400)
    rendered = render_metrics(lambda: [good._replace(name="bad", status=bad), good])
    assert b'openbao_backup_last_size_bytes{name="good",namespace="a"} 7.0' in rendered
    assert b'openbao_backup_last_size_bytes{name="bad"' not in rendered


def test_metrics_of_restores() -> None:
    """Unknown and sealed are separate failures; without restores there is no metric."""
    without = ClusterMetrics(
        namespace="a", name="without", status=BackupStatus(), succeeded=0, failed=0, dropped=0
    )
    figures = RestoreMetrics(succeeded=3, failed=4, unknown=2, sealed=1, last_duration=timedelta(seconds=90))
    rendered = render_metrics(
        lambda: [
            without,
            without._replace(name="some", restores=figures),
            without._replace(name="none", restores=RestoreMetrics(0, 0, 0, 0)),
        ]
    ).decode()
    values = dict(
        line.rsplit(" ", 1) for line in rendered.splitlines() if line.startswith("openbao_restore_")
    )
    assert values == {
        'openbao_restore_duration_seconds{name="some",namespace="a"}': "90.0",
        'openbao_restore_total{name="some",namespace="a"}': "7.0",
        'openbao_restore_success_total{name="some",namespace="a"}': "3.0",
        'openbao_restore_failure_total{name="some",namespace="a"}': "4.0",
        'openbao_restore_unknown_total{name="some",namespace="a"}': "2.0",
        'openbao_restore_sealed_total{name="some",namespace="a"}': "1.0",
    } | {
        f'openbao_restore_{what}total{{name="none",namespace="a"}}': "0.0"
        for what in ("", "success_", "failure_", "unknown_", "sealed_")
    }


@pytest.mark.parametrize(("verdict", "value"), [("True", "1.0"), ("False", "0.0"), ("Unknown", None)])
def test_metric_of_a_check(verdict: str, value: str | None) -> None:
    """1 or 0, and no value during a check, or if it says nothing about the configuration."""
    condition = Condition(
        type="ConfigurationProven",
        status=verdict,
        reason="x",
        message="x",
        last_transition_time=datetime(2026, 11, 22, tzinfo=UTC),
    )
    cluster = ClusterMetrics(
        namespace="a",
        name="b",
        status=BackupStatus(conditions=(condition,)),
        succeeded=0,
        failed=0,
        dropped=0,
    )
    lines = render_metrics(lambda: [cluster, cluster._replace(name="unchecked", status=BackupStatus())])
    samples = [
        each for each in lines.decode().splitlines() if each.startswith("openbao_backup_configuration")
    ]
    name = 'openbao_backup_configuration_proven{name="b",namespace="a"}'
    assert samples == ([f"{name} {value}"] if value else [])


def test_port_in_use(tmp_path: Path) -> None:
    """A port that is in use causes an error that says so."""
    file = tmp_path / DATABASE_FILE
    with (
        serve_http(
            "127.0.0.1:0",
            alive=lambda: True,
            ready=lambda: True,
            read_metrics=lambda: read_cluster_metrics(file),
        ) as address,
        pytest.raises(ConfigurationError) as caught,
        serve_http(
            address, alive=lambda: True, ready=lambda: True, read_metrics=lambda: read_cluster_metrics(file)
        ),
    ):
        pass
    assert address in caught.value.doing
    assert "in use" in caught.value.why


# --- log ---------------------------------------------------------------------------------------


class FullDisk(io.StringIO):
    """A stream that accepts no data."""

    def write(self, _text: str) -> int:
        raise OSError(28, "No space left on device")


def test_log_lines() -> None:
    """Every message is one line: as text, or as JSON with separate fields."""
    text, lines = io.StringIO(), io.StringIO()
    for form, stream in (("text", text), ("json", lines)):
        LineLog(form, stream=stream).write(
            "two\nlines \x1b[31m", cluster="default/bao", reason="Why", warning=True
        )
    assert len(text.getvalue().splitlines()) == 1
    assert text.getvalue().split(" ", 1)[1] == "WARNING default/bao Why: two lines [31m\n"
    record = json.loads(lines.getvalue())
    assert record.pop("time").endswith("Z")
    assert record == {
        "level": "warning",
        "cluster": "default/bao",
        "reason": "Why",
        "message": "two lines [31m",
    }


def test_log_on_a_full_disk() -> None:
    """A log that cannot be written stops nothing."""
    LineLog("text", stream=FullDisk()).write("it began")


def test_details() -> None:
    """With --verbose an error's cause is also logged."""
    error = InternalError("manage default/bao", "KeyError")
    error.__cause__ = KeyError("behind")
    quiet, verbose = io.StringIO(), io.StringIO()
    LineLog("text", stream=quiet).write(error.message, error=error)
    LineLog("text", stream=verbose, verbose=True).write(error.message, error=error)
    assert "behind" not in quiet.getvalue()
    assert "KeyError: 'behind'" in verbose.getvalue()


# --- a run that does not end -------------------------------------------------------------------


def test_late_run(site: Site, server: DevelopmentServer) -> None:
    """A run is killed one minute after its deadline, by the monotonic clock."""
    server.rate = 1
    clock = SetClock()

    def environment(document: OpenBaoCluster, run: StartRun) -> Mapping[str, str]:
        settings = settings_from_document(document, str(site.secrets))
        return to_environment(replace(settings, key=run.key, slot=run.slot))

    runtime = site.runtime(clock, environment)
    with closing(runtime):
        runtime.apply_documents([site.document(activeDeadlineSeconds=3600)], [])
        asyncio.run(runtime.start(UID, a_run()))
        site.until("the stream", site.streams)
        assert runtime.poll() == set()
        clock.time += timedelta(days=400)
        clock.seconds += 3600 + KILL_GRACE_SECONDS - 1
        assert runtime.poll() == set()
        assert runtime.executors.run_folder(UID, a_run().name).is_claimed()
        clock.seconds += 2
        site.until("its end", runtime.poll)
        (run,) = asyncio.run(runtime.observe(UID))[0].runs
        assert run.state is RunState.FINISHED
        assert run.result is not None
        assert run.result.reason == "NoResult"
        assert "SIGKILL" in run.result.message
        asyncio.run(runtime.delete_run(UID, DeleteRun(name=a_run().name)))
    assert site.state.stat().st_mode & 0o077 == 0
    assert site.backups() == []


def test_pid_of_another(site: Site, server: DevelopmentServer) -> None:
    """A reused pid of a dead run is never treated as the run's process."""
    assert server.address
    runtime = site.runtime(SetClock())
    with closing(runtime):
        folder = runtime.executors.run_folder(UID, a_run().name)
        folder.path.mkdir(parents=True)
        (folder.path / "claim").write_text("1")
        assert not folder.is_claimed()
        assert folder.holder_pid() is None
        claim = folder.claim()
        assert claim is not None
        assert folder.is_claimed()
        assert folder.holder_pid() is None
        assert folder.claim() is None
        io.FileIO(claim).close()
        assert not folder.is_claimed()
