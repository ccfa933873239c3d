"""What all tests share: the fixtures of real servers, and settings that make all machines alike."""

import gc
import os
import signal
import sys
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

# The scenarios assert outside of test modules, where a failure would not show its values.
pytest.register_assert_rewrite("tests.contracts.secrets", "tests.servers.places")

isolation.isolate()

# A test that is about it names a stand-in; elsewhere nobody waits for a service that is not there.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ["GCE_METADATA_HOST"] = os.environ["GCE_METADATA_IP"] = "127.0.0.1:9"
os.environ["AZURE_POD_IDENTITY_AUTHORITY_HOST"] = "http://127.0.0.1:9"

os.environ.update(trust.OF_TESTS)
tuning.apply()

# The time to make or to run an example depends on the machine, so it fails no property.
settings.register_profile("random", deadline=None, suppress_health_check=[HealthCheck.too_slow])
# Seeded, so that a commit has one result. `--hypothesis-profile random` looks for new examples.
settings.register_profile("seeded", settings.get_profile("random"), derandomize=True, database=None)
settings.load_profile("seeded")


@pytest.fixture(autouse=True)
def _signals_as_before() -> Iterator[None]:
    """A run ignores signals after its end. Processes that later tests start would inherit that."""
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    yield
    for number, handler in before.items():
        if signal.getsignal(number) is not handler:
            signal.signal(number, handler)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Fail a test whose default state is the machine's, also on a machine that has none."""
    result = yield
    if isolation.is_protected(default_state_directory()):
        pytest.fail(f"commands of this test would use {default_state_directory()}: keep STATE_DIRECTORY set")
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Iterator[None]:
    """Fail a test that has reached for the machine's own files, or whose fixtures or programs have."""
    result = yield
    if accesses := isolation.take_accesses():
        pytest.fail(f"the test used this machine's own state, configuration or logins: {accesses}")
    return result


def pytest_collection() -> None:
    """Nearly all that is made now stays, so the garbage collector would search in vain."""
    gc.disable()


def pytest_collection_finish(session: pytest.Session) -> None:
    """Keep the collected tests out of garbage collections, which stop all stand-ins and proxies."""
    gc.freeze()
    gc.enable()
    # Hypothesis asks the collector who holds its generator, and does not see a frozen holder.
    session.config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random`")


def pytest_sessionfinish() -> None:
    """Reap the runs that in-process managers left behind when they closed. Python would warn of each."""
    for child in executors._detached_children:
        child.kill()
        child.wait()


def pytest_configure(config: pytest.Config) -> None:
    """Do not fail a test for a socket that Python itself leaves to the garbage collector.

    These versions do that if the peer resets a connection just before `wrap_socket` (CPython's gh-113280).
    Such a socket has no remote address. Every other unclosed socket is still an error.
    """
    version = tuple(sys.version_info[:3])
    if version < (3, 11, 8) or (3, 12) <= version < (3, 12, 2):
        config.addinivalue_line(
            "filterwarnings", "ignore:unclosed <ssl.SSLSocket (?!.*raddr):ResourceWarning"
        )
