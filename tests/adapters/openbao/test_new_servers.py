"""The HTTP adapter for uninitialised servers: which nodes it probes, and where it may send unseal keys."""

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
    """Return the adapter for one address."""
    connection = ConnectionSpec(addresses=(address,))
    return HttpNewServers(ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN)), **more)


def node_with(*health, unseal=None):
    """Return a stub server that cycles through these responses to `sys/health`."""
    answers = cycle(health)
    others = {"/v1/sys/seal-status": SEAL, "/v1/sys/unseal": unseal}
    return HttpServer(lambda request: others.get(request.path) or next(answers))


@pytest.mark.parametrize(
    ("health", "initialized"),
    [([NEW], False), ([NEW, NEW, NEW, LIVING], True), ([REMOVED], True), ([HttpResponse(502)], None)],
    ids=["new", "a balancer with a living node", "removed", "a proxy without a server"],
)
def test_a_server_counts_as_new_only_if_every_probe_says_uninitialised(health, initialized):
    """A load balancer may have an initialised node behind it, beside new ones."""
    with node_with(*health) as stub:
        (status,) = servers_at(stub.url).fetch_statuses()
    assert status.initialized is initialized


@pytest.mark.system  # macOS has only 127.0.0.1
def test_each_ip_of_a_host_name_gets_a_status_even_if_it_is_unreachable():
    with node_with(LIVING) as stub:
        address = stub.url.replace("127.0.0.1", "localhost")
        found = servers_at(address, resolve=lambda *_: ["127.0.0.2", "127.0.0.1"]).fetch_statuses()
    assert [(node.ip, node.initialized) for node in found] == [("127.0.0.1", True), ("127.0.0.2", None)]


def test_a_redirect_of_an_unseal_request_is_refused_and_not_followed():
    with node_with(NEW) as other:
        redirect = HttpResponse(307, headers={"Location": f"{other.url}/v1/sys/unseal"})
        with node_with(NEW, unseal=redirect) as stub:
            servers = servers_at(stub.url)
            with pytest.raises(RestoreRefusedError, match="307"):
                servers.node(servers.fetch_statuses()[0]).unseal([b"key"])
    assert other.requests == []


def test_an_unseal_error_shows_only_the_status_if_the_server_echoes_the_key():
    with node_with(NEW, unseal=json_response(400, {"errors": ["bad key a2V5"]})) as stub:
        servers = servers_at(stub.url)
        with pytest.raises(RestoreRefusedError) as refused:
            servers.node(servers.fetch_statuses()[0]).unseal([b"key"])
    assert refused.value.why == "the server returned 400 Bad Request"


def test_a_plain_http_address_is_refused_without_allow_insecure():
    """The address is that of an uninitialised server, to which a restore would send unseal keys."""
    with pytest.raises(ConfigurationError, match="plain HTTP"):
        servers_at("http://bao.invalid:8200")
