"""Shared by all tests: the fixtures of real servers, and settings that make results machine-independent."""

import gc
import os
import signal
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, settings
from tests.harness import isolation, trust, tuning

from bao_backup.adapters.local import executors
from bao_backup.managers.folders import default_state_directory

pytest_plugins = [
    "tests.random_order",
    "tests.durations",
    "tests.parts",
    "tests.evidence",
    "tests.branch_coverage",
    "tests.harness.pauses",
    "tests.harness.openbao.deadlock",
    "tests.harness.fixtures",
    "tests.harness.openbao.busy",
    "tests.harness.openbao.lived_in",
    "tests.harness.storage.azure_fixtures",
    "tests.harness.kubernetes.fixtures",
    "tests.cluster.node.fixtures",
]

# These modules assert outside test modules, where a failure would otherwise not show its values.
pytest.register_assert_rewrite("tests.contracts.secrets", "tests.servers.places")

isolation.isolate()

# Keep the cloud libraries from waiting for a metadata service. A test that needs one sets up a stand-in.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ["GCE_METADATA_HOST"] = os.environ["GCE_METADATA_IP"] = "127.0.0.1:9"
os.environ["AZURE_POD_IDENTITY_AUTHORITY_HOST"] = "http://127.0.0.1:9"

os.environ.update(trust.OF_TESTS)
tuning.apply()

# The time to generate or run an example depends on the machine, so it must not fail a property test.
settings.register_profile("random", deadline=None, suppress_health_check=[HealthCheck.too_slow])
# Seeded, so that a commit always has the same result. `--hypothesis-profile random` tries new examples.
settings.register_profile("seeded", settings.get_profile("random"), derandomize=True, database=None)
settings.load_profile("seeded")


@pytest.fixture(autouse=True)
def _signals_as_before() -> Iterator[None]:
    """Restore the signal handlers after each test.

    A finished run ignores SIGTERM and SIGINT, and processes that later tests start would inherit that.
    """
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    yield
    for number, handler in before.items():
        if signal.getsignal(number) is not handler:
            signal.signal(number, handler)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Fail a test whose default state directory is the machine's own, even if that does not exist."""
    result = yield
    if isolation.is_protected(default_state_directory()):
        pytest.fail(f"commands of this test would use {default_state_directory()}: keep STATE_DIRECTORY set")
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Iterator[None]:
    """Fail a test if it, its fixtures or its subprocesses tried to access the machine's own files."""
    result = yield
    if accesses := isolation.take_accesses():
        pytest.fail(f"the test used this machine's own state, configuration or logins: {accesses}")
    return result


def pytest_collection() -> None:
    """Disable the garbage collector during collection, because nearly all new objects stay alive."""
    gc.disable()


def pytest_collection_finish(session: pytest.Session) -> None:
    """Exclude the collected tests from garbage collections, which pause all stand-ins and proxies."""
    gc.freeze()
    gc.enable()
    # Hypothesis asks the collector for references to its random generator, and misses frozen ones.
    session.config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random`")


def pytest_sessionfinish() -> None:
    """Kill and reap the runs that in-process managers detached on close. Python would warn about each."""
    for child in executors._detached_children:
        child.kill()
        child.wait()
