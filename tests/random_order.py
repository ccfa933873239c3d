"""Runs the fast tests in random order, to expose tests that depend on each other.

The modules are shuffled, and so are the tests in each. The seed is printed, and `--seed NUMBER` repeats an
order. Tests with real servers keep their order, because a shared server would otherwise restart for each
test.
"""

import random
from collections import defaultdict
from typing import Any

import pytest

#: Among the tests with servers, these take longest, so they start first. Otherwise one worker would still be
#: busy with them at the end of a run, while the others wait.
_FIRST = (
    "tests/servers/manual/",
    *("tests/servers/restore/", "tests/servers/balancers/", "tests/servers/barrier/", "tests/managers/"),
    *("tests/servers/test_", "tests/servers/policies/", "tests/deploy/"),
    *("tests/contracts/secrets/", "tests/contracts/storage/", "tests/year/"),
    *("tests/servers/backup/test_targets.py", "tests/servers/secrets/test_identities.py"),
    *("tests/servers/secrets/test_pki.py", "tests/servers/secrets/test_roles.py"),
)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option `--seed`."""
    parser.addoption("--seed", type=int, help="the order of the fast tests, as an earlier run printed it")


def pytest_configure(config: pytest.Config) -> None:
    """Choose a seed. A pytest-xdist worker uses its controller's."""
    worker: dict[str, int] | None = getattr(config, "workerinput", None)
    if worker is not None:
        config.option.seed = worker["seed"]
    elif config.option.seed is None:
        config.option.seed = random.randrange(1_000_000)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Pass the seed to a worker, because all workers must collect the tests in the same order."""
    node.workerinput["seed"] = node.config.option.seed


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Put the fast tests first, shuffled."""
    rng = random.Random(config.option.seed)
    modules: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if item.get_closest_marker("servers") is None:
            modules[item.nodeid.partition("::")[0]].append(item)
    slow = [item for item in items if item.get_closest_marker("servers") is not None]
    slow.sort(key=lambda item: not item.nodeid.startswith(_FIRST))
    names = sorted(modules)
    rng.shuffle(names)
    for name in names:
        rng.shuffle(modules[name])
    items[:] = [item for name in names for item in modules[name]] + slow


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Print the seed, even with -q."""
    terminalreporter.write_line(f"order of the fast tests: --seed {config.option.seed}")
