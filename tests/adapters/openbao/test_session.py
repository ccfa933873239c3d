"""A live server is reached through `LeaderSession`, which knows what its standbys answer."""

from __future__ import annotations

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
    "adapters/openbao/health.py",  # asks each node for its own state
    "adapters/openbao/new_servers.py",  # an uninitialised node has no leader yet
    "adapters/openbao/drill_setup.py",  # the throwaway server has one node
    "adapters/openbao/transit.py",  # the seal's key service is not the cluster
}
HEALTH = {"sealed": False, "standby": False, "version": "2.7.2", "cluster_id": "one"}


def test_no_other_module_connects_to_a_server() -> None:
    """Each caller of `ServerConnection`, in the whole source."""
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
def test_what_standbys_answer(product: str, version: str, reads: StandbyReads) -> None:
    """An unknown server gets the worst case."""
    assert standby_reads(Leader(address="https://bao", product=product, version=version)) is reads


def test_a_server_that_refuses_the_headers_is_asked_without(tmp_path) -> None:
    """A later release may write its index otherwise. Each new connection is then checked instead."""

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
