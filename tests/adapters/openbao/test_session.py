"""Requests to a live cluster go through `LeaderSession`, which knows which reads standbys serve."""

import ast
import json

import pytest
from tests.adapters.openbao.clients import settings_for
from tests.harness.http_server import HttpServer, json_response
from tests.project.tree import ROOT

from bao_backup.adapters.openbao.calls import call
from bao_backup.adapters.openbao.session import LeaderSession
from bao_backup.core.server.nodes import Leader
from bao_backup.core.server.routes import StandbyReads, standby_reads

#: The modules that may open a connection themselves.
OWN_CONNECTIONS = {
    "adapters/openbao/session.py",
    "adapters/openbao/health.py",  # probes each node for its own state
    "adapters/openbao/new_servers.py",  # an uninitialised node has no leader yet
    "adapters/openbao/drill_setup.py",  # the throwaway server has one node
    "adapters/openbao/transit.py",  # the seal's key service is not the cluster
}
HEALTH = {"sealed": False, "standby": False, "version": "2.7.2", "cluster_id": "one"}


def test_only_the_listed_modules_create_a_server_connection() -> None:
    """All other modules must go through `LeaderSession`."""
    source = ROOT / "src" / "bao_backup"
    texts = {file.relative_to(source).as_posix(): file.read_text("utf-8") for file in source.rglob("*.py")}
    assert {
        name
        for name, text in texts.items()
        if "ServerConnection" in text
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("ServerConnection")
    } == OWN_CONNECTIONS


@pytest.mark.parametrize(
    ("product", "version", "reads"),
    [
        ("Vault", "1.21.2+ent", StandbyReads.SOME),
        ("OpenBao", "2.4.4", StandbyReads.NEVER),
        ("OpenBao", "2.5.0", StandbyReads.ALWAYS),
        ("OpenBao", "v2.7.0-beta1", StandbyReads.UNLESS_BEHIND),
        ("OpenBao", "2.10.1", StandbyReads.UNLESS_BEHIND),
        ("OpenBao", "nightly", StandbyReads.ALWAYS),
        ("", "", StandbyReads.ALWAYS),
    ],
)
def test_product_and_version_determine_which_reads_a_standby_serves(
    product: str, version: str, reads: StandbyReads
) -> None:
    """An unknown server is assumed to be the worst case, in which standbys always serve reads."""
    assert standby_reads(Leader(address="https://bao", product=product, version=version)) is reads


def test_a_request_whose_index_header_is_rejected_is_retried_without_it(tmp_path) -> None:
    """A later release of the server may encode X-Vault-Index differently.

    Since the header may be dropped, a session that must not read stale data also marks its connections as
    having to reach the leader.
    """

    def answer(request):
        if "x-vault-index" in request.headers:
            return json_response(400, {"errors": ['failed to decode "X-Vault-Index"']})
        return json_response(200, HEALTH)

    with HttpServer(answer) as server:
        certain = LeaderSession.open_consistent(settings_for(server.url, folder=tmp_path))
        plain = LeaderSession(certain.leader, certain.settings, certain.context)
        assert (certain.connect().must_reach_leader, bool(plain.forwarding_headers)) == (True, True)
        for session in (certain, plain):
            assert json.loads(call(session.connect(), "GET", "/v1/secret/db").body) == HEALTH
