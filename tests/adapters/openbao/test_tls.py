"""Which certificates are trusted, and the errors for all others."""

import ssl
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from msgspec.structs import replace
from tests.adapters.openbao.clients import settings_for
from tests.adapters.scripted import HEALTHY, ScriptedServer, reply
from tests.harness.certificates import Authority, Certificate

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, LoginError, ServerAddressError, ServerUntrustedError
from bao_backup.core.server.auth_methods import AuthMethod

HEALTH = "/v1/sys/health"
ACTIVE = {HEALTH: reply(200, HEALTHY)}


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    """The CA that the client trusts."""
    return Authority(tmp_path_factory.mktemp("ours"))


def self_made(folder: Path, *, days: int) -> tuple[ssl.SSLContext, Path]:
    """Return a server context and its self-signed certificate, valid for ten days until `days` from now."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "localhost")])
    end = datetime.now(UTC) + timedelta(days=days)
    names = x509.SubjectAlternativeName([x509.DNSName("bao.test")])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(end - timedelta(days=10))
        .not_valid_after(end)
        .add_extension(names, critical=False)
        .sign(key, hashes.SHA256())
    )
    file = folder / "self.pem"
    form = serialization.PrivateFormat.PKCS8
    secret = key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
    file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM) + secret)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    return context, file


def leader_ip(folder: Path, context: ssl.SSLContext, ca_file: Path, server_name: str = "") -> str:
    """Serve an active node with `context`, and return the leader's IP. Raises as `find_leader` does."""
    with ScriptedServer(ACTIVE, context) as server:
        settings = settings_for(server.url, folder=folder, ca_file=str(ca_file), server_name=server_name)
        return HttpBao(settings).find_leader().ip


def test_a_server_certificate_from_the_configured_ca_is_trusted(ours: Authority, tmp_path: Path) -> None:
    assert leader_ip(tmp_path, ours.server_context("good"), ours.ca_file) == "127.0.0.1"


def test_a_ca_folder_trusts_the_certificate_in_it_and_an_empty_one_is_refused(
    ours: Authority, tmp_path: Path
) -> None:
    """An empty folder must not fall back to the system's CAs."""
    folder = tmp_path / "authorities"
    folder.mkdir()
    with pytest.raises(ConfigurationError, match="no PEM certificate"):
        leader_ip(tmp_path, ours.server_context("nobody"), folder)
    (folder / "README").write_text("nothing to trust")
    (folder / "ours.pem").write_bytes(ours.ca_file.read_bytes())
    assert leader_ip(tmp_path, ours.server_context("of-a-folder"), folder) == "127.0.0.1"


def test_a_configured_server_name_is_verified_instead_of_the_host(ours: Authority, tmp_path: Path) -> None:
    context = ours.server_context("named", ("bao.test",))
    assert leader_ip(tmp_path, context, ours.ca_file, "bao.test") == "127.0.0.1"
    with pytest.raises(ServerUntrustedError, match="it is valid for bao\\.test, not for 127\\.0\\.0\\.1"):
        leader_ip(tmp_path, context, ours.ca_file)


def test_a_certificate_for_other_names_is_refused_and_the_error_lists_them(
    ours: Authority, tmp_path: Path
) -> None:
    context = ours.server_context("others", ("a.test", "b.test", "10.0.0.1"))
    expected_text = "it is valid for a\\.test, b\\.test, 10\\.0\\.0\\.1, not for bao\\.test"
    with pytest.raises(ServerUntrustedError, match=expected_text):
        leader_ip(tmp_path, context, ours.ca_file, "bao.test")


def test_a_wildcard_before_a_single_label_is_refused_with_an_explanation(
    ours: Authority, tmp_path: Path
) -> None:
    """`*.bao-internal` matches no name here, although the servers' own client accepts it.

    The errors for unrelated names do not mention wildcards.
    """
    context = ours.server_context("of-a-chart", ("*.bao-internal", "*.bao-internal.bao.svc.cluster.local"))
    assert (
        leader_ip(tmp_path, context, ours.ca_file, "bao-0.bao-internal.bao.svc.cluster.local") == "127.0.0.1"
    )
    for name, is_explained in (("bao-0.bao-internal", True), ("bao-0.elsewhere", False), ("bao", False)):
        with pytest.raises(ServerUntrustedError) as refused:
            leader_ip(tmp_path, context, ours.ca_file, name)
        assert ("wildcard" in refused.value.why) == is_explained


def test_a_server_certificate_from_another_ca_is_refused(ours: Authority, tmp_path: Path) -> None:
    theirs = Authority(tmp_path / "theirs", "somebody else")
    with pytest.raises(ServerUntrustedError, match="not issued by the configured CA"):
        leader_ip(tmp_path, theirs.server_context("theirs"), ours.ca_file)


def test_without_a_configured_ca_a_private_certificate_is_refused_with_a_hint(
    ours: Authority, tmp_path: Path
) -> None:
    with ScriptedServer(ACTIVE, ours.server_context("private")) as server:
        bao = HttpBao(settings_for(server.url, folder=tmp_path))
        with pytest.raises(
            ServerUntrustedError, match=r"not issued by a CA that this machine trusts.*private CA"
        ):
            bao.find_leader()


@pytest.fixture
def strict(ours: Authority) -> Iterator[ScriptedServer]:
    """A listener that demands a client certificate of our CA."""
    context = ours.server_context("strict")
    context.load_verify_locations(ours.ca_file)
    context.verify_mode = ssl.CERT_REQUIRED
    with ScriptedServer(ACTIVE, context) as server:
        yield server


def test_a_configured_client_certificate_satisfies_a_server_that_demands_one(
    ours: Authority, strict: ScriptedServer, tmp_path: Path
) -> None:
    shown = ours.issue("client", ())
    settings = settings_for(strict.url, folder=tmp_path, ca_file=str(ours.ca_file), certificate=shown)
    assert HttpBao(settings).find_leader().ip == "127.0.0.1"


def test_cert_auth_presents_the_login_certificate_and_sends_the_role_if_set(
    ours: Authority, strict: ScriptedServer, tmp_path: Path
) -> None:
    """The login's certificate is used although the connection has another client certificate configured."""
    shown, foreign = ours.issue("login", ()), Authority(tmp_path / "theirs").issue("client", ())
    (tmp_path / "tls.crt").write_bytes(shown.certificate.read_bytes())
    (tmp_path / "tls.key").write_bytes(shown.key.read_bytes())
    path = "/v1/auth/cert/login"
    strict.scripts[path] = reply(200, b'{"auth":{"client_token":"s.obtained"}}')
    settings = settings_for(
        strict.url, folder=tmp_path, method=AuthMethod.CERT, ca_file=str(ours.ca_file), certificate=foreign
    )
    for role, sent in (("backup", b'{"name":"backup"}'), ("", b"{}")):
        bao = HttpBao(replace(settings, auth=replace(settings.auth, role=role)))
        bao.login(bao.find_leader())
        assert (strict.seen[-1].path, strict.seen[-1].body) == (path, sent)
    strict.scripts[path] = reply(400, b'{"errors":["no role backup trusts it"]}')
    with pytest.raises(LoginError, match="no role backup trusts it") as caught:
        bao.login(bao.find_leader())
    assert "trusts the certificate" in caught.value.hint


def test_a_missing_and_a_foreign_client_certificate_get_different_errors(
    ours: Authority, strict: ScriptedServer, tmp_path: Path
) -> None:
    foreign = Authority(tmp_path / "theirs").issue("client", ())
    for shown, expected_text in (
        (None, "none is configured"),
        (foreign, "not issued by the server's client CA"),
    ):
        settings = settings_for(strict.url, folder=tmp_path, ca_file=str(ours.ca_file), certificate=shown)
        with pytest.raises(ServerAddressError, match=expected_text):
            HttpBao(settings).find_leader()


def test_an_unusable_client_certificate_is_a_configuration_error_that_names_the_file(
    ours: Authority, strict: ScriptedServer, tmp_path: Path
) -> None:
    one, other = ours.issue("one", ()), ours.issue("other", ())
    text = tmp_path / "text"
    text.write_text("x", encoding="utf-8")
    pairs = {
        "no such file": Certificate(tmp_path / "none", one.key),
        "the key belongs to another": Certificate(one.certificate, other.key),
        "expected a PEM certificate": Certificate(text, text),
    }
    for expected_text, pair in pairs.items():
        bao = HttpBao(settings_for(strict.url, folder=tmp_path, ca_file=str(ours.ca_file), certificate=pair))
        with pytest.raises(ConfigurationError, match=expected_text) as caught:
            bao.find_leader()
        assert str(pair.certificate) in caught.value.message


def test_a_self_signed_certificate_is_trusted_only_if_configured_as_the_ca(
    ours: Authority, tmp_path: Path
) -> None:
    context, file = self_made(tmp_path, days=5)
    with pytest.raises(ServerUntrustedError, match="it is self-signed"):
        leader_ip(tmp_path, context, ours.ca_file, "bao.test")
    assert leader_ip(tmp_path, context, file, "bao.test") == "127.0.0.1"


@pytest.mark.parametrize(("days", "expected_text"), [(-1, "it has expired"), (20, "it is not valid yet")])
def test_an_expired_or_not_yet_valid_certificate_is_a_permanent_error(
    days: int, expected_text: str, tmp_path: Path
) -> None:
    context, file = self_made(tmp_path, days=days)
    with pytest.raises(ServerUntrustedError, match=expected_text) as caught:
        leader_ip(tmp_path, context, file, "bao.test")
    assert not caught.value.transient


def test_an_untrusted_node_raises_server_untrusted_unless_a_standby_responded(
    ours: Authority, tmp_path: Path
) -> None:
    """A standby may become the leader, so the error is then transient."""
    context = Authority(tmp_path / "theirs").server_context("theirs")
    with (
        ScriptedServer(ACTIVE, context) as untrusted,
        ScriptedServer({HEALTH: reply(429)}, ours.server_context("standby")) as standby,
    ):
        ca_file = str(ours.ca_file)
        alone = HttpBao(settings_for(untrusted.url, "https://127.0.0.1:1", folder=tmp_path, ca_file=ca_file))
        both = HttpBao(settings_for(untrusted.url, standby.url, folder=tmp_path, ca_file=ca_file))
        with pytest.raises(ServerUntrustedError, match="connection refused"):
            alone.find_leader()
        with pytest.raises(LeaderError, match="standby") as caught:
            both.find_leader()
    assert caught.value.transient


def test_https_to_a_plain_http_server_is_reported_as_a_failed_handshake(
    ours: Authority, tmp_path: Path
) -> None:
    """The user must be able to tell this from an untrusted certificate."""
    with ScriptedServer(ACTIVE) as server:
        address = server.url.replace("http:", "https:")
        bao = HttpBao(settings_for(address, folder=tmp_path, ca_file=str(ours.ca_file)))
        with pytest.raises(LeaderError, match="the TLS handshake failed"):
            bao.find_leader()


def test_a_server_limited_to_tls_1_1_fails_the_handshake(ours: Authority, tmp_path: Path) -> None:
    """The server must enable TLS 1.1 explicitly, or the handshake would fail with any client."""
    context = ours.server_context("old")
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    with pytest.warns(DeprecationWarning, match="TLSv1_1"):
        context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_1
    with pytest.raises(LeaderError, match="the TLS handshake failed"):
        leader_ip(tmp_path, context, ours.ca_file)


def test_a_missing_or_non_pem_ca_file_is_a_configuration_error_that_names_it(
    ours: Authority, tmp_path: Path
) -> None:
    context = ours.server_context("unused")
    with pytest.raises(ConfigurationError, match=r"missing\.crt: no such file"):
        leader_ip(tmp_path, context, tmp_path / "missing.crt")
    (tmp_path / "text.crt").write_text("no certificate\n", encoding="utf-8")
    with pytest.raises(ConfigurationError, match="text\\.crt: the file contains no PEM certificate"):
        leader_ip(tmp_path, context, tmp_path / "text.crt")


def test_a_replaced_ca_file_takes_effect_at_the_next_call(ours: Authority, tmp_path: Path) -> None:
    ca_file = tmp_path / "ca.crt"
    ca_file.write_bytes(Authority(tmp_path / "old").ca_file.read_bytes())
    with ScriptedServer(ACTIVE, ours.server_context("renewed")) as server:
        bao = HttpBao(settings_for(server.url, folder=tmp_path, ca_file=str(ca_file)))
        with pytest.raises(ServerUntrustedError):
            bao.find_leader()
        ca_file.write_bytes(ours.ca_file.read_bytes())
        assert bao.find_leader().version == "2.4.4"
