"""Replays what a manager serves at /metrics through the shipped rules, with `promtool test rules`."""

import subprocess
import tempfile
from collections import defaultdict
from datetime import UTC, datetime

import yaml
from prometheus_client.parser import text_string_to_metric_families
from tests.harness import debian
from tests.project.tree import ROOT

from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.managers.metrics import ClusterMetrics, render_metrics

ALERTS = ROOT / "deploy" / "chart" / "files" / "alerts.yaml"
START = datetime(2026, 11, 22, tzinfo=UTC)


def expect(series, *answers, alerts=(), step="5m", every=None):
    """Assert that the series, with one value each `step`, give these answers and alerts.

    Each answer is a time, a query, and the expected series with their values. `alerts` are in promtool's
    format. The rules are evaluated at each step, or at the interval `every`.
    """
    queries = [
        {
            "eval_time": at,
            "expr": query,
            "exp_samples": [{"labels": labels, "value": value} for labels, value in samples.items()],
        }
        for at, query, samples in answers
    ]
    given = [{"series": name, "values": values} for name, values in series.items()]
    test = {
        "interval": step,
        "input_series": given,
        "promql_expr_test": queries,
        "alert_rule_test": [*alerts],
    }
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump(
            {"rule_files": [str(ALERTS)], "evaluation_interval": every or step, "tests": [test]}, file
        )
        file.flush()
        command = [debian.require("prometheus", "promtool"), "test", "rules", file.name]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def scrape(status, findings=(), of_manager=(), *, restores=None, ready=True, leading=True):
    """Return the text of /metrics for one cluster, or for none if `status` is None."""
    statuses = [] if status is None else [status]
    figures = [ClusterMetrics("vault", "prod", each, 0, 0, 0, restores) for each in statuses]
    clusters = [
        ClusterHealth("vault", "prod", "uid", each, tuple(findings), None, lambda: None) for each in statuses
    ]
    fleet = Fleet(START, tuple(clusters), tuple(of_manager), is_leader=leading)
    return render_metrics(lambda: figures, ready=ready, fleet=fleet).decode()


def series_of(scrapes, target=""):
    """Return the values of each series in consecutive scrapes, in promtool's input format.

    A scrape that is None has failed. `target` has the target's labels, which yield to those of a series.
    """
    (up,) = next(text_string_to_metric_families(f"up{{{target}}} 1\n")).samples

    def parse(text):
        families = text_string_to_metric_families("up 0\n" if text is None else f"up 1\n{text}")
        found = {}
        for sample in (sample for family in families for sample in family.samples):
            labels = ",".join(
                f'{name}="{value}"' for name, value in (up.labels | sample.labels).items() if value
            )
            found[f"{sample.name}{{{labels}}}"] = f"{sample.value:.0f}"
        return found

    values = defaultdict(lambda: ["stale"] * len(scrapes))
    parsed = {text: parse(text) for text in set(scrapes)}
    for number, text in enumerate(scrapes):
        for name, value in parsed[text].items():
            values[name][number] = value
    return {name: " ".join(each) for name, each in values.items()}
