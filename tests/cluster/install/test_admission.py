"""The chart's admission policies on a real API server refuse the known attacks."""

from __future__ import annotations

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


class Guarded(NamedTuple):
    """A control plane with the chart's policies in force."""

    plane: ControlPlane
    #: The manager's account, as a user.
    manager: str

    def refusal(self, what: Object, namespace: str = TEAM, *, user: str = "") -> str:
        """The API server's refusal of the object. Empty if it would be accepted."""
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
    """An install for all namespaces: the most that a manager's token can be worth."""
    with_our_crds(control_plane)
    for name in (OWN, TEAM):
        control_plane.create_namespace(name)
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
        """Each policy comes into force on its own."""
        yield found.refusal(document(REFUSED[0][0]))
        yield found.refusal(restore_document(REFUSED_RESTORES[0][0]))
        for body, _, change in ESCALATIONS:
            yield found.refusal(changed(body, change), user=found.manager)

    wait_until(
        "the policies", lambda: all("ValidatingAdmissionPolicy" in each for each in refusals()), seconds=60
    )
    yield found
    listed = {"apiVersion": "v1", "kind": "List", "items": objects}
    control_plane.kubectl("delete", "--ignore-not-found", "--wait=true", "-f", "-", stdin=json.dumps(listed))


@pytest.mark.parametrize("what", [case for case, _ in REFUSED], ids=str)
def test_a_cluster_that_asks_for_more_is_not_stored(guarded: Guarded, what: dict[str, Any]) -> None:
    """The same documents that the manager refuses."""
    assert "ValidatingAdmissionPolicy" in guarded.refusal(document(what))


@pytest.mark.parametrize("what", [case for case, _ in REFUSED_RESTORES], ids=str)
def test_a_restore_that_asks_for_more_is_not_stored(guarded: Guarded, what: dict[str, Any]) -> None:
    """The same for restores."""
    assert "ValidatingAdmissionPolicy" in guarded.refusal(restore_document(what))


@pytest.mark.parametrize("what", ADMITTED, ids=str)
def test_an_ordinary_document_is_stored(guarded: Guarded, what: dict[str, Any]) -> None:
    """In the namespace that its Services are named by."""
    assert guarded.refusal(document(what), "default") == ""


def test_what_is_there_can_still_be_labelled(guarded: Guarded) -> None:
    """A document from before the policies keeps its finalizers and labels; its specification is judged."""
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


@pytest.mark.parametrize("body", [ACCOUNT, POLICY, JOB, MEMORY], ids=["account", "policy", "job", "memory"])
def test_the_manager_makes_a_backup_s_objects(guarded: Guarded, body: Object) -> None:
    """The policies allow them unchanged."""
    assert guarded.refusal(body, user=guarded.manager) == ""


@pytest.mark.parametrize(
    ("body", "change"),
    [(body, change) for body, _, change in ESCALATIONS],
    ids=[what for _, what, _ in ESCALATIONS],
)
def test_the_manager_s_token_makes_nothing_else(guarded: Guarded, body: Object, change: Change) -> None:
    """An administrator may create the same object, because only the account is limited."""
    wanted = changed(body, change)
    assert "ValidatingAdmissionPolicy" in guarded.refusal(wanted, user=guarded.manager)
    assert "ValidatingAdmissionPolicy" not in guarded.refusal(wanted)


def test_the_manager_carries_a_restore_through(guarded: Guarded) -> None:
    """It may create, release, end and delete the Job."""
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


def test_the_manager_s_token_is_worth_nothing_in_kube_system(guarded: Guarded) -> None:
    """Accounts in this namespace have rights on the whole cluster."""
    assert "nothing to do in this namespace" in guarded.refusal(JOB, "kube-system", user=guarded.manager)


def test_the_manager_leaves_other_people_s_jobs_alone(guarded: Guarded) -> None:
    """It neither changes nor deletes them."""
    theirs = changed(
        JOB, lambda job: job["metadata"].update(name="theirs", namespace=TEAM, labels={"app": "theirs"})
    )
    theirs["spec"]["suspend"] = True
    theirs["metadata"].pop("ownerReferences")  # the owner is not there: it would go at once
    guarded.plane.apply(theirs)
    try:
        as_manager = ("-n", TEAM, "--dry-run=server", "--as", guarded.manager)
        for attempt in (("delete",), ("patch", "-p", '{"spec":{"suspend":false}}')):
            with pytest.raises(HarnessError, match="only objects of its own"):
                guarded.plane.kubectl(attempt[0], "job", "theirs", *attempt[1:], *as_manager)
    finally:
        guarded.plane.delete("job", "theirs", TEAM)
