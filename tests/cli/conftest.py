"""Fixtures that run the command line in this process, on a temporary folder."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.cli.retries import restores_retrying
from tests.cli.world import CONFIGURING, NO_METADATA_SERVICES, Answer, World
from tests.harness.ports import free_ports

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.cli.main import main
from bao_backup.flows.restore.session import RestoreRetryPolicy

Command = Callable[..., Answer]
#: Restores retry almost at once, and give up quickly on a server that is down.
QUICK = RestoreRetryPolicy(pause=0.01, leader_wait=0.3, settle_wait=120)


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    """A configured cluster without backups, independent of this machine's settings."""
    for name in list(os.environ):
        if name.startswith(CONFIGURING):
            monkeypatch.delenv(name)
    for name, value in NO_METADATA_SERVICES.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state-home"))
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    world = World(tmp_path)
    world.target.mkdir()
    world.set_token("token-of-nobody")
    world.configure()
    return world


@pytest.fixture
def command(world: World, capsys: pytest.CaptureFixture[str]) -> Command:
    """A function that runs a command line in this process, with `--config` unless `config` is None."""

    def run(*arguments: str, config: Path | None = world.config, retry: RestoreRetryPolicy = QUICK) -> Answer:
        capsys.readouterr()
        chosen = () if config is None else ("--config", str(config))
        with restores_retrying(retry):
            code = main([*arguments, *chosen])
        captured = capsys.readouterr()
        return Answer(code, captured.out, captured.err)

    return run


def move_to_closed_port(world: World) -> None:
    """Point the configuration at a closed port. A stopped server's port might be reused by another test."""
    world.spec["connection"] = {"addresses": [f"http://127.0.0.1:{free_ports(1)[0]}"]}
    world.configure()


@pytest.fixture
def server(world: World) -> Iterator[DevelopmentServer]:
    """A development server whose address and token are in the configuration."""
    with DevelopmentServer(DevelopmentCluster()) as server:
        world.spec["connection"] = {"addresses": [server.address]}
        world.set_token(server.cluster.root_token)
        world.configure()
        yield server
