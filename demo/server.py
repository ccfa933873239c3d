"""The server of the demonstration: the real OpenBao; without a network, the development server."""

from __future__ import annotations

from pathlib import Path
from typing import Protocol

from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer


class DemoServer(Protocol):
    """A server that the demonstration starts, stops and starts again."""

    @property
    def name(self) -> str:
        """What it is, for people."""
        ...

    def start(self) -> None:
        """Start it, initialise it, and unseal it."""
        ...

    def crash(self) -> None:
        """End it at once."""
        ...

    def recover(self) -> None:
        """Start it again with the same data, and unseal it."""
        ...

    def end(self) -> None:
        """End it for good."""
        ...

    def write(self, greeting: str) -> None:
        """Write the demonstration's one secret."""
        ...

    def read(self) -> str:
        """The secret as the server has it now."""
        ...

    @property
    def connection(self) -> dict[str, object]:
        """`spec.connection` for it."""
        ...

    @property
    def token(self) -> str:
        """A token that may read and restore snapshots."""
        ...


class RealServer:
    """OpenBao itself: one node with Raft storage and TLS."""

    def __init__(self, folder: Path) -> None:
        self.cluster = RaftCluster(folder / "server", program(OPENBAO))
        self.name = f"OpenBao {self.cluster.program.version}, with TLS and Raft storage"

    def start(self) -> None:
        self.cluster.start()

    def crash(self) -> None:
        self.cluster.kill(self.cluster.nodes[0])

    def recover(self) -> None:
        self.cluster.revive(self.cluster.nodes[0])

    def end(self) -> None:
        self.cluster.stop()

    def write(self, greeting: str) -> None:
        self.cluster.write_secret("demo", {"greeting": greeting})

    def read(self) -> str:
        return (self.cluster.read_secret("demo") or {}).get("greeting", "(none)")

    @property
    def connection(self) -> dict[str, object]:
        return {"addresses": list(self.cluster.addresses), "caFile": str(self.cluster.ca_file)}

    @property
    def token(self) -> str:
        return self.cluster.root_token


class OfflineServer:
    """The development server, which needs no download."""

    name = "the development server: OpenBao cannot be downloaded here, and this speaks a part of its API"

    def __init__(self) -> None:
        self._server = DevelopmentServer(DevelopmentCluster(padding=256 << 10))

    def start(self) -> None:
        self._server.start()

    def crash(self) -> None:
        self._server.stop()

    def recover(self) -> None:
        self._server.start()

    def end(self) -> None:
        self._server.stop()

    def write(self, greeting: str) -> None:
        self._server.cluster.write("demo", {"greeting": greeting})

    def read(self) -> str:
        secret = self._server.cluster.secrets.get("demo")
        return str(secret.data["greeting"]) if secret else "(none)"

    @property
    def connection(self) -> dict[str, object]:
        return {"addresses": [self._server.address]}

    @property
    def token(self) -> str:
        return self._server.cluster.root_token


def choose(folder: Path) -> DemoServer:
    """OpenBao, downloaded by its pinned hash the first time; the development server where that fails."""
    try:
        return RealServer(folder)
    except HarnessError:
        return OfflineServer()


def is_downloaded() -> bool:
    """Whether OpenBao is on this machine already."""
    return build.ready(build.TARGETS[f"bao-{OPENBAO.split()[1]}"]) is not None
