"""Writes the page of all metrics from the code that serves them.

python -m tools.pages.metrics    rewrite docs/reference/metrics.md (make manifests)
"""

import yaml

from bao_backup.managers.metrics import (
    COUNTERS,
    FINDING_GAUGES,
    GAUGES,
    HEALTH_GAUGES,
    READY_METRIC,
    REASON_METRIC,
    TARGET_GAUGES,
)
from tools import ROOT

PAGE = ROOT / "docs/reference/metrics.md"
ALERTS = ROOT / "deploy" / "chart" / "files" / "alerts.yaml"
HEAD = f"""\
# Metrics

Managers serve these metrics for Prometheus at `/metrics` on port 9180. This page is generated from the code.

[alerts.yaml](../../deploy/chart/files/alerts.yaml) is a rules file for Prometheus, and
[dashboard.json](../../deploy/chart/files/dashboard.json) a dashboard for Grafana. The chart installs them
with `metrics.alerts` and `metrics.dashboard`. [Monitoring](../how-to/monitoring.md#prometheus) sets them up
for `serve`.

![The dashboard: a table of three clusters, one of which was never backed up, and graphs of age, failures, \
size and duration](../images/dashboard.png)

The picture shows the main panels with a real manager's figures. The dashboard also has each cluster's health,
and a table of the findings.

## Series

Each metric has the labels `namespace` and `name`: those of the cluster, also for restores. The metrics about
the manager do not, such as `{READY_METRIC}`, which is 1 while `/readyz` answers 200. The series of a
finding also has `code`, `severity` and `subject`. `{REASON_METRIC}` has the finding's `code` and
`subject`, and one of the [reasons](errors.md).

Counters begin at 0 when a manager on Kubernetes starts. `bao-backup serve` keeps its counters, and counts no
restores.

"""
ABOUT_ALERTS = """
## Alerts

Alerts follow the manager's [findings](findings.md), and have their severity. They hold no limit of
their own: the schedule or `spec.backup.objectives` decides when a backup is overdue. On Kubernetes, add
`--kubernetes` to `status` and `trigger`.

- **An alert's summary names the [reason](errors.md)** of the last failure. The reason is not a label.
- **An alert lasts until the manager reports that its finding is gone.** It outlasts failed scrapes and
  restarts. After two days without data, only `BaoBackupManagerDown` remains.
- **When a warning becomes critical, both alerts fire**, and they end together.
- **Alerts keep the labels of the scrape**, except those that change with a new pod on Kubernetes: `pod`,
  `instance`, `node` and `pod_template_hash`.
"""


def runbooks() -> str:
    """Return a section for each alert, with the alert's description."""
    (group,) = yaml.safe_load(ALERTS.read_text(encoding="utf-8"))["groups"]
    return "".join(
        f"\n### {rule['alert']}\n\n{rule['annotations']['description']}\n"
        for rule in group["rules"]
        if "alert" in rule
    )


def page() -> str:
    """Return the Markdown of the page."""
    rows = [f"| `{name}` | gauge | {words} |" for name, words in FINDING_GAUGES.items()]
    rows += [
        f"| `{name}` | gauge | {words} |"
        for name, (words, _) in (HEALTH_GAUGES | GAUGES | TARGET_GAUGES).items()
    ]
    rows += [f"| `{name}` | counter | {words} |" for name, (words, _) in COUNTERS.items()]
    return (
        HEAD + "\n".join(["| metric | kind | meaning |", "|---|---|---|", *rows, ABOUT_ALERTS]) + runbooks()
    )


def main() -> None:
    """Write the page."""
    PAGE.write_text(page(), encoding="utf-8")


if __name__ == "__main__":
    main()
