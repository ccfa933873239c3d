"""With the existing OpenBao operator's CRDs, its documents work unchanged, and the status is stable."""

import json
import time
from collections.abc import Iterator
from copy import deepcopy
from datetime import UTC, datetime
from typing import Any

import pytest
from tests.cluster.conftest import Sites
from tests.cluster.existing_operator.test_stand_in import BACKUP_STATUS
from tests.cluster.operator.program import Operator
from tests.cluster.operator.site import Site
from tests.cluster.restores.site import (
    KEY,
    is_under_way,
    path_of_restore,
    request_restore,
    restore_jobs,
    until_phase,
)
from tests.harness.kubernetes import existing_operator, pod_fates
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.existing_documents import sample_clusters
from tests.harness.kubernetes.stand_in_node import StandInNode

from bao_backup.adapters.kubernetes.api.objects import (
    RECORDED_ANNOTATION,
    STATE_ANNOTATION,
    TRIGGER_ANNOTATION,
)

pytestmark = pytest.mark.servers

#: The status fields that the existing operator writes beside ours.
THEIRS = {
    "phase": "Running",
    "blueGreen": {"preUpgradeSnapshotJobName": "none"},
    "conditions": [
        {
            "type": "Available",
            "status": "True",
            "reason": "AllReady",
            "message": "3/3 ready",
            "lastTransitionTime": "2026-01-05T03:00:00Z",
        }
    ],
}
#: How long the manager must write nothing, in seconds.
REST = 10


@pytest.fixture(scope="module")
def existing_site(
    _plane_without_nodes: ControlPlane,
    _stand_in_for_all: StandInNode,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Site]:
    """A namespace on a control plane that has the existing operator's CRDs."""
    plane = _plane_without_nodes
    plane.heal()
    existing_operator.install(plane)
    sites = Sites(plane, _stand_in_for_all, tmp_path_factory.mktemp("existing"), "existing")
    yield sites.make()
    sites.close()


def backup_of(document: dict[str, Any]) -> dict[str, Any]:
    """Return the document's `spec.backup`."""
    found: dict[str, Any] = document["spec"]["backup"]
    return found


@pytest.fixture(scope="module")
def operator(existing_site: Site) -> Iterator[Operator]:
    """One manager for all tests of this module.

    It starts after the existing operator's CRDs are installed.
    """
    with existing_site.operator() as operator:
        yield operator


def create_triggered_samples(existing_site: Site, prefix: str) -> dict[str, dict[str, Any]]:
    """Create each sample cluster as running and with a backup requested. Return the documents by name."""
    documents = {}
    for document in sample_clusters(existing_site.namespace):
        name = f"{prefix}-{document['metadata']['name']}"
        document["metadata"] |= {
            "name": name,
            "annotations": {TRIGGER_ANNOTATION: "please", "their/own": "note"},
        }
        if "backup" in document["spec"]:  # no scheduled backup may start while runs are counted
            backup_of(document)["schedule"] = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
        existing_site.create(document)
        existing_site.set_status(THEIRS, name)
        documents[name] = existing_site.cluster(name)
    return documents


def with_backups(documents: dict[str, dict[str, Any]]) -> list[str]:
    """Return the names of the documents that configure backups."""
    return [name for name, document in documents.items() if "backup" in document["spec"]]


def until_recorded(site: Site, documents: dict[str, dict[str, Any]]) -> None:
    """Wait until each cluster that configures backups has a Job whose result is recorded in the status."""

    def recorded(name: str) -> bool:
        return any(RECORDED_ANNOTATION in job["metadata"]["annotations"] for job in site.jobs(name))

    site.until("the ends of all runs", lambda: all(map(recorded, with_backups(documents))))


def test_the_existing_operators_samples_are_backed_up_and_keep_their_own_fields(
    existing_site: Site, operator: Operator
) -> None:
    """Each of the OpenBao operator's sample clusters that configures backups gets one Job.

    The result is recorded in that operator's status fields.
    """
    site = existing_site
    documents = create_triggered_samples(site, "sample")
    until_recorded(site, documents)
    site.until_at_rest()
    for name in with_backups(documents):
        now, (job,) = site.cluster(name), site.jobs(name)
        backup = now["status"]["backup"]
        assert backup.keys() == BACKUP_STATUS.keys() - {"lastFailureReason", "lastAttemptScheduledTime"}
        assert backup["lastBackupName"] == job["metadata"]["annotations"]["openbao.org/backup-key"]
        assert (backup["lastBackupSize"], backup["consecutiveFailures"]) == (pod_fates.SIZE, 0)
        assert job["spec"]["ttlSecondsAfterFinished"]
        assert now["metadata"]["annotations"].keys() == {STATE_ANNOTATION, "their/own"}
        assert now["spec"] == documents[name]["spec"]
        theirs = deepcopy(now["status"])
        del theirs["backup"]
        assert theirs["conditions"].pop()["type"] == "Ready", "ours stands behind theirs"
        assert theirs == THEIRS, "theirs stays, and no lock is left"
    assert operator.running


def test_a_trigger_on_a_cluster_without_backup_settings_is_blocked_as_not_configured(
    existing_site: Site, operator: Operator
) -> None:
    site = existing_site
    documents = create_triggered_samples(site, "alone")
    (name,) = documents.keys() - set(with_backups(documents))
    site.until_event("BackupBlocked", name)
    until_recorded(site, documents)
    site.until_at_rest()
    assert site.jobs(name) == []
    assert "NotConfigured" in site.event_messages("BackupBlocked", name)[0]
    assert site.cluster(name)["spec"] == documents[name]["spec"]
    assert operator.running


def test_an_idle_manager_writes_nothing_for_ten_seconds_even_after_a_restart(
    existing_site: Site, operator: Operator
) -> None:
    site = existing_site
    documents = create_triggered_samples(site, "rest")
    until_recorded(site, documents)
    since = site.until_at_rest()
    site.until_at_rest(quiet=REST)
    assert [(each.method, each.path, each.body) for each in site.proxy.writes(since=since)] == []
    before = {name: site.cluster(name) for name in documents}
    operator.kill()
    since = time.monotonic()
    operator.start()
    site.until_at_rest(quiet=REST)
    wrote = site.proxy.writes(since=since)
    assert [(each.method, each.path, each.body) for each in wrote] == []
    assert {name: site.cluster(name) for name in documents} == before
    assert {name: len(site.jobs(name)) for name in with_backups(documents)} == dict.fromkeys(
        with_backups(documents), 1
    )


def test_the_failure_count_survives_a_manager_crash_with_the_existing_crds(
    existing_site: Site, operator: Operator
) -> None:
    """The OpenBao operator's CRDs lack some of our status fields, so an annotation keeps them."""
    site, name = existing_site, "remembers"
    site.node.decide(site.namespace, name, pod_fates.Fails())
    document = site.document(name)
    site.create(document | {"spec": document["spec"] | {"connection": None}})
    site.set_status(THEIRS, name)
    for failures, value in enumerate(("first", "second"), start=1):
        site.trigger_backup(value, name)
        site.until("the failure", lambda: site.backup(name).get("consecutiveFailures") == failures)  # noqa: B023 - used at once
        if failures == 1:
            operator.kill()
            operator.start()
    site.until_at_rest()
    assert site.backup(name)["consecutiveFailures"] == len(site.jobs(name)) == 2
    assert site.backup(name)["lastFailureReason"] == "SnapshotFailed"
    site.node.decide(site.namespace, name, pod_fates.Succeeds())
    site.trigger_backup("third", name)
    site.until("the success", lambda: site.backup(name).get("consecutiveFailures") == 0)


def test_an_applied_trigger_runs_once_although_the_existing_crds_prune_its_status_field(
    existing_site: Site, operator: Operator
) -> None:
    site, name = existing_site, "in-git"
    document = site.document(name, trigger="first")
    del document["spec"]["connection"]
    for _ in range(2):
        site.plane.kubectl("apply", "--server-side", "-f", "-", stdin=json.dumps(document))
        site.set_status(THEIRS, name)
        site.until("the backup", lambda: site.backup(name).get("lastBackupTime"))
        operator.kill()
        operator.start()
        site.until_at_rest()
    assert (len(site.jobs(name)), "lastAppliedTrigger" in site.backup(name)) == (1, False)
    assert site.cluster(name)["metadata"]["annotations"][TRIGGER_ANNOTATION] == "first"


#: Cluster name -> a field, and an invalid value that the existing operator's CRDs accept.
WRONG: dict[str, tuple[str, Any]] = {
    "wrong-words": ("schedule", "every night"),
    "wrong-fields": ("schedule", "0 0 2 * * *"),
    "wrong-age": ("retention", {"maxAge": "1y"}),
}


@pytest.mark.parametrize("name", WRONG)
def test_an_invalid_document_that_the_crds_accept_gets_an_event_and_no_job(
    existing_site: Site, operator: Operator, name: str
) -> None:
    """The OpenBao operator's CRDs accept the cluster. The manager's event names the invalid field.

    Ready becomes False, and that operator's conditions are kept.
    """
    site, (field, value) = existing_site, WRONG[name]
    document = site.document(name, trigger="please")
    backup_of(document)[field] = value
    site.create(document)
    site.set_status(THEIRS, name)
    assert f"spec.backup.{field}" in site.until_event("InvalidDocument", name)[0]
    site.until_at_rest()
    assert site.jobs(name) == []
    assert "operationLock" not in site.status(name)
    site.until("our condition", lambda: len(site.status(name)["conditions"]) == 2)
    *theirs, ours = site.status(name)["conditions"]
    assert theirs == THEIRS["conditions"]
    assert (ours["type"], ours["status"]) == ("Ready", "False")
    assert operator.is_alive()


@pytest.mark.usefixtures("operator")
def test_editing_a_restore_fails_it_if_it_waits_but_does_not_affect_it_if_it_runs(
    existing_site: Site,
) -> None:
    """Unlike ours, the existing operator's CRDs allow a restore's spec to change."""
    site = existing_site
    lock = {"operation": "Upgrade", "holder": "openbaocluster/upgrade", "message": "2.5.0"}
    for name in ("restored", "waiting"):
        site.add(name)
    site.set_status({"operationLock": lock}, "waiting")
    site.node.decide(site.namespace, "restored", pod_fates.Hangs())
    source = {"key": KEY, "target": {"endpoint": "https://s3.example", "bucket": "backups"}}
    for name in ("restored", "waiting"):
        request_restore(site, f"change-{name}", name, source=source)
    site.until("one to be under way", lambda: is_under_way(site, "change-restored"))
    until_phase(site, "change-restored", "Running")
    until_phase(site, "change-waiting", "Validating")
    for name in ("restored", "waiting"):
        other = {"spec": {"source": {"key": KEY.replace("1a2b3c4d", "ffffffff")}}}
        assert site.patch(path_of_restore(site, f"change-{name}"), other)["metadata"]["generation"] == 2

    refused = until_phase(site, "change-waiting", "Failed")
    assert "was changed after it was accepted" in refused["message"]
    assert refused["snapshotKey"] == KEY
    assert restore_jobs(site, "change-waiting") == []
    assert site.status("waiting")["operationLock"] == lock
    site.node.decide(site.namespace, "restored", pod_fates.Succeeds())
    done = until_phase(site, "change-restored", "Completed")
    assert done["snapshotKey"] == KEY
    (job,) = restore_jobs(site, "change-restored")
    assert KEY in str(job["spec"]["template"])
