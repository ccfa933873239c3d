from tests.cli.conftest import command, server, world

__all__ = ["command", "server", "world"]
