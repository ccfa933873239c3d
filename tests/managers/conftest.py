"""Fixtures that the manager's tests share."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.managers.site import Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer


@pytest.fixture
def server() -> Iterator[DevelopmentServer]:
    """A development server whose snapshots have several chunks, so that a rate can delay them."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as running:
        yield running


@pytest.fixture
def site(tmp_path: Path, server: DevelopmentServer) -> Iterator[Site]:
    """A manager's environment. Runs that the test leaves behind are killed at teardown."""
    site = Site(tmp_path, server)
    yield site
    site.end_runs()
