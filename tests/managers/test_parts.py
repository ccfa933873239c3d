"""Small parts of the manager: probes, metrics, the log, and the handling of run processes."""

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
    """A clock whose wall time and monotonic time the test sets."""

    def __init__(self) -> None:
        self.time = datetime.now(UTC)
        self.seconds = 0.0

    def now(self) -> datetime:
        return self.time

    def monotonic(self) -> float:
        return self.seconds


def get(url: str) -> tuple[int, str]:
    """Return the HTTP status and body of a page."""
    answer = client.request("GET", url)
    return answer.status, answer.body.decode()


# --- probes ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("alive", "ready", "answers"),
    [(True, True, (200, 200)), (True, False, (200, 503)), (False, False, (503, 503))],
)
def test_healthz_reports_liveness_and_readyz_readiness_as_200_or_503(
    tmp_path: Path, alive: bool, ready: bool, answers: tuple[int, int]
) -> None:
    with serve_http(
        "127.0.0.1:0",
        alive=lambda: alive,
        ready=lambda: ready,
        read_metrics=lambda: read_cluster_metrics(tmp_path / DATABASE_FILE),
    ) as address:
        assert (get(f"http://{address}/healthz")[0], get(f"http://{address}/readyz?verbose")[0]) == answers


def test_metrics_returns_500_if_the_state_database_has_a_newer_schema(tmp_path: Path) -> None:
    """The scrape should fail with a message, rather than succeed with an empty page."""
    file = tmp_path / DATABASE_FILE
    with closing(Database(file)) as database:
        database.execute(f"PRAGMA user_version = {SCHEMA_VERSION + 1}")
    with serve_http(
        "127.0.0.1:0", alive=lambda: True, ready=lambda: True, read_metrics=lambda: read_cluster_metrics(file)
    ) as address:
        status, body = get(f"http://{address}/metrics")
    assert status == 500
    assert "newer" in body


def test_an_unparsable_backup_duration_is_omitted_and_other_metrics_remain() -> None:
    """Another program may have written the status."""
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


def test_a_size_too_large_for_a_float_is_omitted_and_spares_other_clusters_metrics() -> None:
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


def test_restore_metrics_count_each_outcome_and_are_absent_without_restore_data() -> None:
    """Unknown and sealed outcomes have counters of their own. The total is successes plus failures."""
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
def test_configuration_proven_metric_is_1_for_true_0_for_false_and_else_absent(
    verdict: str, value: str | None
) -> None:
    """The metric follows the ConfigurationProven condition, and is absent if that is Unknown or missing.

    Unknown is no failure, since it means that a check is running, or says nothing about the configuration.
    """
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


def test_listening_on_a_port_in_use_raises_an_error_that_names_the_address(tmp_path: Path) -> None:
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
    """A stream whose writes fail with ENOSPC."""

    def write(self, _text: str) -> int:
        raise OSError(28, "No space left on device")


def test_a_message_with_control_characters_is_logged_as_one_text_or_json_line() -> None:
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


def test_writing_the_log_on_a_full_disk_does_not_raise() -> None:
    LineLog("text", stream=FullDisk()).write("it began")


def test_an_errors_cause_is_logged_only_in_verbose_mode() -> None:
    error = InternalError("manage default/bao", "KeyError")
    error.__cause__ = KeyError("behind")
    quiet, verbose = io.StringIO(), io.StringIO()
    LineLog("text", stream=quiet).write(error.message, error=error)
    LineLog("text", stream=verbose, verbose=True).write(error.message, error=error)
    assert "behind" not in quiet.getvalue()
    assert "KeyError: 'behind'" in verbose.getvalue()


# --- run processes -------------------------------------------------------------------------


def test_an_overdue_run_is_killed_after_its_deadline_and_grace_by_monotonic_time(
    site: Site, server: DevelopmentServer
) -> None:
    """A jump of the wall clock by 400 days does not get the run killed."""
    server.rate = 1
    clock = SetClock()

    def environment(document: OpenBaoCluster, run: StartRun, _cluster_id: str) -> Mapping[str, str]:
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


def test_a_stale_pid_in_a_claim_file_is_not_taken_for_the_runs_process(site: Site) -> None:
    """A dead run has left its PID in the file that marks its folder as in use.

    The PID must be ignored, since another process may have reused it.
    """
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
