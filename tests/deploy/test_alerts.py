"""The alert rules, evaluated by a real Prometheus against the metrics that a manager would serve."""

from __future__ import annotations

import subprocess
from collections import defaultdict
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families
from tests.harness import debian
from tests.project.tree import ROOT

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import CODES, Severity, build_finding
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.managers.metrics import READY_METRIC, ClusterMetrics, render_metrics

pytestmark = pytest.mark.servers

ALERTS = ROOT / "deploy" / "chart" / "files" / "alerts.yaml"
START = datetime(2026, 11, 22, tzinfo=UTC)
#: Prometheus looks back five minutes for a sample.
STEP = timedelta(minutes=5)
HOUR = timedelta(hours=1)
DOWN = 'ALERTS{alertname="BaoBackupManagerDown", alertstate="firing"}'
FIRING = 'ALERTS{alertstate="firing"}'


@pytest.fixture(scope="module")
def promtool():
    """The path of `promtool`."""
    return debian.require("prometheus", "promtool")


@pytest.fixture
def expect(promtool, tmp_path):
    """A function that runs `promtool test rules` on input series and asserts that it passes.

    Each of its `answers` is a time, a query, and the expected series with their values.
    """

    def run(series, *answers, every="5m"):
        queries = [
            {
                "eval_time": at,
                "expr": query,
                "exp_samples": [{"labels": labels, "value": value} for labels, value in samples.items()],
            }
            for at, query, samples in answers
        ]
        given = [{"series": name, "values": values} for name, values in series.items()]
        test = {"interval": "5m", "input_series": given, "promql_expr_test": queries}
        file = tmp_path / "test.yaml"
        file.write_text(
            yaml.safe_dump({"rule_files": [str(ALERTS)], "evaluation_interval": every, "tests": [test]})
        )
        done = subprocess.run([promtool, "test", "rules", file], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    return run


def scrape(status, findings=(), of_manager=()):
    """Return the text of /metrics for one cluster."""
    figures = ClusterMetrics("vault", "prod", status, succeeded=0, failed=0, dropped=0)
    cluster = ClusterHealth("vault", "prod", "uid", status, tuple(findings), None, lambda: None)
    return render_metrics(lambda: [figures], fleet=Fleet(START, (cluster,), tuple(of_manager))).decode()


def series_of(scrapes):
    """Return the values of each series in consecutive scrapes, in promtool's input format."""
    values = defaultdict(lambda: ["stale"] * len(scrapes))
    parsed = {text: list(text_string_to_metric_families(text)) for text in set(scrapes)}
    for number, text in enumerate(scrapes):
        for sample in (sample for family in parsed[text] for sample in family.samples):
            labels = ",".join(f'{name}="{value}"' for name, value in sample.labels.items() if value)
            values[f"{sample.name}{{{labels}}}"][number] = f"{sample.value:.0f}"
    return {name: " ".join(each) for name, each in values.items()}


def history(schedule, length, last_backup, **backup):
    """The series of a cluster whose last backup at each time is `last_backup(now)`."""
    target = {"provider": "file", "path": "/backups"}
    spec = {"backup": {"schedule": schedule, "target": target, "jwtAuthRole": "backup", **backup}}
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster", "metadata": {"name": "prod"}}
    document = parse_cluster({**head, "spec": spec}, strict=True)
    scrapes, known = [], {}
    for now in (START + number * STEP for number in range(length // STEP + 1)):
        status = BackupStatus(last_backup_time=last_backup(now), first_seen=START)
        state = (status, assess(document, status, now).findings)
        scrapes.append(known.get(state) or known.setdefault(state, scrape(*state)))
    return series_of(scrapes)


def test_a_healthy_weekly_cluster_raises_no_alert_in_eight_days(expect):
    """No alert is even pending, although each backup finishes 20 minutes after its slot."""
    week, late = timedelta(weeks=1), timedelta(minutes=20)
    series = history("@weekly", timedelta(days=8), lambda now: now - (now - START - late) % week)
    expect(
        series,
        ("8d", "count_over_time(ALERTS[8d])", {}),
        ("8d", "sum(openbao_backup_health)", {"{}": 0}),
        every="30m",
    )


@pytest.mark.parametrize(
    ("last", "backup", "alerts"),
    [
        (START, {}, {"BaoBackupTooOld": "critical"}),
        (START, {"suspend": True}, {"BaoBackupTooOld": "critical", "BaoBackupNeedsAttention": "warning"}),
        (None, {}, {"BaoBackupMissing": "critical"}),
    ],
    ids=["stopped", "suspended", "never backed up"],
)
def test_an_hourly_cluster_without_new_backups_alerts_within_three_hours(expect, last, backup, alerts):
    """There is no critical alert after 90 minutes, when the next backup may still arrive."""
    expected = {f'{{alertname="{name}", severity="{severity}"}}': 1 for name, severity in alerts.items()}
    expect(
        history("@hourly", 3 * HOUR, lambda _: last, **backup),
        ("90m", 'ALERTS{severity="critical"}', {}),
        ("3h", f"count by (alertname, severity) ({FIRING})", expected),
    )


def test_each_finding_of_a_cluster_or_manager_fires_one_alert_of_its_severity(expect):
    """The exception is a cluster's `InventoryDropped`: lost data always fires a critical alert."""
    findings = [
        build_finding(code, START, "x", critical=severity is Severity.CRITICAL)
        for code, facts in CODES.items()
        for severity in facts.severities
    ]
    severities = [
        (each.code, "critical" if each.code == "InventoryDropped" else each.severity) for each in findings
    ]
    of_cluster = {f'{{code="{code}", severity="{severity}"}}': 1 for code, severity in severities}
    of_manager = {f'{{code="{each.code}", severity="{each.severity}"}}': 1 for each in findings}
    query = 'count by (code, severity) (ALERTS{alertstate="firing", name%s""})'
    expect(
        series_of([scrape(BackupStatus(last_backup_time=START), findings, findings)] * 14),
        ("65m", query % "!=", of_cluster),
        ("65m", query % "=", of_manager),
    )


def pod(name, namespace):
    """Return the readiness series of an operator pod, with the labels that a ServiceMonitor adds."""
    return (
        f'{READY_METRIC}{{job="bao-backup", namespace="{namespace}", pod="{name}", instance="{name}:9180"}}'
    )


@pytest.mark.parametrize(
    ("series", "down"),
    [
        pytest.param(
            {
                f'{READY_METRIC}{{job="bao", instance="a"}}': "1 1 stale",
                'up{job="bao", instance="a"}': "1 1 0x12",
                f'{READY_METRIC}{{job="bao", instance="b"}}': "1x14",
                'up{job="node", instance="c"}': "0x14",
            },
            ['{job="bao", instance="a"}'],
            id="one of two machines",
        ),
        pytest.param(
            {pod("a", "one"): "1 1 stale", pod("b", "two"): "1x14"},
            ['{job="bao-backup", namespace="one"}'],
            id="one of two operators",
        ),
        pytest.param(
            {pod("a", "one"): "1 1 stale", pod("b", "one"): "_ _ _ 1x11"}, [], id="a pod is replaced"
        ),
        pytest.param({"up": "1x14"}, ["{}"], id="there never was one"),
    ],
)
def test_manager_down_alert_fires_for_a_missing_manager_but_not_a_replaced_pod(expect, series, down):
    """The alert fires even while another manager is still scraped, and then identifies the missing one.

    It also fires if no manager was ever scraped.
    """
    expect(series, ("25m", f"count by (job, instance, namespace) ({DOWN})", dict.fromkeys(down, 1)))


def test_cluster_gone_alert_fires_when_a_clusters_metrics_disappear(expect):
    """Without this alert, backups would stop unnoticed when a document is lost."""
    series = {f"{READY_METRIC}": "1x14", 'openbao_backup_state{namespace="vault", name="prod"}': "1 1 stale"}
    expected = {'{alertname="BaoBackupClusterGone", name="prod"}': 1}
    expect(series, ("45m", f"count by (alertname, name) ({FIRING})", expected))


def test_promtool_accepts_metrics_with_a_duplicate_finding_merged_into_one_series(promtool):
    finding = build_finding(next(iter(CODES)), START, "x", subject='a "quoted" \\ name')
    text = scrape(BackupStatus(), [finding, finding])
    done = subprocess.run(
        [promtool, "check", "metrics"], input=text, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert text.count("\nopenbao_backup_finding{") == 1
