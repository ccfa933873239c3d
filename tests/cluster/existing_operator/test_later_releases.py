"""Releases 0.6 and 0.7 of the OpenBao operator: its admission policy on documents, and its new API group."""

import json

import pytest
from tests.cluster.commands.test_manager import command, trigger
from tests.cluster.commands.test_restore import restore
from tests.cluster.operator.site import ACCOUNT, SELDOM
from tests.cluster.restores.site import KEY
from tests.harness.errors import HarnessError
from tests.harness.kubernetes import existing_operator, pod_fates
from tests.harness.kubernetes.later_operator import NEW_GROUP, REFUSAL, new_group, secret_policy

from bao_backup.adapters.kubernetes.api.objects import (
    CLUSTER_UID,
    RECORDED_ANNOTATION,
    STATE_ANNOTATION,
    TRIGGER_ANNOTATION,
)
from bao_backup.core.errors.restore import RestoreError

pytestmark = pytest.mark.servers

OLD, NEW = "openbao.org/v1alpha1", f"{NEW_GROUP}/v1alpha1"
FINISHED = {"name": "earlier", "uid": "1", "restartCompletedAt": "2026-01-05T03:00:00Z"}


def path(site, version, name="", plural="openbaoclusters"):
    """Return the API path of a document, or of all documents, in this group and version."""
    return f"/apis/{version}/namespaces/{site.namespace}/{plural}/{name}".rstrip("/")


def add(site, version, name, *, annotations=None, **status):
    """Create a running cluster of the OpenBao operator, and return its uid."""
    document = site.document(name, SELDOM) | {"apiVersion": version}
    document["metadata"]["annotations"] = annotations or {}
    del document["spec"]["connection"]
    made = site.plane.create(path(site, version), document)
    site.patch(f"{path(site, version, name)}/status", {"status": {"phase": "Running", **status}})
    return made["metadata"]["uid"]


def read(site, version, name, plural="openbaoclusters"):
    """Return a document as it is stored."""
    return site.plane.request("GET", path(site, version, name, plural)).json()


def until_recorded(site, name, runs):
    """Wait until the cluster has this number of runs, all with their result in the status."""

    def recorded():
        return [RECORDED_ANNOTATION in job["metadata"]["annotations"] for job in site.jobs(name)] == [
            True
        ] * runs

    site.until(f"{runs} recorded runs of {name}", recorded)


def remembered(site, uid):
    """Return the status that the manager keeps in the cluster's Lease."""
    lease = site.plane.get("lease", f"bao-backup-memory-{uid}", site.namespace)
    assert lease["metadata"]["ownerReferences"][0]["uid"] == uid
    return json.loads(lease["metadata"]["annotations"][STATE_ANNOTATION])["status"]


def is_refused(site, name):
    """Return whether the policy keeps the manager's account from annotating the cluster."""
    manager = f"--as=system:serviceaccount:{site.namespace}:{ACCOUNT}"
    try:
        site.plane.kubectl("annotate", "-n", site.namespace, "baoc", name, "a=b", "--dry-run=server", manager)
    except HarnessError as error:
        return REFUSAL in str(error)
    return False


def test_if_a_policy_forbids_annotating_clusters_backups_continue_with_state_in_a_lease(site):
    """The manager's state moves from its annotation into the Lease.

    A trigger annotation that the manager cannot remove starts only one backup, even after a restart.
    """
    existing_operator.install(site.plane)
    uid = add(site, OLD, "bao")
    earlier = json.dumps({"uid": uid, "status": {"successfulBackups": 7}})
    site.change({"metadata": {"annotations": {STATE_ANNOTATION: earlier, TRIGGER_ANNOTATION: "first"}}})
    with secret_policy(site.plane, site.namespace):
        site.until("the policy", lambda: is_refused(site, "bao"), every=0.5)
        with site.managed():
            until_recorded(site, "bao", 1)
            site.until("the event", lambda: site.event_messages("TriggerNotCleared"))
        assert REFUSAL in site.event_messages("TriggerNotCleared")[0]
        assert site.cluster()["metadata"]["annotations"] == {
            STATE_ANNOTATION: earlier,
            TRIGGER_ANNOTATION: "first",
        }
        assert "operationLock" not in site.status()
        assert remembered(site, uid)["successfulBackups"] == 8

        with site.managed():
            site.until(
                "the next manager to see it", lambda: len(site.event_messages("TriggerNotCleared")) == 2
            )
            assert len(site.jobs()) == 1
            answer = trigger(site, "--wait")
            assert answer.code == 0, answer.err
            until_recorded(site, "bao", 2)
        assert remembered(site, uid)["successfulBackups"] == 9
        assert remembered(site, uid)["lastSuccessfulBackup"]["key"] in answer.out


def test_both_api_groups_are_managed_and_a_cluster_in_both_is_backed_up_once(site):
    """The OpenBao operator's old and new API groups are both installed.

    Backups, restores and commands use the document's group. For a cluster in both, the new group wins.
    """
    existing_operator.install(site.plane)
    with new_group(site.plane):
        add(site, OLD, "old", annotations={TRIGGER_ANNOTATION: "please"})
        triggered = {f"{NEW_GROUP}/trigger-backup": "please"}
        add(site, NEW, "new", annotations=triggered, restore=FINISHED, blueGreen={"blueRevision": "4f2a"})
        _, moved = (
            add(site, version, "both", annotations={TRIGGER_ANNOTATION: "please"}) for version in (OLD, NEW)
        )
        with site.managed():
            for name in ("old", "new", "both"):
                until_recorded(site, name, 1)
            assert site.jobs("both")[0]["metadata"]["annotations"][CLUSTER_UID] == moved
            assert read(site, OLD, "both")["status"] == {"phase": "Running"}
            assert OLD in site.event_messages("DocumentInBothGroups", "both")[0]

            (job,), new = site.jobs("new"), read(site, NEW, "new")
            assert job["metadata"]["ownerReferences"][0]["apiVersion"] == NEW
            assert "https://new-4f2a-0.new." in json.dumps(job["spec"])
            assert new["metadata"]["annotations"].keys() == {STATE_ANNOTATION}
            assert new["status"]["backup"]["latestSnapshot"] == {
                "digest": f"sha256:{pod_fates.SHA256}",
                "clusterID": pod_fates.CLUSTER_ID,
                "version": "2.4.4",
                "size": pod_fates.SIZE,
            }

            answer = trigger(site, "--wait", name="both")
            assert answer.code == 0, answer.err
            until_recorded(site, "both", 2)

            site.patch(path(site, NEW, "new"), {"spec": {"restore": {"jwtAuthRole": "restore"}}})
            answer = restore(site, "--latest", "--deadline", "6h", "--yes", name="new")
            assert answer.code == 1
            for words in (
                "source.latest",
                "activeDeadlineSeconds",
                new["status"]["backup"]["lastBackupName"],
            ):
                assert words in answer.err
            answer = restore(site, "--key", KEY, "--yes", name="new")
            assert answer.code == 0, answer.err
            (made,) = read(site, NEW, "", "openbaorestores")["items"]
            assert made["status"]["phase"] == "Completed"
            assert made["spec"]["source"] == {"key": KEY, "target": new["spec"]["backup"]["target"]}
            site.node.decide(site.namespace, "new", pod_fates.Fails("RestoreRefused", "other keys", 4))
            answer = restore(site, "--key", KEY, "--yes", name="new")
            assert (answer.code, "RestoreFailed: other keys" in answer.err) == (RestoreError.exit_code, True)
            listed = command(
                "status", "--kubernetes", "--namespace", site.namespace, kubeconfig=site.plane.kubeconfig
            )
        rows = [line.split()[0] for line in listed.out.splitlines() if line.startswith(site.namespace)]
        assert rows[:3] == [f"{site.namespace}/{name}" for name in ("both", "new", "old")], listed
