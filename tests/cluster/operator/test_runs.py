"""A run from its slot or request to its status, as the API server shows it."""

from datetime import datetime
from pathlib import Path

import pytest
from tests.cluster.operator.run_writes import faults_in
from tests.cluster.operator.site import Site
from tests.harness.kubernetes import pod_fates
from tests.harness.modules import ModuleRecorder

pytestmark = pytest.mark.servers

EVERY = 5
#: Seconds by which a Job may follow its slot on a busy machine. Without a wake-up it would be later.
LATE = 60


def test_a_backup_request_yields_one_job_whose_result_is_recorded_in_the_status(
    site: Site, tmp_path: Path
) -> None:
    """The request is cleared and the lock is released.

    The manager loads no module that can decrypt a snapshot's records.
    """
    recorder = ModuleRecorder(tmp_path / "modules")
    site.add(trigger="please")
    with site.managed(variables=recorder.variables, forked=False):
        backup = site.until_settled()
    assert recorder.decrypting("operator") == set()
    assert faults_in(site, "bao") == {}
    last = backup["lastSuccessfulBackup"]
    assert (last["size"], last["sha256"]) == (pod_fates.SIZE, pod_fates.SHA256)
    assert (last["raftIndex"], last["trigger"]) == (pod_fates.RAFT_INDEX, "Manual")
    assert (backup["lastBackupSize"], backup["lastBackupTime"]) == (pod_fates.SIZE, last["time"])
    (job,) = site.jobs()
    names = [each["reason"] for each in site.events()]
    assert names == ["BackupManualTriggerAccepted", "BackupStarted", "BackupCompleted"]
    assert job["metadata"]["ownerReferences"][0]["uid"] == site.cluster()["metadata"]["uid"]


def test_scheduled_jobs_are_named_after_distinct_slots_and_follow_them_within_a_minute(site: Site) -> None:
    site.add(schedule=f"@every {EVERY}s")
    with site.managed():
        site.until("two backups", lambda: site.backup().get("successfulBackups", 0) >= 2)
        site.change({"spec": {"backup": {"suspend": True}}})
        site.until("the end of plans", lambda: "nextScheduledBackup" not in site.backup())
        site.until_at_rest()
        jobs = {job["metadata"]["name"]: job for job in site.jobs()}
    slots = [
        datetime.fromisoformat(job["metadata"]["annotations"]["openbao.org/slot"]) for job in jobs.values()
    ]
    assert len(set(slots)) == len(slots) >= 2
    assert {f"backup-bao-{slot:%Y%m%d-%H%M%S}" for slot in slots} == set(jobs)
    for slot, job in zip(slots, jobs.values(), strict=True):
        made = datetime.fromisoformat(job["metadata"]["creationTimestamp"])
        assert slot.timestamp() % EVERY == 0
        assert 0 <= (made - slot).total_seconds() < LATE
