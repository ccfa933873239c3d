"""The page of all metrics matches the managers' metrics."""

from __future__ import annotations

import re

from tools.pages.metrics import PAGE, page

from bao_backup.managers.metrics import (
    COUNTERS,
    FINDING_GAUGES,
    GAUGES,
    HEALTH_GAUGES,
    READY_METRIC,
    TARGET_GAUGES,
)


def test_the_page_is_up_to_date() -> None:
    """`make manifests` writes it after a change of a metric."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"


def test_its_alerts_name_metrics_that_exist() -> None:
    """An alert on any other name never fires."""
    named = set(re.findall(r"openbao_[a-z_]+", page()))
    assert named == {*GAUGES, *COUNTERS, *HEALTH_GAUGES, *TARGET_GAUGES, *FINDING_GAUGES, READY_METRIC}
