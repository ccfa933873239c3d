"""What all tests share: the fixtures of real servers, and settings that make all machines alike."""

import os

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
