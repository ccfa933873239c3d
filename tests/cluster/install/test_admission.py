"""The chart's admission policies on a real API server refuse the known attacks."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest
from tests.adapters.kubernetes.manifests.expected import RESTORES, expected
from tests.cluster.crds.server import with_our_crds
from tests.cluster.install.escalations import ACCOUNT, ESCALATIONS, JOB, MEMORY, POLICY, Change, changed
from tests.core.admission.cases import ADMITTED, REFUSED, REFUSED_RESTORES
from tests.core.documents.samples import document, restore_document
from tests.deploy.rendering import Object, render, the_only
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

from bao_backup.adapters.kubernetes.api.objects import RECORDED_ANNOTATION, RELEASED_ANNOTATION

pytestmark = pytest.mark.servers

OWN, TEAM = "guarded-manager", "guarded-team"
IMAGE = JOB["spec"]["template"]["spec"]["containers"][0]["image"]
#: A cluster that the policies would refuse. It is stored before they are installed.
EARLIER = "earlier"


class Guarded(NamedTuple):
    """A control plane with the chart's policies in force."""

    plane: ControlPlane
    #: The user name of the manager's ServiceAccount.
    manager: str

    def refusal(self, what: Object, namespace: str = TEAM, *, user: str = "") -> str:
        """Return the API server's reason for refusing the object, or "" if it would be accepted."""
        body = json.loads(json.dumps(what))
        body["metadata"]["namespace"] = namespace
        api = "api/v1" if body["apiVersion"] == "v1" else f"apis/{body['apiVersion']}"
        resource = re.sub("y$", "ie", body["kind"].lower()) + "s"
        path = f"/{api}/namespaces/{namespace}/{resource}?dryRun=All&fieldValidation=Strict"
        answer = self.plane.request("POST", path, body, user=user)
        assert answer.status != 404, path
        return "" if answer.status == 201 else str(answer.json()["message"])


@pytest.fixture(scope="module")
def guarded(control_plane: ControlPlane) -> Iterator[Guarded]:
    """An installation for all namespaces, in which the manager's token has the widest permissions."""
    with_our_crds(control_plane)
    for name in (OWN, TEAM):
        control_plane.create_namespace(name)
    control_plane.apply(document(REFUSED[0][0] | {"metadata.name": EARLIER, "metadata.namespace": TEAM}))
    repository, _, tag = IMAGE.rpartition(":")
    values = {
        "image": {"repository": repository, "tag": tag},
        "allNamespaces": True,
        "crds": {"install": False},
        "replicas": 0,
    }
    objects = render(values, release="guarded", namespace=OWN)
    control_plane.apply(objects)
    account = the_only(objects, "ServiceAccount")["metadata"]["name"]
    found = Guarded(control_plane, f"system:serviceaccount:{OWN}:{account}")

    def refusals() -> Iterator[str]:
        """Yield the response to each forbidden object, because the policies take effect one by one."""
        yield found.refusal(document(REFUSED[0][0]))
        yield found.refusal(restore_document(REFUSED_RESTORES[0][0]))
        for body, _, change in ESCALATIONS:
            yield found.refusal(changed(body, change), user=found.manager)

    wait_until(
        "the policies", lambda: all("ValidatingAdmissionPolicy" in each for each in refusals()), seconds=60
    )
    yield found
    control_plane.delete("openbaoclusters", EARLIER, TEAM)
    listed = {"apiVersion": "v1", "kind": "List", "items": objects}
    control_plane.kubectl("delete", "--ignore-not-found", "--wait=true", "-f", "-", stdin=json.dumps(listed))


@pytest.mark.parametrize("what", [case for case, _ in REFUSED], ids=str)
def test_the_admission_policy_refuses_a_cluster_that_the_allowlist_does_not_permit(
    guarded: Guarded, what: dict[str, Any]
) -> None:
    """Examples are a foreign image, other people's Secrets, and internal addresses.

    The documents are shared with the tests of the manager's own allowlist.
    """
    assert "ValidatingAdmissionPolicy" in guarded.refusal(document(what))


@pytest.mark.parametrize("what", [case for case, _ in REFUSED_RESTORES], ids=str)
def test_the_admission_policy_refuses_a_restore_that_the_allowlist_does_not_permit(
    guarded: Guarded, what: dict[str, Any]
) -> None:
    """Examples are a foreign image, other people's Secrets, and an internal address.

    The documents are shared with the tests of the manager's own allowlist.
    """
    assert "ValidatingAdmissionPolicy" in guarded.refusal(restore_document(what))


@pytest.mark.parametrize("what", ADMITTED, ids=str)
def test_the_admission_policy_accepts_an_ordinary_cluster(guarded: Guarded, what: dict[str, Any]) -> None:
    """The namespace is `default`, because the documents' Service names refer to it."""
    assert guarded.refusal(document(what), "default") == ""


def test_metadata_updates_are_admitted_but_forbidden_spec_updates_are_refused(guarded: Guarded) -> None:
    """The chart's admission policies refuse a cluster's forbidden image even from an administrator.

    The manager may annotate a cluster, but not edit its spec.
    """
    plane = guarded.plane
    old = document({"metadata.name": "old", "metadata.namespace": TEAM})
    plane.apply(old)
    patch = ("patch", "openbaoclusters", "old", "-n", TEAM, "--type=merge", "--dry-run=server", "-p")
    try:
        plane.kubectl(*patch, '{"metadata": {"labels": {"a": "b"}}}')
        with pytest.raises(HarnessError, match=r"allowed\.images"):
            plane.kubectl(*patch, '{"spec": {"backup": {"image": "registry.example/attacker:1"}}}')
        with pytest.raises(HarnessError, match="does not change what documents ask for"):
            plane.kubectl(*patch, '{"spec": {"backup": {"suspend": true}}}', "--as", guarded.manager)
        plane.kubectl(*patch, '{"metadata": {"annotations": {"a": "b"}}}', "--as", guarded.manager)
    finally:
        plane.delete("openbaoclusters", "old", TEAM)


def test_a_forbidden_cluster_from_before_the_policies_can_still_be_labelled(guarded: Guarded) -> None:
    """The chart's admission policies let its finalizers change too.

    A change of its spec is checked in full, and is refused because of the image that it already had.
    """
    patch = ("patch", "openbaoclusters", EARLIER, "-n", TEAM, "--type=merge", "--dry-run=server", "-p")
    guarded.plane.kubectl(*patch, '{"metadata": {"labels": {"a": "b"}, "finalizers": ["example.com/a"]}}')
    with pytest.raises(HarnessError, match=r"allowed\.images"):
        guarded.plane.kubectl(*patch, '{"spec": {"backup": {"suspend": true}}}')


@pytest.mark.parametrize("body", [ACCOUNT, POLICY, JOB, MEMORY], ids=["account", "policy", "job", "memory"])
def test_the_manager_may_create_the_unmodified_objects_of_a_backup(guarded: Guarded, body: Object) -> None:
    """The chart's admission policies admit its ServiceAccount, NetworkPolicy, Job and state Lease."""
    assert guarded.refusal(body, user=guarded.manager) == ""


@pytest.mark.parametrize(
    ("body", "change"),
    [(body, change) for body, _, change in ESCALATIONS],
    ids=[what for _, what, _ in ESCALATIONS],
)
def test_the_policies_refuse_each_privilege_escalation_that_is_tried_as_the_manager(
    guarded: Guarded, body: Object, change: Change
) -> None:
    """Examples are a Job with another image, with the node's network, or with the root token's Secret.

    The chart's admission policies do not refuse the same objects from an administrator.
    """
    wanted = changed(body, change)
    assert "ValidatingAdmissionPolicy" in guarded.refusal(wanted, user=guarded.manager)
    assert "ValidatingAdmissionPolicy" not in guarded.refusal(wanted)


def test_the_manager_may_create_release_cancel_and_delete_a_restores_job(guarded: Guarded) -> None:
    """The chart's admission policies admit each step. To release a Job is to unsuspend it."""
    plane = guarded.plane
    cluster = document({"metadata.name": "restored", "metadata.namespace": TEAM})
    plane.apply(cluster)
    uid = plane.get("openbaoclusters", "restored", TEAM)["metadata"]["uid"]
    job = changed(expected("own", RESTORES)[-1], lambda each: each["metadata"].update(namespace=TEAM))
    job["metadata"]["ownerReferences"][0].update(name="restored", uid=uid)
    name, as_manager = job["metadata"]["name"], ("-n", TEAM, "--as", guarded.manager)
    try:
        plane.kubectl("create", *as_manager, "-f", "-", stdin=json.dumps(job))
        for change in (
            {"metadata": {"annotations": {RELEASED_ANNOTATION: "true"}}, "spec": {"suspend": False}},
            {"spec": {"activeDeadlineSeconds": 1}},
            {
                "metadata": {"annotations": {RECORDED_ANNOTATION: "true"}},
                "spec": {"ttlSecondsAfterFinished": 86400},
            },
        ):
            plane.kubectl("patch", "job", name, "--type=merge", "-p", json.dumps(change), *as_manager)
        plane.kubectl("delete", "job", name, *as_manager)
    finally:
        plane.delete("openbaoclusters", "restored", TEAM)


def test_the_manager_may_not_create_a_job_in_kube_system(guarded: Guarded) -> None:
    """This matters because accounts in that namespace have permissions on the whole Kubernetes cluster."""
    assert "nothing to do in this namespace" in guarded.refusal(JOB, "kube-system", user=guarded.manager)


def test_the_manager_may_not_patch_or_delete_a_job_that_is_not_its_own(guarded: Guarded) -> None:
    theirs = changed(
        JOB, lambda job: job["metadata"].update(name="theirs", namespace=TEAM, labels={"app": "theirs"})
    )
    theirs["spec"]["suspend"] = True
    theirs["metadata"].pop("ownerReferences")  # without its owner, the Job would be garbage-collected
    guarded.plane.apply(theirs)
    try:
        as_manager = ("-n", TEAM, "--dry-run=server", "--as", guarded.manager)
        for attempt in (("delete",), ("patch", "-p", '{"spec":{"suspend":false}}')):
            with pytest.raises(HarnessError, match="only objects of its own"):
                guarded.plane.kubectl(attempt[0], "job", "theirs", *attempt[1:], *as_manager)
    finally:
        guarded.plane.delete("job", "theirs", TEAM)
