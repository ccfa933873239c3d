"""Runs the storage tests on each kind of store, or with `--store=URL` only on the user's own store."""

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
    """Add `--store`. The option exists only if this folder is named on the command line."""
    parser.addoption("--store", metavar="URL", help="test this store, in a new folder; as --target")


def pytest_configure(config: pytest.Config) -> None:
    """Open the store of `--store`, and abort if the tests could not clean up after themselves there."""
    if (url := config.getoption("store", None)) is not None:
        isolation.use_cloud_logins()
        try:
            config.stash[NAMED] = NamedStore(parse_target_url(url))
        except BaoBackupError as error:
            raise pytest.UsageError(error.message) from None


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrize `place` with the stores, unless the test chooses its own."""
    chosen = any(mark.args[0] == "place" for mark in metafunc.definition.iter_markers("parametrize"))
    if "place" in metafunc.fixturenames and not chosen:
        stores = [pytest.param(_in_named, id="named")] if NAMED in metafunc.config.stash else STORES
        metafunc.parametrize("place", stores, indirect=True)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With `--store`, deselect the tests that do not use that store, so that no other server is started."""
    if NAMED in config.stash:
        others = [item for item in items if "[named" not in item.name]
        config.hook.pytest_deselected(items=others)
        items[:] = [item for item in items if "[named" in item.name]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print the location that the tests wrote to in the store of `--store`."""
    if named := config.stash.get(NAMED, None):
        versions = "; the bucket keeps old versions there until you remove them" * named.keeps_versions
        terminalreporter.write_line(f"the tests used {named.location}{versions}")


def _in_named(request: pytest.FixtureRequest) -> Place:
    return request.getfixturevalue("named_place")


@pytest.fixture
def named_place(pytestconfig: pytest.Config) -> Iterator[Place]:
    """Yield a new folder in the store of `--store`."""
    with pytestconfig.stash[NAMED].place() as opened:
        yield opened


@pytest.fixture
def place(request: pytest.FixtureRequest) -> Place:
    """Return a fresh, empty store of each kind in turn.

    A test of one of its known gaps is expected to fail.
    """
    opened: Place = request.param(request)
    for name in (request.node.originalname, request.node.name):
        if name in opened.gaps:
            # Strict, so that we notice when a newer server version closes the gap.
            request.applymarker(pytest.mark.xfail(reason=opened.gaps[name], strict=True))
    return opened


@pytest.fixture
def store(place: Place) -> Store:
    """Return just the `Store` of the current place."""
    return place.store
