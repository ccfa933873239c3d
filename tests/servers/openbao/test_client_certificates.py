"""End-to-end tests with a real server that requires client certificates."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.certificates import Certificate
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def strict(tmp_path_factory: pytest.TempPathFactory, server_binary: Path) -> Iterator[RaftCluster]:
    """One node whose listener has `tls_require_and_verify_client_cert`."""
    folder = tmp_path_factory.mktemp("strict")
    with RaftCluster(folder, server_binary, demands_certificates=True) as cluster:
        yield cluster


@pytest.fixture
def shown(strict: RaftCluster) -> Certificate:
    """A client certificate that the server accepts."""
    assert strict.authority is not None
    return strict.authority.issue("backup", ())


def test_check_and_backup_succeed_with_a_client_certificate_from_secret_or_files(
    strict: RaftCluster, shown: Certificate, site: Site, in_folder: FolderPlace
) -> None:
    keys = {"tls.crt": shown.certificate.read_text("utf-8"), "tls.key": shown.key.read_text("utf-8")}
    by_secret = {"clientCertSecretRef": {"name": site.secret("client-tls", **keys)}}
    by_files = {"clientCertFile": str(shown.certificate), "clientKeyFile": str(shown.key)}
    for name, connection in (("by-secret", by_secret), ("by-files", by_files)):
        site.describe(name, strict, in_folder.target(site), connection=connection)
        checked = site.run("check", name)
        assert checked.code == 0, checked.out
        assert site.backup(name).code == 0


def test_check_without_a_required_client_certificate_exits_3_naming_the_setting(
    strict: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    site.describe("none", strict, in_folder.target(site))
    checked = site.run("check", "none")
    assert checked.code == 3, checked.out
    assert "requires a client certificate, but none is configured: set clientCertSecretRef" in checked.out


def test_backup_uses_bao_client_cert_and_key_and_exits_1_without_the_key(
    strict: RaftCluster, shown: Certificate, site: Site
) -> None:
    """These are the variables of OpenBao's own client.

    Without BAO_CACERT the backup exits 3, unless BAO_SKIP_VERIFY is set, which causes a warning.
    """
    target = site.folder / "backups"
    target.mkdir()
    variables = {
        "BAO_ADDR": strict.addresses[0],
        "BAO_TOKEN": strict.root_token,
        "BAO_CACERT": str(strict.ca_file),
        "BAO_CLIENT_CERT": str(shown.certificate),
        "BAO_CLIENT_KEY": str(shown.key),
    }
    ended = site.begin("backup", "--target", f"file://{target}", variables=variables).wait()
    assert ended.code == 0, ended.err
    half = {name: value for name, value in variables.items() if name != "BAO_CLIENT_KEY"}
    ended = site.begin("backup", "--target", f"file://{target}", variables=half).wait()
    assert ended.code == 1
    assert "BAO_CLIENT_KEY is not set" in ended.err
    # Without the server's CA, a backup succeeds only if the user turns verification off.
    del variables["BAO_CACERT"]
    assert site.begin("backup", "--target", f"file://{target}", variables=variables).wait().code == 3
    unverified = {**variables, "BAO_SKIP_VERIFY": "true"}
    ended = site.begin("backup", "--target", f"file://{target}", variables=unverified).wait()
    assert ended.code == 0, ended.err
    assert "certificate is not verified" in ended.err
