"""Parsing of configured server addresses and auth mounts."""

import msgspec
import pytest

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address


@pytest.mark.parametrize(
    ("address", "host", "port", "tls"),
    [
        ("https://bao-0.example:8200", "bao-0.example", 8200, True),
        ("https://bao.example", "bao.example", 443, True),
        ("http://bao.example/", "bao.example", 80, False),
        ("https://10.0.0.1:8200", "10.0.0.1", 8200, True),
        ("https://[fd00::1]:8200", "fd00::1", 8200, True),
    ],
)
def test_an_address_parses_into_host_port_and_tls_and_keeps_its_spelling(
    address: str, host: str, port: int, tls: bool
) -> None:
    endpoint = parse_address(address)
    assert (endpoint.address, endpoint.host, endpoint.port, endpoint.tls) == (address, host, port, tls)


def test_a_unix_address_parses_to_its_literal_socket_path_without_tls() -> None:
    endpoint = parse_address("unix:///run/open bao?.sock")
    assert (endpoint.socket, endpoint.tls) == ("/run/open bao?.sock", False)
    assert parse_address("http://localhost").canonical != endpoint.canonical


@pytest.mark.parametrize("address", ["unix://", "unix:///", "unix://run/bao", "unix:///a\nb", "unix:///run/"])
def test_a_unix_address_without_an_absolute_file_path_is_refused_with_an_example(address: str) -> None:
    with pytest.raises(ConfigurationError, match=r"unix:///run/openbao\.sock"):
        parse_address(address)


@pytest.mark.parametrize(
    ("method", "mount", "path"),
    [
        (AuthMethod.JWT, "", "jwt-operator"),
        (AuthMethod.KUBERNETES, "", "kubernetes"),
        (AuthMethod.APPROLE, "", "approle"),
        (AuthMethod.USERPASS, "", "userpass"),
        (AuthMethod.TOKEN, "", ""),
        (AuthMethod.JWT, "/k8s/prod/", "k8s/prod"),
    ],
)
def test_the_auth_mount_is_the_configured_path_or_else_the_methods_default(
    method: AuthMethod, mount: str, path: str
) -> None:
    """A token needs no mount. Slashes around a configured path are removed."""
    assert Auth(method=method, mount_path=mount).mount == path


def test_server_access_settings_survive_a_json_round_trip() -> None:
    auth = Auth(method=AuthMethod.APPROLE, file="credentials")
    settings = ServerAccess(
        connection=ConnectionSpec(addresses=("https://bao:8200",)), auth=auth, stall_seconds=1.5
    )
    assert msgspec.json.decode(msgspec.json.encode(settings), type=ServerAccess) == settings


def test_a_remote_plain_http_address_is_refused_unless_allow_insecure_is_set() -> None:
    """Plain HTTP to a server would expose the token. With the option there is a warning.

    Loopback addresses need no option.
    """
    auth = Auth(method=AuthMethod.TOKEN)
    local = ServerAccess(
        connection=ConnectionSpec(addresses=("http://127.0.0.1:8200", "http://localhost:8200")), auth=auth
    )
    assert (len(local.connection.endpoints), local.connection.warnings) == (2, ())
    exposed = ServerAccess(
        connection=ConnectionSpec(addresses=("https://a:8200", "http://b:8200")), auth=auth
    )
    with pytest.raises(
        ConfigurationError, match=r"use the server http://b:8200: .*expose the token"
    ) as caught:
        _ = exposed.connection.endpoints
    assert "--allow-insecure" in caught.value.hint
    allowed = msgspec.structs.replace(exposed.connection, allow_insecure=True)
    assert len(allowed.endpoints) == 2
    assert "plain HTTP" in allowed.warnings[0]
