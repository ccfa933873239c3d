"""How commands judge a manager on Kubernetes from the Leases and Deployments that their user may read."""

import pytest
from tests.core.health.test_manager import lease, seen
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, SECOND, World

from bao_backup.core.health.manager import Installation, ObservedDeployment, assess_installation

READY = ObservedDeployment(
    namespace="system",
    name="m-bao-backup",
    release="m",
    version="0.3.0",
    namespaces=("a",),
    account="m",
    uses_lease=True,
    replicas=2,
    ready_replicas=2,
    unavailable_since=None,
    permitted={"a": True},
)
ALONE = READY._replace(uses_lease=False)
DENIED = READY._replace(permitted={"a": False})
HELD = [lease(SECOND, "a")]
CASES = {
    "installed": (Installation(HELD, [READY]), "good"),
    "only the Lease is visible": (Installation(HELD, [], ["deployments"]), "good"),
    "without a Lease": (Installation([], [ALONE]), "good"),
    "beside the Lease of an earlier install": (Installation([lease(DAY)], [ALONE]), "good"),
    "another manager has the Role": (Installation(HELD, [DENIED, READY._replace(name="b")]), "good"),
    "no Role": (Installation(HELD, [DENIED]), "DocumentsUnreadable"),
    "no ClusterRole": (
        Installation(HELD, [READY._replace(namespaces=(), permitted={"": False})]),
        "DocumentsUnreadable",
    ),
    "ready pods that do not renew": (Installation([lease(DAY)], [READY]), "ManagerDown"),
    "uninstalled": (Installation(uninstalled="system/m"), "ManagerDown"),
    "uninstalled a second ago": (
        Installation([lease(SECOND)], uninstalled="system/bao-backup"),
        "ManagerDown",
    ),
    "replaced by another manager": (Installation([lease(SECOND)], uninstalled="system/m"), "good"),
    "scaled to zero": (Installation([], [ALONE._replace(replicas=0, ready_replicas=0)]), "ManagerDown"),
    "crashing": (
        Installation([], [ALONE._replace(ready_replicas=0, unavailable_since=MIDNIGHT - HOUR)]),
        "ManagerDown",
    ),
    "starting": (
        Installation([], [ALONE._replace(ready_replicas=0, unavailable_since=MIDNIGHT - SECOND)]),
        "not checked",
    ),
    "nothing is visible": (Installation(unlistable=["leases", "deployments"]), "not checked"),
    "no trace": (Installation(), "not checked"),
    "of another namespace": (Installation([lease(SECOND, "b")]), "not checked"),
}


def judge(installation, *, has_status=True, options=()):
    """Return the assessment of the installation for one cluster in the namespace "a"."""
    world = World()
    if has_status:
        world.settle()
    return assess_installation(installation, seen(world), (), MIDNIGHT, {}, options)


@pytest.mark.parametrize("case", CASES)
def test_a_manager_is_judged_healthy_down_or_denied_by_its_leases_and_deployments(case):
    """Both an alarm and an all-clear need evidence. Without it, the manager is reported as not checked.

    A manager that is denied access to the documents is reported as DocumentsUnreadable.
    """
    installation, expected = CASES[case]
    fleet = judge(installation)
    verdicts = [finding.code for finding in fleet.findings] + ["not checked"] * len(fleet.unchecked)
    assert (verdicts or ["good"]) == [expected]


def test_with_only_a_lease_and_no_status_the_managers_role_is_reported_unchecked():
    """A held Lease does not show that the manager may read documents.

    A ready Deployment removes the doubt.
    """
    ((_, doubt),) = judge(Installation(HELD, [], ["deployments"]), has_status=False).unchecked
    assert "helm upgrade --reuse-values" in doubt
    assert not judge(Installation(HELD, [READY]), has_status=False).unchecked


def test_the_remedy_for_a_missing_role_is_helm_upgrade_or_reapplying_the_manifests():
    """The Helm command gets the user's kube context. Without a Helm release, the manifests are named."""
    (finding,) = judge(Installation(HELD, [DENIED]), options=("--kube-context", "a b")).findings
    assert finding.remedy.endswith(
        ": helm upgrade m deploy/chart --namespace system --reuse-values --kube-context 'a b'"
    )
    (finding,) = judge(Installation(HELD, [DENIED._replace(release="")])).findings
    assert "apply the manifests of system/m-bao-backup again" in finding.remedy
