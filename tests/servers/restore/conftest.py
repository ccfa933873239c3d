"""Separate clusters for the tests that check the outcome of a restore."""

from contextlib import ExitStack

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import program
from tests.servers.restore.desk import RestoreSite


@pytest.fixture
def restore_site_of(tmp_path, _restorable):
    """A function that returns a `RestoreSite` for a server program and a number of healthy nodes."""
    return lambda name, count: RestoreSite(tmp_path, _restorable(name, count))


@pytest.fixture(scope="module")
def _restorable(tmp_path_factory, authority):
    running = {}
    with ExitStack() as stack:

        def give(name, count):
            if (name, count) not in running:
                folder = tmp_path_factory.mktemp("truth")
                cluster = RaftCluster(folder, program(name), count=count, authority=authority)
                running[name, count] = stack.enter_context(cluster)
            running[name, count].settle()
            return running[name, count]

        yield give
