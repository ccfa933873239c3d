"""New servers over HTTP: who is asked, and where keys may go."""

from itertools import cycle

import pytest
from tests.harness.http_server import HttpResponse, HttpServer, json_response

from bao_backup.adapters.openbao.new_servers import HttpNewServers
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.server.auth_methods import AuthMethod

NEW = json_response(501, {"initialized": False, "sealed": True, "version": "2.7.2"})
SEAL = json_response(200, {"initialized": False, "type": "shamir", "storage_type": "raft", "progress": 0})
LIVING = json_response(429, {"initialized": True, "sealed": False, "standby": True})
REMOVED = json_response(530, {"initialized": True, "sealed": True, "removed_from_cluster": True})


def servers_at(address, **more):
    """The adapter for one address."""
    connection = ConnectionSpec(addresses=(address,))
    return HttpNewServers(ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN)), **more)


def node_with(*health, unseal=None):
    """A stub that gives these answers to `sys/health` in turn."""
    answers = cycle(health)
    others = {"/v1/sys/seal-status": SEAL, "/v1/sys/unseal": unseal}
    return HttpServer(lambda request: others.get(request.path) or next(answers))


@pytest.mark.parametrize(
    ("health", "initialized"),
    [([NEW], False), ([NEW, NEW, NEW, LIVING], True), ([REMOVED], True), ([HttpResponse(502)], None)],
    ids=["new", "a balancer with a living node", "removed", "a proxy without a server"],
)
def test_one_initialised_answer_counts(health, initialized):
    """A server is new only if it says so every time."""
    with node_with(*health) as stub:
        (status,) = servers_at(stub.url).fetch_statuses()
    assert status.initialized is initialized


@pytest.mark.system  # macOS has only 127.0.0.1
def test_every_ip_address_of_a_name_is_asked():
    """The one at which nothing listens is reported, too."""
    with node_with(LIVING) as stub:
        address = stub.url.replace("127.0.0.1", "localhost")
        found = servers_at(address, resolve=lambda *_: ["127.0.0.2", "127.0.0.1"]).fetch_statuses()
    assert [(node.ip, node.initialized) for node in found] == [("127.0.0.1", True), ("127.0.0.2", None)]


def test_a_key_follows_no_redirect():
    """The other server gets no request at all."""
    with node_with(NEW) as other:
        redirect = HttpResponse(307, headers={"Location": f"{other.url}/v1/sys/unseal"})
        with node_with(NEW, unseal=redirect) as stub:
            servers = servers_at(stub.url)
            with pytest.raises(RestoreRefusedError, match="307"):
                servers.node(servers.fetch_statuses()[0]).unseal([b"key"])
    assert other.requests == []


def test_a_key_that_the_server_repeats_is_in_no_error():
    """The error has only the status."""
    with node_with(NEW, unseal=json_response(400, {"errors": ["bad key a2V5"]})) as stub:
        servers = servers_at(stub.url)
        with pytest.raises(RestoreRefusedError) as refused:
            servers.node(servers.fetch_statuses()[0]).unseal([b"key"])
    assert refused.value.why == "the server returned 400 Bad Request"


def test_plain_http_needs_the_permission():
    """It is refused before any connection."""
    with pytest.raises(ConfigurationError, match="plain HTTP"):
        servers_at("http://bao.invalid:8200")
