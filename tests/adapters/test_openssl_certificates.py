"""Certificates as openssl makes them: each error names its cause, and its cure works."""

import ssl
import subprocess

import pytest
from tests.adapters.openbao.test_tls import leader_ip, self_made
from tests.adapters.scripted import ScriptedServer, reply
from tests.harness import debian

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.http.request import send_request
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageUntrustedError
from bao_backup.net.client import Client
from bao_backup.net.tls import create_tls_context

pytestmark = pytest.mark.system

NAME = "subjectAltName=IP:127.0.0.1"
NO_CA = "basicConstraints=critical,CA:FALSE"


def self_signed(folder, *extensions, subject="/O=OpenBao/CN=OpenBao"):
    """A server's context and certificate. By default, it has the names and extensions of the packages'."""
    certificate, key = folder / "tls.crt", folder / "tls.key"
    command = [debian.require("openssl", "openssl"), "req", "-x509", "-nodes", "-subj", subject]
    command += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", certificate, "-keyout", key]
    for extension in extensions:
        command += ["-addext", extension]
    subprocess.run(command, capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context, certificate


def head_missing_object(context, ca):
    """Ask a store with this certificate for a missing object."""
    with ScriptedServer({"/bucket/key": reply(404, b"")}, context) as server:
        target = Target(bucket="bucket", endpoint=server.url, max_retries=0)
        return open_store(target, {"accessKeyId": "id", "secretAccessKey": "secret", "caCert": ca}).head(
            "key"
        )


@pytest.mark.parametrize(
    ("subject", "name"), [("/O=OpenBao/CN=OpenBao", "OpenBao"), ("/O=HashiCorp/CN=Vault", "Vault")]
)
def test_the_certificate_of_a_package(tmp_path, subject, name):
    """Both cures work: the common name as the server name, and a subjectAltName."""
    context, file = self_signed(tmp_path, subject=subject)
    with pytest.raises(ServerUntrustedError, match="self-signed"):
        leader_ip(tmp_path, context, "")
    with pytest.raises(ServerUntrustedError, match=f"no subjectAltName.*common name, {name}"):
        leader_ip(tmp_path, context, file)
    assert leader_ip(tmp_path, context, file, name) == "127.0.0.1"
    assert leader_ip(tmp_path, *self_signed(tmp_path, NAME, subject=subject)) == "127.0.0.1"


@pytest.mark.parametrize("subject", ["/CN=127.0.0.1", "/CN=My Vault", "/O=Example"])
def test_a_common_name_that_is_no_host_name(tmp_path, subject):
    """It is not offered as the server name."""
    with pytest.raises(ServerUntrustedError, match="no subjectAltName") as raised:
        leader_ip(tmp_path, *self_signed(tmp_path, subject=subject))
    assert "common name" not in raised.value.message


@pytest.mark.parametrize(
    ("extensions", "cure"),
    [
        ((), NO_CA),
        ((NAME,), NO_CA),
        ((NO_CA,), "subjectAltName"),
        ((NO_CA, NAME, "extendedKeyUsage=clientAuth"), "serverAuth"),
    ],
)
def test_a_trusted_certificate_that_a_store_cannot_use(tmp_path, extensions, cure):
    """Asking for the CA would not help."""
    context, file = self_signed(tmp_path, *extensions)
    with pytest.raises(StorageUntrustedError) as raised:
        head_missing_object(context, file.read_text())
    assert cure in raised.value.hint


def test_a_reissued_certificate_of_a_store(tmp_path):
    """The store answers once the new certificate is the trusted one."""
    former = self_signed(tmp_path, NAME)[1].read_text()
    context, file = self_signed(tmp_path, NO_CA, NAME)
    for ca, cause in (("", "unknown CA"), (former, "outdated")):
        with pytest.raises(StorageUntrustedError, match=cause) as raised:
            head_missing_object(context, ca)
        assert "AWS_CA_BUNDLE" in raised.value.hint
    with pytest.raises(ObjectNotFoundError):
        head_missing_object(context, file.read_text())


def test_an_expired_certificate_of_a_store(tmp_path):
    """Obstore and our own client, which asks token services, name the same cause."""
    context, file = self_made(tmp_path, days=-1)
    with pytest.raises(StorageUntrustedError, match="has expired"):
        head_missing_object(context, file.read_text())
    trusting = create_tls_context(file.read_text())
    trusting.check_hostname = False
    with ScriptedServer({}, context) as server, pytest.raises(StorageUntrustedError, match="has expired"):
        send_request(Client(lambda: trusting), "log in", "GET", server.url, {}, None, 10)
