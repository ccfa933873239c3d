"""Runs the fast tests in random order, so that none depends on another.

Modules are shuffled, and the tests in each. The seed is printed; `--seed NUMBER` repeats an order. Tests with
real servers keep their order, because a server for several tests would otherwise be started for each.
"""

from __future__ import annotations

import random
from collections import defaultdict
from typing import Any

import pytest

#: Their files take longest. At the end of a run, one process would work on them while the others wait.
_FIRST = (
    "tests/servers/manual/",
    *("tests/servers/restore/", "tests/servers/balancers/", "tests/servers/barrier/", "tests/managers/"),
    *("tests/servers/test_", "tests/servers/policies/", "tests/deploy/"),
    *("tests/contracts/secrets/", "tests/contracts/storage/", "tests/year/"),
    *("tests/servers/backup/test_targets.py", "tests/servers/secrets/test_identities.py"),
    *("tests/servers/secrets/test_pki.py", "tests/servers/secrets/test_roles.py"),
)


def pytest_addoption(parser: pytest.Parser) -> None:
    """The option `--seed`."""
    parser.addoption("--seed", type=int, help="the order of the fast tests, as an earlier run printed it")


def pytest_configure(config: pytest.Config) -> None:
    """Choose a seed, in a worker of pytest-xdist that of its controller."""
    worker: dict[str, int] | None = getattr(config, "workerinput", None)
    if worker is not None:
        config.option.seed = worker["seed"]
    elif config.option.seed is None:
        config.option.seed = random.randrange(1_000_000)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Hand the seed to a worker: all have to collect the same order."""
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
    """Print the seed, also with -q."""
    terminalreporter.write_line(f"order of the fast tests: --seed {config.option.seed}")
