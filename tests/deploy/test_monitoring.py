"""The alerts and the dashboard use valid PromQL, and metrics that exist."""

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
RULES = {
    rule.get("alert") or rule["record"]: rule["expr"]
    for rule in yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]
}
QUERIES = [
    pytest.param(target["expr"], id=f"{panel['title']} {target['refId']}")
    for panel in PANELS
    for target in panel["targets"]
]


@pytest.mark.parametrize(
    "query", [*(pytest.param(query, id=name) for name, query in RULES.items()), *QUERIES]
)
def test_each_alert_and_dashboard_query_parses_and_uses_only_existing_metrics(query: str) -> None:
    """An alert on a misspelt metric would never fire."""
    promql_parser.parse(query)
    named = set(re.findall(r"\b(?:openbao_|bao_backup:)[\w:]+", query))
    assert named
    assert named <= {*METRICS, *RULES}


@pytest.mark.parametrize("query", QUERIES)
def test_each_dashboard_query_aggregates_by_cluster_namespace_and_name(query: str) -> None:
    """A cluster must remain one line in a graph when the manager restarts.

    On Kubernetes the new manager is another pod, so its metrics have other labels.
    """
    assert re.search(r"\b(max|min|sum) by \(namespace, name(, code, severity, subject)?\) \(", query)


def test_the_clusters_table_renames_each_query_and_overrides_only_existing_columns() -> None:
    """Grafana silently ignores an override for an unknown column."""
    [table] = [panel for panel in PANELS if panel["title"] == "Clusters"]
    [names] = [
        each["options"]["renameByName"] for each in table["transformations"] if each["id"] == "organize"
    ]
    assert {f"Value #{target['refId']}" for target in table["targets"]} < set(names)
    assert {override["matcher"]["options"] for override in table["fieldConfig"]["overrides"]} < set(
        names.values()
    )
