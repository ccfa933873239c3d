"""`make test` runs without MinIO only if it cannot reach conda-forge, here through a proxy on loopback."""

import subprocess
import sys
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
from tests.harness import build, conda, environment
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.ports import free_ports
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.project.nested import run_pytest
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers
TESTS = """
import pytest
pytestmark = pytest.mark.smoke
def test_without(): pass
def test_with(minio): pass
"""


def cache(folder, target):
    """Put a server that is installed already into another cache."""
    (folder / build.STAMPS).mkdir(exist_ok=True)
    (folder / target.name).symlink_to(build.binary(target.name))
    (folder / build.STAMPS / target.name).write_text(target.stamp())


@pytest.fixture
def shell(tmp_path):
    """The variables of a machine that has only OpenBao in its cache, and a dead proxy."""
    cache(tmp_path, build.OPENBAO)
    proxy = f"http://127.0.0.1:{free_ports(1)[0]}"
    return {"BAO_BACKUP_SERVERS": str(tmp_path), "HTTPS_PROXY": proxy, "CI": "", "TESTS_DEMAND_MINIO": ""}


@contextmanager
def channel(folder, response):
    """A channel with a private CA behind a proxy, and the variables that lead to it."""
    import rattler  # noqa: PLC0415

    authority = Authority(folder / "ca")
    host = urlsplit(rattler.Channel(conda.CHANNEL).base_url).hostname
    context = authority.server_context("channel", (host,))
    with HttpServer(lambda _request: response, context=context) as server, ForwardProxy(server.url) as proxy:
        yield server, {"HTTPS_PROXY": proxy.url, "SSL_CERT_FILE": str(authority.ca_file)}


def install(variables):
    """The first step of `make test`."""
    command = [sys.executable, "-m", "tests.harness.build", "--quick"]
    shell = environment.for_another_run() | variables
    return subprocess.run(command, cwd=ROOT, env=shell, capture_output=True, text=True, check=False)


def test_the_other_tests_run_until_minio_is_cached(tmp_path, shell):
    """The last line says why. With MinIO in the cache, the network does not matter."""
    assert install(shell).returncode == 0
    done = run_pytest(tmp_path, {"test_a.py": TESTS}, "--part=quick", variables=shell)
    assert "1 passed, 1 deselected" in done.stdout
    assert "conda-forge" in done.stdout.splitlines()[-1]
    cache(tmp_path, build.MINIO)
    assert "conda-forge" not in install(shell).stdout
    done = run_pytest(tmp_path, {"test_a.py": TESTS}, "--part=quick", "--collect-only", variables=shell)
    assert (" 2 tests collected" in done.stdout, "conda-forge" in done.stdout) == (True, False)


@pytest.mark.parametrize(("variables", "code"), [({}, 0), ({"CI": "1"}, 1), ({"TESTS_DEMAND_MINIO": "1"}, 1)])
def test_a_blocked_channel_fails_only_ci_and_the_full_runs(tmp_path, shell, variables, code):
    """A filter that inspects TLS answers with a status."""
    with channel(tmp_path, HttpResponse(403)) as (_, network):
        assert install(shell | network | variables).returncode == code


@pytest.mark.parametrize("response", [HttpResponse(200, "another file"), HttpResponse(404)])
def test_a_failure_of_the_installer_is_fatal(tmp_path, shell, response):
    """The probe and the installer both use the proxy and trust the CA. An earlier probe does not count."""
    assert install(shell).returncode == 0
    with channel(tmp_path, response) as (server, network):
        done = install(shell | network)
    assert (done.returncode, len(server.requests) > 1) == (1, True), done.stdout + done.stderr
    assert not (tmp_path / build.UNREACHABLE).exists()
