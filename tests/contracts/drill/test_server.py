"""The contract of a drill's isolated server, tested on a real server and on the in-memory fake."""

import io
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import NamedTuple

import pytest
from msgspec.structs import replace
from tests.flows.drill.backups import CANARY, drill_keys, stored_backup
from tests.flows.drill.memory_server import PEER, MemoryDrillServer
from tests.harness import build
from tests.harness.process import wait_until

from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.record_comparison import is_server_managed
from bao_backup.core.snapshot.records import read_records
from bao_backup.flows.drill.resealed_copy import SnapshotCopy, prepare_copy
from bao_backup.flows.secrets.get import find_mount, read_mounts
from bao_backup.ports.drill import IsolatedServer, ServerSetup
from bao_backup.wiring import open_drill_server


class Server(NamedTuple):
    """The two ports of a drill server: its process and its setup API."""

    process: IsolatedServer
    setup: ServerSetup


def in_memory() -> Server:
    """Return the in-memory fake that the drill flow's tests use."""
    server = MemoryDrillServer()
    return Server(server, server)


def openbao() -> Server:
    """Return a real OpenBao server in its own network namespace."""
    return Server(*open_drill_server(build.binary("bao-2.7.2"), PEER))


@pytest.fixture(
    params=[in_memory, pytest.param(openbao, marks=pytest.mark.servers)], ids=["memory", "OpenBao"]
)
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """Yield a drill server that has not been started yet."""
    make: Callable[[], Server] = request.param
    made = make()
    with closing(made.process):
        yield made


def test_a_drill_server_loads_a_snapshot_unseals_with_its_key_and_serves_its_data(server: Server) -> None:
    """The server is started and initialised, and seals when it loads the snapshot.

    It rejects its original unseal key and a wrong key. Once unsealed with the snapshot's key, it serves the
    snapshot's secret and mounts, and still has every record that the server does not manage itself.
    """
    source = stored_backup()
    keys = drill_keys(source)
    prepared = prepare_copy(source, keys)
    copy = SnapshotCopy(io.BytesIO(), prepared.archive.chunks, source.context.cancellation)
    process, setup = server
    assert setup.state() is NodeState.UNREACHABLE
    process.start()
    assert setup.state() is NodeState.NOT_INITIALISED
    first = setup.initialise()
    until(setup, NodeState.ACTIVE)
    setup.load(copy.chunks(), copy.size)
    until(setup, NodeState.SEALED)
    with pytest.raises(DrillFailedError):
        setup.unseal(first)
    assert process.free_bytes() > copy.size
    process.start()
    until(setup, NodeState.SEALED)
    with pytest.raises(DrillFailedError):
        setup.unseal(bytes(32))
    setup.unseal(prepared.key)
    until(setup, NodeState.ACTIVE)
    setup.log_in(prepared.key)
    mount, name = find_mount(read_mounts(source, keys.unsealed.keyrings, everywhere=False), "", CANARY)
    assert setup.read_secret(mount, name) == {"value": "fixture-7"}
    assert setup.read_secret(mount, "app/none") is None
    assert [each.path for each in prepared.survey.mounts if setup.probe_mount(each)] == []
    assert "404" in setup.probe_mount(replace(mount, path="nothing/"))
    assert process.diagnose(request_failed=False) is None
    stream = setup.snapshot()
    with closing(stream):
        held = {record.key for record in read_records(stream)}
    # An active server deletes the former leader's records and expired tokens.
    assert all(is_server_managed(record.key) or record.key in held for record in read_records(copy.chunks()))
    process.stop()
    until(setup, NodeState.UNREACHABLE)


def until(setup: ServerSetup, state: NodeState) -> None:
    """Wait up to 60 seconds for the server to reach `state`."""
    wait_until(f"a server that is {state}", lambda: setup.state() is state, seconds=60, every=0.1)
