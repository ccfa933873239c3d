"""A host beside a real server."""

import pytest
from tests.servers.setup.host import Host


@pytest.fixture
def host(openbao, tmp_path):
    """Nothing is set up yet."""
    return Host(tmp_path, openbao)
