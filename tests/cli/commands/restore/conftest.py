"""Fixtures for the tests of the `restore` command."""

import pytest
from tests.cli.commands.restore.world import RestoreWorld
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.adapters.devserver import DevelopmentServer


@pytest.fixture
def site(world: World, server: DevelopmentServer, command: Command) -> RestoreWorld:
    """A server with new data, and a folder with a backup of its old data."""
    return RestoreWorld(world, server, command)
