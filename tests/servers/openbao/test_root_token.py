"""`root-token` on a real server either generates a token or cancels its own attempt."""

import os
import pty
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from tests.harness.fixtures import every_server
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import SLOWER

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.openbao.root_token import RootTokenGenerator
from bao_backup.core.barrier.key_encoding import decode_key_text
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.auth_methods import AuthMethod

pytestmark = pytest.mark.servers
#: If output still arrives after this many reads, something keeps drawing over the prompt.
LAST_READS = 10


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, server_binary: Path) -> Iterator[RaftCluster]:
    """A single node that generates root tokens without a login."""
    folder = tmp_path_factory.mktemp("root-token")
    with RaftCluster(folder, server_binary, without_token=True) as cluster:
        yield cluster


def make(cluster: RaftCluster, next_share: Callable[[int, int], bytes], *, cancel_open: bool = False) -> str:
    """Generate a root token from the key shares that `next_share` returns."""
    connection = ConnectionSpec(addresses=tuple(cluster.addresses), ca_file=str(cluster.ca_file))
    settings = ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN))
    return RootTokenGenerator(HttpBao(settings).find_leader(), settings, cancel_open=cancel_open).generate(
        next_share
    )


def attempt(cluster: RaftCluster, method: str = "GET") -> dict[str, object]:
    """Send a request to the server's generate-root attempt, and return the response."""
    found: dict[str, object] = cluster.call_api(method, "sys/generate-root/attempt")
    return found


def test_the_unseal_key_generates_a_root_token_and_leaves_no_attempt_open(cluster: RaftCluster) -> None:
    key = decode_key_text(cluster.unseal_key)
    assert key is not None
    token = make(cluster, lambda _number, _required: key)
    assert cluster.call_api("GET", "auth/token/lookup-self", token=token)["data"]["policies"] == ["root"]
    assert attempt(cluster)["started"] is False


@every_server
def test_a_refused_generate_root_says_where_to_allow_it_in_the_servers_configuration(
    openbao: RaftCluster,
) -> None:
    """By default, each tested version requires a token.

    The hint places OpenBao's setting in the listener, and Vault's at the top level of the configuration.
    """
    with pytest.raises(ConfigurationError) as caught:
        make(openbao, lambda _number, _required: bytes(32))
    assert ("in the listener" in caught.value.hint) == openbao.program.is_openbao
    assert ("at the top level" in caught.value.hint) != openbao.program.is_openbao


def test_a_wrong_unseal_key_fails_and_cancels_the_generate_root_attempt(cluster: RaftCluster) -> None:
    with pytest.raises(LoginError):
        make(cluster, lambda _number, _required: bytes(32))
    assert attempt(cluster)["started"] is False


def test_a_failed_generate_root_does_not_cancel_another_users_attempt_that_replaced_ours(
    cluster: RaftCluster,
) -> None:
    others: list[object] = []

    def replace(_number: int, _required: int) -> bytes:
        cluster.leader().request("DELETE", "sys/generate-root/attempt", token=cluster.root_token)
        others.append(attempt(cluster, "PUT")["nonce"])
        return bytes(32)

    with pytest.raises(LoginError):
        make(cluster, replace)
    assert [attempt(cluster)["nonce"]] == others
    attempt(cluster, "DELETE")


def test_another_open_generate_root_attempt_is_cancelled_only_with_cancel_open(cluster: RaftCluster) -> None:
    """Somebody may be collecting keys for that attempt."""
    key = decode_key_text(cluster.unseal_key)
    assert key is not None
    others = attempt(cluster, "PUT")["nonce"]
    with pytest.raises(LoginError, match="another attempt is in progress") as refused:
        make(cluster, lambda _number, _required: key)
    assert "--cancel-open" in (refused.value.hint or "")
    assert attempt(cluster)["nonce"] == others
    assert make(cluster, lambda _number, _required: key, cancel_open=True)
    assert attempt(cluster)["started"] is False


def test_ctrl_c_at_the_key_prompt_cancels_the_attempt_and_says_no_token_was_generated(
    cluster: RaftCluster,
) -> None:
    """While `root-token` waits for the unseal key, no progress line is drawn over the prompt."""
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "bao_backup", "root-token", "--to", cluster.addresses[0]]
    with subprocess.Popen(
        [*command, "--ca-file", str(cluster.ca_file)],
        stdin=theirs,
        stdout=subprocess.DEVNULL,
        stderr=theirs,
        env=os.environ | {"TERM": "xterm", "COLUMNS": "200"},
        start_new_session=True,
    ) as process:
        os.close(theirs)
        shown = ""
        while "Unseal key 1 of 1 (will be hidden):" not in shown:
            shown += os.read(ours, 65536).decode()
        for _ in range(LAST_READS):
            if not select.select([ours], [], [], 0.5)[0]:
                break
            os.read(ours, 65536)
        else:
            process.kill()
            pytest.fail("the progress line is drawn while the command asks")
        assert attempt(cluster)["started"] is True
        process.send_signal(signal.SIGINT)
        shown = ""
        with suppress(OSError):  # the other end is closed
            while data := os.read(ours, 65536):
                shown += data.decode()
        assert process.wait(60 * SLOWER) == InterruptedRunError.exit_code
    os.close(ours)
    assert "no token was generated; run the command again" in shown
    assert attempt(cluster)["started"] is False
