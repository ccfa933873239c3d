"""Behaviour that takes minutes by design: pods that never start, and retries of scheduled backups."""

from datetime import datetime

import pytest
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import Site
from tests.harness.kubernetes import pod_fates

pytestmark = [pytest.mark.servers, pytest.mark.thorough]

#: A pod has two minutes to start, and is checked every 15 s after that. Without those checks, the manager
#: would read its Job only after five minutes.
LONGEST = 4 * 60


def test_a_stuck_image_pull_fails_after_two_minutes_and_a_failed_slot_is_retried(site: Site) -> None:
    """One backup's pod never starts. Another cluster's scheduled backup fails, and succeeds on retry.

    The two cases run at once, because each takes minutes. Neither leaves a lock.
    """
    stuck, again = "stuck", "again"
    for cluster in (stuck, again):
        site.add(cluster)
    site.node.decide(site.namespace, stuck, pod_fates.NeverStarts())
    site.node.decide(site.namespace, again, pod_fates.Fails())
    with site.managed():
        site.trigger_backup("please", stuck)
        slot = site.let_a_slot_be_due(again)
        site.until("the first failure", lambda: site.backup(again).get("consecutiveFailures"))
        failed = site.backup(again)
        retry_at = datetime.fromisoformat(failed["attempt"]["retryAt"])
        assert (retry_at - datetime.fromisoformat(failed["lastFailureTime"])).total_seconds() == 60
        assert len(site.jobs(again)) == 1
        site.node.decide(site.namespace, again, pod_fates.Succeeds())
        site.until("the second try", lambda: len(site.jobs(again)) == 2, seconds=90, every=1)
        backup = site.until_settled(again, runs=2)
        first, second = sorted(site.jobs(again), key=lambda job: job["metadata"]["creationTimestamp"])
        assert second["metadata"]["name"] == f"{first['metadata']['name']}-r2"
        late = datetime.fromisoformat(second["metadata"]["creationTimestamp"]) - retry_at
        assert 0 <= late.total_seconds() < 80, "without its wake-up, it would be 90 s late, or more"
        assert (backup["successfulBackups"], backup["consecutiveFailures"]) == (1, 0)
        assert backup["lastAttemptScheduledTime"] == f"{slot:%Y-%m-%dT%H:%M:%SZ}"
        assert "operationLock" not in site.status(again)

        site.until(
            "the stuck run to be ended", lambda: site.backup(stuck).get("lastFailureReason"), seconds=LONGEST
        )
        assert site.backup(stuck)["lastFailureReason"] == "ImageNotFound"
        assert "registry.example/bao-backup:test" in site.backup(stuck)["lastFailureMessage"]
        site.until_settled(stuck)
        (job,) = site.jobs(stuck)
        took = datetime.fromisoformat(site.backup(stuck)["lastFailureTime"]) - datetime.fromisoformat(
            job["metadata"]["creationTimestamp"]
        )
        assert 119 <= took.total_seconds() < LONGEST
        assert "operationLock" not in site.status(stuck)
        site.node.decide(site.namespace, stuck, pod_fates.Succeeds())
        site.trigger_backup("once more", stuck)
        site.until("the success", lambda: site.backup(stuck).get("successfulBackups") == 1)
        assert faults_in(site, stuck, jobs=2).keys() <= {"name", "failure"}
