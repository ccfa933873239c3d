"""How long a backup and a restore wait for servers that are not initialised."""

from datetime import UTC, datetime, timedelta
from math import inf

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import OPTIONS, SLOT, document_of, run_of
from tests.cli.world import plain_environment, start

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.cli.selection.cluster import load_settings
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.run.environment import from_environment, to_environment
from bao_backup.executor.backup import default_retry_policy


@pytest.mark.parametrize(
    ("trigger", "attempt", "minutes_after_slot", "seconds"),
    [
        (Trigger.SCHEDULED, 1, 0, 10),
        (Trigger.SCHEDULED, 1, 230, 10),
        (Trigger.SCHEDULED, 9, 230, inf),
        (Trigger.SCHEDULED, 1, 239, inf),
        (Trigger.MANUAL, 1, 0, inf),
        (Trigger.PRE_UPGRADE, 1, 0, inf),
    ],
)
def test_a_job_gives_up_early_on_uninitialised_servers_only_if_it_will_be_retried(
    trigger, attempt, minutes_after_slot, seconds
):
    """Only a scheduled backup is retried, and only if its backoff ends before the next slot.

    Here that slot is 240 minutes away. The backoff grows with each attempt.
    """
    document = document_of("service")
    job = run_objects(document, run_of(document, trigger, attempt), OPTIONS).job
    (container,) = job["spec"]["template"]["spec"]["containers"]
    environment = {variable["name"]: variable.get("value") for variable in container["env"]}
    now = SLOT + timedelta(minutes=minutes_after_slot)
    assert default_retry_policy(from_environment(environment), now).uninitialized_wait == seconds


@pytest.fixture
def empty_server(world):
    """Configure a server that is not initialised, and store one backup."""
    with DevelopmentServer(DevelopmentCluster(initialised=False)) as server:
        world.spec["connection"] = {"addresses": [server.address]}
        world.configure()
        world.add(0)
        yield


def announced_wait(*arguments, **variables):
    """Start the program, and return the line that says how long it will wait for a leader."""
    with start(*arguments, environment=plain_environment(**variables)) as process:
        line = next(line for line in process.stderr if "waiting for a leader" in line)
        process.kill()
    return line


@pytest.mark.usefixtures("empty_server")
def test_a_backup_that_will_be_retried_announces_a_10_second_wait_for_initialisation(world):
    """The server is not initialised. The wait is short, since giving up frees the lock for a restore."""
    tomorrow = datetime.now(UTC) + timedelta(days=1)
    variables = to_environment(replace(load_settings(world.config, None, None), retried_until=tomorrow))
    assert "(up to 10 s)" in announced_wait("backup", **variables)


@pytest.mark.usefixtures("empty_server")
def test_a_restore_to_an_uninitialised_server_announces_a_300_s_wait_and_suggests_init(world):
    """The wait is the usual one for a leader, because somebody may be about to initialise the servers."""
    line = announced_wait("restore", "latest", "--yes", "--config", str(world.config))
    assert "(up to 300 s)" in line
    assert "--init" in line
