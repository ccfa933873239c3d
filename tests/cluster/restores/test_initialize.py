"""`spec.initialize` and `restore --kubernetes --init` on a real API server, also with an older CRD."""

import json
from copy import deepcopy

import pytest
from tests.cluster.commands.test_restore import add, documents, restore
from tests.cluster.crds.server import CRDS, DEFINITIONS
from tests.cluster.operator.site import RESTORES
from tests.cluster.restores.site import restore_document, restore_jobs, until_phase
from tests.harness.kubernetes import pod_fates

pytestmark = pytest.mark.servers


def initializing(site, name):
    """The document of a restore into empty servers."""
    document = restore_document(site, name, initialize=True)
    del document["spec"]["jwtAuthRole"]
    return document


def install_crd_without_the_field(site):
    """Install the CRD as earlier releases had it. The next test's fixture installs the current one again."""
    (crd,) = (deepcopy(crd) for crd in CRDS if crd["spec"]["names"]["kind"] == "OpenBaoRestore")
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    del spec["properties"]["initialize"]
    rules = spec["x-kubernetes-validations"]
    rules[:] = [rule for rule in rules if "initialize" not in rule["rule"]]
    site.plane.replace(DEFINITIONS, crd)
    dry_run = f"{RESTORES.format(site.namespace)}?dryRun=All"
    site.until(
        "the field to be dropped",
        lambda: "initialize" not in site.plane.create(dry_run, initializing(site, "probe"))["spec"],
    )


def test_restore_init_succeeds_for_a_cluster_without_a_restore_role(site):
    """The plan mentions neither a safety backup nor a restart of standbys."""
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds())
    site.add()
    with site.managed():
        answer = restore(site, "--latest", "--init", "--yes")
    assert answer.code == 0, answer.err
    assert "initialises an empty server" in answer.err
    assert "safety backup" not in answer.err
    assert "standbys" not in answer.err
    (document,) = documents(site)
    assert (document["spec"]["initialize"], document["status"]["phase"]) == (True, "Completed")


def test_with_an_old_crd_that_prunes_initialize_an_init_restore_is_refused(site):
    """The cluster has a role for restores, so the pruned document could overwrite its data.

    `restore --kubernetes --init` creates no document, and one that is applied directly fails as FieldPruned.
    """
    add(site)
    install_crd_without_the_field(site)
    with site.managed():
        refused = restore(site, "--latest", "--init", "--yes")
        assert (refused.code, documents(site)) == (1, [])
        assert "spec.initialize" in refused.error_line
        assert "remove the options" not in refused.error_line
        site.plane.kubectl(
            "apply", "--validate=false", "-f", "-", stdin=json.dumps(initializing(site, "lost"))
        )
        status = until_phase(site, "lost", "Failed")
    assert status["reason"] == "FieldPruned"
    assert "bao-backup crds" in status["message"]
    assert restore_jobs(site) == []
