"""Drills of real backups on real servers, which have no network access and leave nothing behind."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT, program
from tests.harness.process import wait_until
from tests.servers.barrier.filled import Filled

from bao_backup.adapters.drill import supervisor
from bao_backup.adapters.drill.isolated_server import NamespacedServer
from bao_backup.cli.main import main
from bao_backup.core.drill.canary import secret_digest
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.server.nodes import NodeState
from bao_backup.wiring import open_drill_server

pytestmark = pytest.mark.servers

CASES = [
    (OPENBAO, "static"),
    (OPENBAO, "transit"),
    (OPENBAO_BEFORE, "1 of 1"),
]

#: Runs the program, and suspends it when it announces the given step. A signal sent from outside might arrive
#: after the program has exited.
STOPS_AT = """
import os, runpy, signal, sys
step, write = sys.argv.pop(1), sys.stderr.write
def stop_at_step(text):
    if isinstance(text, str) and text.startswith(step):
        os.kill(os.getpid(), signal.SIGSTOP)
    return write(text)
sys.stderr.write = stop_at_step
runpy.run_module("bao_backup", run_name="__main__")
"""


@pytest.mark.parametrize("filled", CASES, indirect=True, ids=[", ".join(case) for case in CASES])
def test_a_drill_reads_the_canaries_with_each_seal_and_prints_no_key(
    filled: Filled, capfd: pytest.CaptureFixture[str]
) -> None:
    """One case restores the backup of an older OpenBao release into a newer server."""
    expected = filled.secrets["", "secret/app/db", 0]
    canaries = ["kv/app/db", f"secret/app/db={secret_digest(expected)}", "team/sub/secret/app"]
    words = ["drill", str(filled.snapshot), *filled.options, "--server-binary", str(program(OPENBAO).binary)]
    assert (
        main([*words, "--output", "json", *(word for path in canaries for word in ("--canary", path))]) == 0
    )
    shown = capfd.readouterr()
    result = json.loads(shown.out)
    assert result["level"] == "Answered"
    assert result["canaries"] == [canary.partition("=")[0] for canary in canaries]
    assert result["recordsHeld"] >= result["records"] - 5
    assert result["notChecked"] == ["the sealed namespace tenant/: pass its keys with --namespace-keys"]
    assert not [key for key in (*filled.keys, filled.root_token) if key in shown.out + shown.err]


def test_the_vault_server_of_a_drill_runs_with_autopilot_disabled() -> None:
    """Autopilot can deadlock Vault during a restore, which would fail the drill of a good backup."""
    vault = program(VAULT)
    server, setup = open_drill_server(vault.binary, Release(product="Vault", version=vault.version))
    assert isinstance(server, NamespacedServer)
    with closing(server):
        server.start()
        setup.initialise()
        wait_until("a leader", lambda: setup.state() is NodeState.ACTIVE, seconds=60)
        assert "disabling autopilot" in (server.folder / supervisor.LOG).read_text(encoding="utf-8")


@pytest.mark.parametrize("filled", CASES[:1], indirect=True, ids=["killed"])
def test_a_drill_killed_at_each_of_four_steps_leaves_no_process_or_file(
    filled: Filled, tmp_path: Path
) -> None:
    steps = ("start an empty", "load the backup", "restart, unseal", "compare the server's")
    binary = str(program(OPENBAO).binary)
    words = ["drill", str(filled.snapshot), *filled.options, "--server-binary", binary]
    folders = [tmp_path / str(number) for number in range(len(steps))]
    with ThreadPoolExecutor() as drills:
        killed = [
            drills.submit(kill_at, step, words, folder) for step, folder in zip(steps, folders, strict=True)
        ]
    for end in killed:
        end.result()
    for step, folder in zip(steps, folders, strict=True):
        wait_until(f"the end of all, killed at: {step}", partial(is_over, folder), seconds=30)


def kill_at(step: str, words: list[str], folder: Path) -> None:
    """Run a drill with its files in this folder, and kill it as soon as it begins the step."""
    folder.mkdir()
    command = [sys.executable, "-c", STOPS_AT, step, *words]
    variables = os.environ | {"TMPDIR": str(folder)}
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=variables) as process:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        files = list(folder.iterdir())
        process.kill()
        assert process.wait() == -signal.SIGKILL, process.stderr.read()
    assert files


def is_over(folder: Path) -> bool:
    """Return whether a drill's folder is empty, and no process has it in its command line."""
    return not list(folder.iterdir()) and not [each for each in running() if str(folder) in each]


def running() -> list[str]:
    """Return the command lines of all processes."""
    found = []
    for process in filter(str.isdigit, os.listdir("/proc")):
        try:
            found.append(Path("/proc", process, "cmdline").read_text(errors="replace"))
        except OSError:  # the process has just exited
            continue
    return found


def test_a_drill_does_not_call_an_external_service_to_revoke_an_expired_lease(
    cluster_of: Callable[[str, int], RaftCluster], tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """The backup has an expired RabbitMQ lease, which a server with network access would try to revoke."""
    cluster = cluster_of(OPENBAO, 1)
    snapshot, keys = tmp_path / "backup.snap", tmp_path / "keys"
    keys.write_text(cluster.unseal_key)
    with HttpServer(lambda _request: HttpResponse(204)) as broker:

        def ended() -> list[str]:
            return [request.path for request in broker.requests if request.method == "DELETE"]

        lease_user(cluster, broker.url)
        cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
        wait_until("the cluster itself to call", lambda: bool(ended()), seconds=60)
        called = len(broker.requests)
        words = ["drill", str(snapshot), "--unseal-keys", str(keys)]
        assert main([*words, "--server-binary", str(program(OPENBAO).binary)]) == 0
        assert len(broker.requests) == called
    cluster.call_api("DELETE", "sys/mounts/broker")
    assert "Unsealed" in capfd.readouterr().out


@pytest.mark.parametrize("server", [OPENBAO, VAULT])
def test_a_drill_passes_with_short_lived_wrapped_responses_and_ssh_passwords(
    server: str, cluster_of: Callable[[str, int], RaftCluster], tmp_path: Path
) -> None:
    """They last five seconds. A restored server deletes expired records, which must not count as missing."""
    cluster = cluster_of(server, 1)
    snapshot, keys = tmp_path / "backup.snap", tmp_path / "keys"
    keys.write_text(cluster.unseal_key)
    cluster.call_api("PUT", "sys/mounts/ssh", {"type": "ssh", "config": {"default_lease_ttl": "5s"}})
    cluster.call_api(
        "PUT", "ssh/roles/x", {"key_type": "otp", "default_user": "x", "cidr_list": "10.0.0.0/8"}
    )
    for _ in range(20):
        cluster.call_api("PUT", "ssh/creds/x", {"ip": "10.0.0.1"})
        cluster.command("read", "-wrap-ttl=5s", "auth/token/lookup-self")
    cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
    cluster.call_api("DELETE", "sys/mounts/ssh")
    words = ["drill", str(snapshot), "--unseal-keys", str(keys)]
    assert main([*words, "--server-binary", str(program(server).binary)]) == 0


def lease_user(cluster: RaftCluster, url: str) -> None:
    """Lease a RabbitMQ user for three seconds. See https://openbao.org/api-docs/secret/rabbitmq/ ."""
    cluster.call_api("PUT", "sys/mounts/broker", {"type": "rabbitmq"})
    connection = {"connection_uri": url, "username": "x", "password": "x", "verify_connection": False}
    cluster.call_api("PUT", "broker/config/connection", connection)
    cluster.call_api("PUT", "broker/config/lease", {"ttl": 3, "max_ttl": 3})
    cluster.call_api("PUT", "broker/roles/app", {"tags": "monitoring"})
    cluster.call_api("GET", "broker/creds/app")
