"""Labels what coverage.py measures with the current test, also in the programs that the test starts.

`make coverage` turns it on, and `tools/kept_coverage.py` reads the labels.
"""

from __future__ import annotations

import os
from urllib.parse import quote

import coverage
import pytest
from tests.harness.isolation import COVERAGE_LABEL


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option `--label-coverage`."""
    parser.addoption("--label-coverage", action="store_true", help="label what coverage.py measures by test")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """The quick tests share one label: none is a repeat, and a label for each would cost minutes."""
    if item.config.option.label_coverage and item.config.option.part != "quick":
        # A test's id may hold what a variable or coverage.py's settings cannot.
        os.environ[COVERAGE_LABEL] = label = quote(item.nodeid)
        coverage.Coverage.current().switch_context(label)
