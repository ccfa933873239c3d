"""The limit on concurrent runs, with a real API server."""

from functools import partial

import pytest
from tests.cluster.operator.site import Site
from tests.harness.kubernetes import pod_fates

pytestmark = pytest.mark.servers

#: The order of the requests. It differs from the order of the names, in which the clusters are created.
ORDER = ("c", "e", "a", "d", "b")


def test_with_max_runs_1_clusters_start_one_by_one_in_the_order_they_began_to_wait(site: Site) -> None:
    """Backups of five clusters are requested from an operator that runs with `--max-runs 1`."""

    def started() -> set[str]:
        return {name for name in ORDER if site.jobs(name)}

    def waits(name: str) -> bool:
        return bool(site.backup(name).get("waiting", {}).get("reason") == "TooManyRuns")

    for name in sorted(ORDER):
        site.add(name)
        site.node.decide(site.namespace, name, pod_fates.Hangs())
    with site.managed(options=["--max-runs", "1"]):
        site.trigger_backup(name=ORDER[0])
        site.until("the first run", started)
        for name in ORDER[1:]:
            site.trigger_backup(name=name)
            site.until(f"{name} to wait", partial(waits, name))
        for count, name in enumerate(ORDER, 1):
            site.until(f"the run of {name}", partial(site.jobs, name))
            assert started() == set(ORDER[:count])
            site.node.decide(site.namespace, name, pod_fates.Succeeds())
            assert site.until_settled(name)["successfulBackups"] == 1
