"""`make test` runs without MinIO only if conda-forge is unreachable, simulated by a proxy on loopback."""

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
    """Link an already installed server into another cache folder."""
    (folder / build.STAMPS).mkdir(exist_ok=True)
    (folder / target.name).symlink_to(build.binary(target.name))
    (folder / build.STAMPS / target.name).write_text(target.stamp())


@pytest.fixture
def shell(tmp_path):
    """The environment of a machine that has only OpenBao in its cache, and a proxy that is down."""
    cache(tmp_path, build.OPENBAO)
    proxy = f"http://127.0.0.1:{free_ports(1)[0]}"
    return {"BAO_BACKUP_SERVERS": str(tmp_path), "HTTPS_PROXY": proxy, "CI": "", "TESTS_DEMAND_MINIO": ""}


@contextmanager
def channel(folder, response):
    """Yield a fake channel with a private CA behind a proxy, and the variables that route to it."""
    import rattler  # noqa: PLC0415

    authority = Authority(folder / "ca")
    host = urlsplit(rattler.Channel(conda.CHANNEL).base_url).hostname
    context = authority.server_context("channel", (host,))
    with HttpServer(lambda _request: response, context=context) as server, ForwardProxy(server.url) as proxy:
        yield server, {"HTTPS_PROXY": proxy.url, "SSL_CERT_FILE": str(authority.ca_file)}


def install(variables):
    """Run the first step of `make test`, which installs the servers."""
    command = [sys.executable, "-m", "tests.harness.build", "--quick"]
    shell = environment.for_another_run() | variables
    return subprocess.run(command, cwd=ROOT, env=shell, capture_output=True, text=True, check=False)


def test_offline_make_test_deselects_minio_tests_until_minio_is_cached(tmp_path, shell):
    """The last line of the output gives the reason. With MinIO in the cache, the network does not matter."""
    assert install(shell).returncode == 0
    done = run_pytest(tmp_path, {"test_a.py": TESTS}, "--part=quick", variables=shell)
    assert "1 passed, 1 deselected" in done.stdout
    assert "conda-forge" in done.stdout.splitlines()[-1]
    cache(tmp_path, build.MINIO)
    assert "conda-forge" not in install(shell).stdout
    done = run_pytest(tmp_path, {"test_a.py": TESTS}, "--part=quick", "--collect-only", variables=shell)
    assert (" 2 tests collected" in done.stdout, "conda-forge" in done.stdout) == (True, False)


@pytest.mark.parametrize(("variables", "code"), [({}, 0), ({"CI": "1"}, 1), ({"TESTS_DEMAND_MINIO": "1"}, 1)])
def test_a_channel_that_answers_403_fails_the_install_only_in_ci_and_full_runs(
    tmp_path, shell, variables, code
):
    """The first step of `make test` installs MinIO from conda-forge, here a fake channel.

    A full run sets `TESTS_DEMAND_MINIO`. Other runs tolerate the 403, since that is how a network filter that
    inspects TLS blocks a site.
    """
    with channel(tmp_path, HttpResponse(403)) as (_, network):
        assert install(shell | network | variables).returncode == code


@pytest.mark.parametrize("response", [HttpResponse(200, "another file"), HttpResponse(404)])
def test_a_reachable_channel_with_a_wrong_or_missing_package_fails_the_install(tmp_path, shell, response):
    """The first step of `make test` installs MinIO from conda-forge, here a fake channel behind a proxy.

    The probe for reachability and the installer both use the proxy and trust the CA. The file in which an
    earlier probe recorded that the channel was unreachable is removed.
    """
    assert install(shell).returncode == 0
    with channel(tmp_path, response) as (server, network):
        done = install(shell | network)
    assert (done.returncode, len(server.requests) > 1) == (1, True), done.stdout + done.stderr
    assert not (tmp_path / build.UNREACHABLE).exists()
