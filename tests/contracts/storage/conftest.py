"""Each kind of store in turn. With `--store=URL`, only the user's own."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from tests.contracts.storage.named_store import NamedStore
from tests.contracts.storage.stores import STORES, Place
from tests.harness import isolation

from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.ports import Store

NAMED = pytest.StashKey[NamedStore]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option exists only if this folder is named on the command line."""
    parser.addoption("--store", metavar="URL", help="test this store, in a new folder; as --target")


def pytest_configure(config: pytest.Config) -> None:
    """Open the named store, and stop if the tests could leave something there."""
    if (url := config.getoption("store", None)) is not None:
        isolation.use_cloud_logins()
        try:
            config.stash[NAMED] = NamedStore(parse_target_url(url))
        except BaoBackupError as error:
            raise pytest.UsageError(error.message) from None


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Give each test its stores, unless it chooses them."""
    chosen = any(mark.args[0] == "place" for mark in metafunc.definition.iter_markers("parametrize"))
    if "place" in metafunc.fixturenames and not chosen:
        stores = [pytest.param(_in_named, id="named")] if NAMED in metafunc.config.stash else STORES
        metafunc.parametrize("place", stores, indirect=True)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With a named store, no other server is started."""
    if NAMED in config.stash:
        others = [item for item in items if "[named" not in item.name]
        config.hook.pytest_deselected(items=others)
        items[:] = [item for item in items if "[named" in item.name]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Say where the tests wrote."""
    if named := config.stash.get(NAMED, None):
        versions = "; the bucket keeps old versions there until you remove them" * named.keeps_versions
        terminalreporter.write_line(f"the tests used {named.location}{versions}")


def _in_named(request: pytest.FixtureRequest) -> Place:
    return request.getfixturevalue("named_place")


@pytest.fixture
def named_place(pytestconfig: pytest.Config) -> Iterator[Place]:
    """A new folder in the named store."""
    with pytestconfig.stash[NAMED].place() as opened:
        yield opened


@pytest.fixture
def place(request: pytest.FixtureRequest) -> Place:
    """Each kind of store in turn, fresh and empty."""
    opened: Place = request.param(request)
    for name in (request.node.originalname, request.node.name):
        if name in opened.gaps:
            # Strict: a gap that is closed by a newer version is noticed.
            request.applymarker(pytest.mark.xfail(reason=opened.gaps[name], strict=True))
    return opened


@pytest.fixture
def store(place: Place) -> Store:
    """The store alone."""
    return place.store
