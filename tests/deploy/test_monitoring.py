"""Alerts and dashboard ask for metrics that exist, in queries that Prometheus reads."""

from __future__ import annotations

import json
import re

import promql_parser
import pytest
import yaml
from tests.project.tree import ROOT

from bao_backup.managers.metrics import (
    COUNTERS,
    FINDING_GAUGES,
    GAUGES,
    HEALTH_GAUGES,
    READY_METRIC,
    TARGET_GAUGES,
)

FILES = ROOT / "deploy" / "chart" / "files"
METRICS = {READY_METRIC, *GAUGES, *COUNTERS, *HEALTH_GAUGES, *TARGET_GAUGES, *FINDING_GAUGES}
PANELS = json.loads((FILES / "dashboard.json").read_text())["panels"]
ALERTS = {
    rule["alert"]: rule["expr"]
    for rule in yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]
}
QUERIES = [
    pytest.param(target["expr"], id=f"{panel['title']} {target['refId']}")
    for panel in PANELS
    for target in panel["targets"]
]


@pytest.mark.parametrize(
    "query", [*(pytest.param(query, id=name) for name, query in ALERTS.items()), *QUERIES]
)
def test_a_query_is_right(query: str) -> None:
    """A metric of another name would never raise an alert."""
    promql_parser.parse(query)
    named = set(re.findall(r"\bopenbao_\w+", query))
    assert named
    assert named <= METRICS


@pytest.mark.parametrize("query", QUERIES)
def test_a_cluster_stays_one_line_when_the_manager_restarts(query: str) -> None:
    """On Kubernetes the new manager is another pod, so its metrics have other labels."""
    assert re.search(r"\b(max|sum) by \(namespace, name(, code, severity, subject)?\) \(", query)


def test_the_table_formats_columns_that_it_has() -> None:
    """Grafana ignores an override for a column of another name."""
    [table] = [panel for panel in PANELS if panel["title"] == "Clusters"]
    [names] = [
        each["options"]["renameByName"] for each in table["transformations"] if each["id"] == "organize"
    ]
    assert {f"Value #{target['refId']}" for target in table["targets"]} < set(names)
    assert {override["matcher"]["options"] for override in table["fieldConfig"]["overrides"]} < set(
        names.values()
    )
