"""The fixtures for tests of the proxy."""

import resource
from collections.abc import Iterator

import pytest
from tests.cluster.api_proxy.stand_in import StandIn
from tests.harness.certificates import Authority

#: A request through the proxy has four sockets in the test's process, so 300 exceed the usual limit of 1,024.
OPEN_FILES = 2048


@pytest.fixture
def stand_in(authority: Authority) -> Iterator[StandIn]:
    """The server behind the proxy."""
    server = StandIn(authority)
    yield server
    server.stop()


@pytest.fixture
def many_open_files() -> Iterator[None]:
    """Raises the soft limit on open files for one test only, so that no program under test inherits it."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < OPEN_FILES:
        pytest.skip(f"needs {OPEN_FILES} open files, but the hard limit is {hard}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, OPEN_FILES), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
