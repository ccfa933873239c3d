"""The condition `Ready`, as kubectl reads it, beside the conditions of another operator."""

import pytest
from tests.cluster.operator.site import SELDOM
from tests.harness.kubernetes import existing_operator

from bao_backup.adapters.kubernetes.api.objects import STATE_ANNOTATION

pytestmark = pytest.mark.servers


def theirs(kind):
    """A condition of another operator, with one of our reasons."""
    moment = "2026-01-01T00:00:00Z"
    return {"type": kind, "status": "True", "reason": "Healthy", "message": "", "lastTransitionTime": moment}


def conditions(site, name="bao"):
    """`status.conditions`, by type."""
    return {each["type"]: each for each in site.status(name).get("conditions", ())}


def reason(site, name="bao"):
    """Return the reason of the condition `Ready`."""
    return conditions(site, name).get("Ready", {}).get("reason")


def test_kubectl_shows_ready_true_when_healthy_and_false_once_a_backup_is_overdue(site):
    """`kubectl wait` works with the condition, which turns False through the passing of time alone."""
    site.add(trigger="please")
    site.add("late", objectives={"maxAge": "3s"})
    with site.managed():
        site.plane.kubectl("-n", site.namespace, "wait", "--for=condition=Ready", "baoc/bao", "--timeout=6m")
        site.until("both", lambda: (reason(site), reason(site, "late")) == ("Healthy", "BackupOverdue"))
        head, *rows = site.plane.kubectl("-n", site.namespace, "get", "baoc").splitlines()
        assert [line.split()[-3:-1] for line in (head, *rows)] == [
            ["READY", "REASON"],
            ["True", "Healthy"],
            ["False", "BackupOverdue"],
        ]
        site.change({"spec": {"backup": {"objectives": None}}}, "late")
        site.until("the finding to clear", lambda: reason(site, "late") == "AwaitingFirstBackup")
        assert conditions(site, "late")["Ready"]["observedGeneration"] == 2


def test_with_ready_severity_critical_only_critical_findings_make_ready_false(site):
    """Helm and Flux wait for `Ready`, and a suspended schedule must not fail their rollout."""
    site.add(suspend=True)
    site.add("late", objectives={"maxAge": "3s"})

    def ready(name):
        return conditions(site, name).get("Ready", {}).get("status"), reason(site, name)

    with site.managed():
        site.until("the default", lambda: ready("bao") == ("False", "Suspended"))
        annotate = ("-n", site.namespace, "annotate", "baoc", "--all")
        site.plane.kubectl(*annotate, "openbao.org/ready-severity=critical")
        site.until("the warning not to count", lambda: ready("bao") == ("True", "Suspended"))
        site.until("the critical finding", lambda: ready("late") == ("False", "BackupOverdue"))


def test_our_ready_condition_is_added_without_replacing_another_operators_conditions(site):
    """If that operator has its own `Ready`, or the cluster has no backups, we add no condition."""
    existing_operator.install(site.plane)
    others = {"shared": [theirs("Available")], "taken": [theirs("Ready")], "plain": [theirs("Available")]}
    for name, written in others.items():
        document = site.document(name, SELDOM)
        document["spec"] |= {"version": "2.7.0", "image": "openbao:2.7.0", "tls": {"enabled": True}}
        document["spec"] |= {"storage": {"size": "1Gi"}}
        del document["spec"]["connection"]
        if name == "plain":
            del document["spec"]["backup"]
        site.create(document)
        site.set_status({"phase": "Running", "conditions": written}, name)
    with site.managed():
        site.until("our condition", lambda: reason(site, "shared") == "AwaitingFirstBackup")
        site.until("the status", lambda: site.backup("taken"))
        # The other operator's CRD prunes our status, so the manager keeps it in an annotation.
        site.until(
            "the memory",
            lambda: STATE_ANNOTATION in site.cluster("shared")["metadata"].get("annotations", ()),
        )
        site.until_at_rest(quiet=1)
    assert site.status("shared")["conditions"][:-1] == others["shared"]
    assert [site.status(name)["conditions"] for name in ("taken", "plain")] == [
        others["taken"],
        others["plain"],
    ]
