"""The fixture for running commands in a clean environment, against a cluster behind a load balancer."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.cli.world import CONFIGURING, NO_METADATA_SERVICES
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.balancers.shell import Shell


@pytest.fixture
def shell_of(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Callable[[RaftCluster], Shell]:
    """Return a function that makes a `Shell` for a cluster, after clearing this machine's settings."""
    for name in list(os.environ):
        if name.startswith(CONFIGURING):
            monkeypatch.delenv(name)
    for name, value in (NO_METADATA_SERVICES | {"XDG_STATE_HOME": str(tmp_path / "state")}).items():
        monkeypatch.setenv(name, value)
    return lambda cluster: Shell(cluster, tmp_path, capsys)
