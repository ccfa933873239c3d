"""Fixtures for the tests of the pages."""

import pytest
from tests.harness.chromium import chromium


@pytest.fixture(scope="module")
def tab():
    """One browser for all tests of a module."""
    with chromium() as browser:
        yield browser
