"""What all tests share: the fixtures of real servers, and settings that make all machines alike."""

import os
import sys

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = [
    "tests.random_order",
    "tests.known_durations",
    "tests.harness.installed",
    "tests.harness.fixtures",
    "tests.harness.storage.azure_fixtures",
    "tests.harness.kubernetes.fixtures",
    "tests.cluster.node.fixtures",
]

# A test that is about it names a stand-in; elsewhere nobody waits for a service that is not there.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

# Commands use the server and the login of the shell. No test may reach those of the person who runs it.
for _name in list(os.environ):
    if _name.startswith(("BAO_", "VAULT_")) and not _name.startswith("BAO_BACKUP_"):
        del os.environ[_name]

# The time to make or to run an example depends on the machine, so it fails no property.
settings.register_profile("untimed", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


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
