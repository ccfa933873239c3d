"""A host beside a real server."""

import tempfile
from pathlib import Path

import pytest
from tests.servers.setup.host import Host
from tests.servers.setup.neighbours import Machine


@pytest.fixture
def host(openbao, tmp_path):
    """Nothing is set up yet."""
    return Host(tmp_path, openbao)


@pytest.fixture
def machine():
    """Not below `tmp_path`, which only its owner can enter."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Machine(Path(folder))
