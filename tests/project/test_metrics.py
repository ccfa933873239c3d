"""The reference page of metrics matches the metrics that the managers serve."""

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


def test_the_metrics_page_equals_the_page_generated_from_the_code() -> None:
    """After changing a metric, run `make manifests` to regenerate the page."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"


def test_the_metrics_page_names_exactly_the_metrics_that_managers_serve() -> None:
    """The page includes the alerts' descriptions. An alert on a metric that does not exist never fires."""
    named = set(re.findall(r"openbao_[a-z_]+", page()))
    assert named == {*GAUGES, *COUNTERS, *HEALTH_GAUGES, *TARGET_GAUGES, *FINDING_GAUGES, READY_METRIC}
