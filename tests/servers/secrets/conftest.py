"""Fixtures that give each test of `secrets restore` its own engines in a shared server."""

from collections.abc import Iterator

import pytest
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.servers.secrets.accident import SecretsSite

from bao_backup.adapters.openbao import route


@pytest.fixture(autouse=True)
def _one_probe_for_a_balancer(monkeypatch):
    """Probe for a load balancer only once.

    Each address here is a single node, and 20 TLS handshakes would be most of a restore's work.
    `servers/balancers` tests the probes.
    """
    monkeypatch.setattr(route, "ROUTE_SAMPLES", 1)


@pytest.fixture
def secrets_site(openbao, tmp_path, capfd) -> Iterator[SecretsSite]:
    """Provide the empty engines `one/` and `two/`, and then remove them and the test's policies."""
    made = SecretsSite(openbao, tmp_path, capfd)
    before = set(made.call_api("LIST", "sys/policies/acl")["data"]["keys"])
    made.enable("two", 2)
    made.enable("one", 1)
    yield made
    for name in ("one", "two"):
        made.call_api("DELETE", f"sys/mounts/{name}")
    for name in set(made.call_api("LIST", "sys/policies/acl")["data"]["keys"]) - before:
        made.call_api("DELETE", f"sys/policies/acl/{name}")


@pytest.fixture(params=[OPENBAO, VAULT])
def site(request, cluster_of, tmp_path, capfd) -> Iterator[SecretsSite]:
    """Provide a shared server of each product, and then remove the test's engines and auth methods."""
    made = SecretsSite(cluster_of(request.param, 1), tmp_path, capfd)
    before = {table: set(made.read(table)) for table in ("sys/auth", "sys/mounts")}
    yield made
    for table, paths in before.items():
        for path in set(made.read(table)) - paths:
            made.call_api("DELETE", f"{table}/{path}")
