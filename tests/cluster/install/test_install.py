"""An installation of the chart on a real API server, and the permissions of its manager."""

import itertools
import json
from collections.abc import Iterator, Sequence
from copy import deepcopy
from typing import Any, NamedTuple

import pytest
from tests.deploy.installs import INSTALLS, LEASE, RIGHTS
from tests.deploy.rendering import Object, Values, of_kind, pod_of, render, the_only
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tools import manifests

pytestmark = pytest.mark.servers

#: Labels that make the API server refuse, and warn about, pods below the Pod Security level `restricted`.
RESTRICTED = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn", "audit")}
OWN, LOOKED_AFTER, OTHER = "bao-backup", "team-a", "somebody-else"
VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
#: The Prometheus operator's kinds, which this API server does not know.
NOT_HERE = ("ServiceMonitor", "PrometheusRule")

Right = tuple[str, str, str]


class Namespaces(NamedTuple):
    """The control plane, with the namespaces of these tests in it."""

    control_plane: ControlPlane

    def apply(self, objects: Sequence[Object], *arguments: str) -> str:
        """Apply objects. Raises HarnessError if one is refused or causes a warning."""
        listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
        return self.control_plane.kubectl(
            *("apply", "--server-side", "--warnings-as-errors", *arguments, "-f", "-"),
            stdin=json.dumps(listed),
        )

    def install(self, objects: Sequence[Object]) -> None:
        """Apply an installation, and wait until the permissions of each of its roles are in force."""
        self.apply(objects)
        for role in (*of_kind(objects, "Role"), *of_kind(objects, "ClusterRole")):
            rule, namespace = role["rules"][-1], role["metadata"].get("namespace", "")
            right = (rule["apiGroups"][0], rule["resources"][0], rule["verbs"][0])
            names = rule.get("resourceNames", [])[:1]
            self.control_plane.until_allowed(manager_of(objects), right, namespace, *names)

    def remove(self, objects: Sequence[Object]) -> None:
        """Delete objects that `apply` created."""
        listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
        self.control_plane.kubectl(
            "delete", "--ignore-not-found", "--wait=false", "-f", "-", stdin=json.dumps(listed)
        )

    def may(self, user: str, right: Right, namespace: str, name: str = "") -> bool:
        """Return whether a SubjectAccessReview allows the user this request. The namespace "" means all."""
        group, resource, verb = right
        resource, _, part = resource.partition("/")
        attributes = {"group": group, "resource": resource, "subresource": part, "verb": verb}
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {
                "user": user,
                "groups": ["system:serviceaccounts", f"system:serviceaccounts:{OWN}", "system:authenticated"],
                "resourceAttributes": attributes | {"namespace": namespace, "name": name},
            },
        }
        answer = self.control_plane.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
        allowed: bool = answer["status"]["allowed"]
        return allowed

    def rights(self, user: str, namespace: str) -> set[Right]:
        """Return the user's permissions in a namespace, as `kubectl auth can-i --list` shows them."""
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectRulesReview",
            "spec": {"namespace": namespace},
        }
        answer = self.control_plane.kubectl(
            "create", "--as", user, "--validate=false", "-o", "json", "-f", "-", stdin=json.dumps(review)
        )
        return {
            right
            for rule in json.loads(answer)["status"]["resourceRules"]
            for right in itertools.product(rule["apiGroups"], rule["resources"], rule["verbs"])
        }

    def granted(self, objects: Sequence[Object], namespace: str) -> set[Right]:
        """Return the manager's permissions in a namespace, without those that every account has."""
        anybody = f"system:serviceaccount:{OWN}:default"
        return self.rights(manager_of(objects), namespace) - self.rights(anybody, namespace)


def manager_of(objects: Sequence[Object]) -> str:
    """Return the user name of the manager's ServiceAccount."""
    account = the_only(objects, "ServiceAccount")["metadata"]
    return f"system:serviceaccount:{account['namespace']}:{account['name']}"


@pytest.fixture(scope="module")
def namespaces(control_plane: ControlPlane) -> Namespaces:
    """Namespaces in which the level `restricted` is enforced."""
    for name in (OWN, LOOKED_AFTER, "team-b", OTHER, manifests.SAMPLE_NAMESPACE):
        control_plane.create_namespace(name, RESTRICTED)
    return Namespaces(control_plane)


@pytest.fixture(scope="module", params=["wide", "narrow"])
def installed(namespaces: Namespaces, request: pytest.FixtureRequest) -> Iterator[list[Object]]:
    """The objects of an installation for all namespaces, and of one for a single namespace."""
    chosen = {"namespaces": [LOOKED_AFTER]} if request.param == "narrow" else {"allNamespaces": True}
    objects = render({**chosen, "crds": {"install": False}, "replicas": 0}, release=request.param)
    namespaces.install(objects)
    yield objects
    namespaces.remove(objects)


def pod_like(objects: Sequence[Object]) -> Object:
    """Return a pod like that of the manager's Deployment, because Pod Security is enforced only on pods."""
    labels = the_only(objects, "Deployment")["spec"]["template"]["metadata"]["labels"]
    # The Deployment's account may not exist here.
    specification = pod_of(objects) | {"serviceAccountName": "default"}
    specification.pop("priorityClassName", None)
    metadata = {"name": "probe", "namespace": OWN, "labels": labels}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": specification}


@pytest.mark.parametrize("values", INSTALLS.values(), ids=INSTALLS)
def test_the_api_server_accepts_each_chart_configuration_without_a_warning(
    namespaces: Namespaces, values: Values
) -> None:
    """The configurations are the tests' sample sets of Helm values, applied as a dry run.

    The namespaces enforce the Pod Security level `restricted`, so a pod like the manager's is sent too. The
    Prometheus operator's objects are left out, because this API server does not know their kinds.
    """
    objects = [each for each in render(values) if each["kind"] not in NOT_HERE]
    namespaces.apply([*objects, pod_like(objects)], "--dry-run=server", "--force-conflicts")


@pytest.mark.parametrize("setting", ["runAsNonRoot", "allowPrivilegeEscalation", "seccompProfile"])
def test_the_managers_pod_is_refused_if_one_hardening_setting_is_removed(
    namespaces: Namespaces, setting: str
) -> None:
    """This shows that the namespace really enforces the Pod Security level."""
    pod: Any = deepcopy(pod_like(render({})))
    for part in (pod["spec"], pod["spec"]["containers"][0]):
        part["securityContext"].pop(setting, None)
    with pytest.raises(HarnessError, match="violates PodSecurity"):
        namespaces.apply([pod], "--dry-run=server")


def test_the_manager_has_exactly_the_documented_permissions_in_each_namespace(
    namespaces: Namespaces, installed: list[Object]
) -> None:
    wide = bool(of_kind(installed, "ClusterRole"))
    everywhere = RIGHTS if wide else set()
    assert namespaces.granted(installed, LOOKED_AFTER) == RIGHTS
    assert namespaces.granted(installed, OTHER) == everywhere
    assert namespaces.granted(installed, OWN) == everywhere | LEASE


def test_the_manager_has_no_access_to_secrets(namespaces: Namespaces, installed: list[Object]) -> None:
    """Each verb is checked in four namespaces, and across all namespaces."""
    manager = manager_of(installed)
    places = ("", OWN, LOOKED_AFTER, OTHER, "kube-system")
    secrets = [("", "secrets", verb) for verb in VERBS]
    assert [
        (right, place) for right in secrets for place in places if namespaces.may(manager, right, place)
    ] == []
    # This shows that the review can allow a request at all.
    assert namespaces.may(manager, ("", "pods", "list"), LOOKED_AFTER)


def test_the_manager_may_update_its_own_lease_but_not_other_leases(
    namespaces: Namespaces, installed: list[Object]
) -> None:
    """Another Lease in its namespace, and one of the same name in another namespace, are denied."""
    manager = manager_of(installed)
    update = ("coordination.k8s.io", "leases", "update")
    own = the_only(installed, "Deployment")["metadata"]["name"]
    assert namespaces.may(manager, update, OWN, own)
    assert not namespaces.may(manager, update, OWN, "another")
    assert not namespaces.may(manager, update, OTHER, own)


def test_an_install_for_named_namespaces_grants_no_cluster_wide_permissions(namespaces: Namespaces) -> None:
    """No ClusterRoleBinding names the manager, and it has no added permissions in an unlisted namespace."""
    values = {"namespaces": [LOOKED_AFTER, "team-b"], "crds": {"install": False}, "replicas": 0}
    objects = render(values, release="several")
    namespaces.install(objects)
    try:
        bindings = namespaces.control_plane.kubectl("get", "clusterrolebindings", "-o", "json")
        manager = the_only(objects, "ServiceAccount")["metadata"]["name"]
        bound = [
            binding["metadata"]["name"]
            for binding in json.loads(bindings)["items"]
            if any(each.get("name") == manager for each in binding.get("subjects") or ())
        ]
        assert bound == []
        assert namespaces.granted(objects, "team-b") == RIGHTS
        assert namespaces.granted(objects, OTHER) == set()
    finally:
        namespaces.remove(objects)


@pytest.mark.parametrize("name", ["all-namespaces.yaml", "one-namespace.yaml"])
def test_kubectl_applies_the_plain_manifests_without_a_warning(namespaces: Namespaces, name: str) -> None:
    """The test uses client-side apply, as most people do."""
    text = (manifests.MANIFESTS / name).read_text(encoding="utf-8").replace("replicas: 2", "replicas: 0")
    try:
        namespaces.control_plane.kubectl("apply", "--warnings-as-errors", "-f", "-", stdin=text)
    finally:
        kept = [each for each in text.split("\n---\n") if "\nkind: Namespace\n" not in each]
        namespaces.control_plane.kubectl(
            "delete", "--ignore-not-found", "--wait=false", "-f", "-", stdin="\n---\n".join(kept)
        )
