"""Labels coverage.py's data with the current test, including the data of the test's subprocesses.

`make coverage` enables this plugin, and `tools/kept_coverage.py` reads the labels.
"""

import os
from urllib.parse import quote

import coverage
import pytest
from tests.harness.isolation import COVERAGE_LABEL


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option `--label-coverage`."""
    parser.addoption("--label-coverage", action="store_true", help="label what coverage.py measures by test")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Switch to the test's label, except in the quick part.

    The quick tests share one label, because none of them has the mark `repeat`, and a label for each would
    cost minutes.
    """
    if item.config.option.label_coverage and item.config.option.part != "quick":
        # A test id may contain characters that environment variables or coverage.py's settings do not allow.
        os.environ[COVERAGE_LABEL] = label = quote(item.nodeid)
        coverage.Coverage.current().switch_context(label)
