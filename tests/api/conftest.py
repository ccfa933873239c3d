"""A development server with its token in BAO_TOKEN, and an empty target."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.age import KeyPair, key_pair

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.api import Catalogue, Server, open_catalogue

#: A snapshot of this many bytes is read in several chunks, and cancellation is checked between chunks.
SEVERAL_CHUNKS = 4 * 1024 * 1024


@pytest.fixture
def running(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[DevelopmentServer]:
    """A running development server. The working directory and the state folder are in `tmp_path`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    cluster = DevelopmentCluster(padding=SEVERAL_CHUNKS, level=1)
    cluster.write("app/1", {"password": "before"})
    monkeypatch.setenv("BAO_TOKEN", cluster.root_token)
    with DevelopmentServer(cluster) as server:
        yield server


@pytest.fixture
def server(running: DevelopmentServer) -> Server:
    """The API's `Server` object for the running server."""
    return Server(addresses=(running.address,))


@pytest.fixture
def target(tmp_path: Path) -> str:
    """The URL of an empty folder."""
    (tmp_path / "target").mkdir()
    return f"file://{tmp_path}/target"


@pytest.fixture(scope="session")
def owner(tmp_path_factory: pytest.TempPathFactory) -> KeyPair:
    """The recipient of encrypted backups."""
    return key_pair(tmp_path_factory.mktemp("owner") / "identity.txt")


@pytest.fixture(params=["plain", "encrypted"])
def encryption(request: pytest.FixtureRequest, owner: KeyPair) -> dict[str, list]:
    """The arguments of `open_catalogue` for each kind of backup."""
    if request.param == "plain":
        return {}
    return {"encrypt_to": [owner.recipient], "identities": [owner.identity]}


@pytest.fixture
def catalogue(target: str, encryption: dict[str, list]) -> Catalogue:
    """The empty catalogue of default/vault."""
    return open_catalogue(target, "default/vault", **encryption)
