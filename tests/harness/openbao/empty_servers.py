"""New, uninitialised servers, like those that replace a lost cluster."""

from contextlib import contextmanager

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import NOT_INITIALISED
from tests.harness.openbao.server_program import program
from tests.harness.process import wait_until


@contextmanager
def empty_servers(folder, name, authority, *, count=1, seal="", retry_join=True, api_addr="", **options):
    """Yield running but uninitialised servers with TLS. `api_addr` overrides their advertised address."""
    cluster = RaftCluster(folder, program(name), count=count, authority=authority, seal=seal, **options)
    try:
        for node in cluster.nodes:
            if not retry_join:
                node.configure([], ("127.0.0.1",))
            if api_addr:
                node.process.variables |= cluster.program.variables({"API_ADDR": api_addr})
            node.process.start()
        for node in cluster.nodes:
            wait_until("a new server", node.health, equals=NOT_INITIALISED, seconds=60)
        yield cluster
    finally:
        cluster.stop()
