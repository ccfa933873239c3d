"""Fixtures for a host that is set up against a real server."""

import tempfile
from pathlib import Path

import pytest
from tests.servers.setup.host import Host
from tests.servers.setup.neighbours import Machine


@pytest.fixture
def host(openbao, tmp_path):
    """Return a host on which nothing is set up yet."""
    return Host(tmp_path, openbao)


@pytest.fixture
def machine():
    """Provide a `Machine` in /tmp, because only its owner can enter `tmp_path`."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Machine(Path(folder))
