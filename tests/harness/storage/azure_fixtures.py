"""Fixtures that provide Azurite to all test folders."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.storage.azurite import Azurite


@pytest.fixture(scope="session")
def azurite_program() -> Path:
    """The path of Azurite's main script, which node runs."""
    return build.binary("azurite") / build.AZURITE.program


@pytest.fixture(scope="session")
def azurite(servers_folder: Path, azurite_program: Path) -> Iterator[Azurite]:
    """Azurite over plain HTTP."""
    with Azurite(servers_folder / "azurite", azurite_program) as server:
        yield server


@pytest.fixture(scope="session")
def azurite_tls(servers_folder: Path, azurite_program: Path, authority: Authority) -> Iterator[Azurite]:
    """Azurite over TLS, with a certificate from `authority`. It also accepts OAuth tokens."""
    with Azurite(servers_folder / "azurite-tls", azurite_program, authority) as server:
        yield server


@pytest.fixture
def container(azurite: Azurite, request: pytest.FixtureRequest) -> Iterator[str]:
    """A container on `azurite` for this test alone. It is deleted afterwards with its contents."""
    name = f"test-{abs(hash(request.node.nodeid)):x}"
    azurite.root.make_container(name)
    yield name
    azurite.root.remove_container(name)
