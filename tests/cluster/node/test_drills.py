"""Drills on a real node: a real OpenBao in a `restricted` pod, in its own network namespace."""

import base64
import os
from typing import Any

import pytest
from tests.cluster.node.site import NodeSite
from tests.cluster.operator.program import Operator
from tests.harness.node import image
from tests.harness.node.node import Node

pytestmark = pytest.mark.servers

SERVER = "localhost/openbao:test"
KEYS = {"secretRef": {"name": "drill-keys"}}
OTHER_KEYS = {"secretRef": {"name": "other-keys"}}
#: For each cluster: its drill's settings, and the expected status and text of the condition.
DRILLS: dict[str, tuple[dict[str, Any], str, str]] = {
    "answers": ({"unseal": KEYS, "canaries": [{"path": "secret/filling/0"}]}, "True", ": Answered on "),
    "other-keys": ({"unseal": OTHER_KEYS}, "False", "open "),
    "forgets": ({"unseal": KEYS, "canaries": [{"path": "secret/gone"}]}, "False", "there is no such secret"),
}
#: The cluster whose drill cannot start.
UNPREPARED = "unprepared"


@pytest.fixture(scope="module")
def site(
    node_site: NodeSite, manager: Operator, real_node: Node, tmp_path_factory: pytest.TempPathFactory
) -> NodeSite:
    """Clusters that are backed up and drilled at the same time."""
    assert manager.running
    tar = tmp_path_factory.mktemp("image") / "server.tar"
    real_node.image_import(image.server_image(tar, name=SERVER, program=node_site.openbao.binary))
    node_site.secret("drill-keys", {"unseal-keys": node_site.openbao.unseal_key})
    node_site.secret("other-keys", {"unseal-keys": base64.b64encode(os.urandom(32)).decode()})
    drills = {name: drill for name, (drill, *_) in DRILLS.items()}
    drills[UNPREPARED] = {"server": {"image": SERVER, "seccompProfile": "not-there.json"}}
    for name, drill in drills.items():
        node_site.add(name, restoreTest={"everySuccessfulBackups": 1, "server": {"image": SERVER}, **drill})
        node_site.trigger_backup(name)
    return node_site


@pytest.mark.parametrize("name", DRILLS)
def test_a_drill_sets_restore_proven_to_true_or_to_false_with_the_reason(site: NodeSite, name: str) -> None:
    """Wrong keys and a missing canary fail the drill, and leave no attestation. A passed drill leaves one."""
    _, status, words = DRILLS[name]
    site.until(
        "the drill",
        lambda: site.condition(name, "RestoreProven").get("status") in {"True", "False"},
        seconds=280,
    )
    found = site.condition(name, "RestoreProven")
    assert (found["status"], words in found["message"]) == (status, True), found["message"]
    last = site.backup(name)["restoreTest"]["last"]
    assert last["outcome"] == ("Passed" if status == "True" else "Failed")
    # Wrong keys, or a canary that the backup never had, say nothing about the backup itself.
    assert any(".drilled-" in key for key in site.keys_of(name)) == (status == "True")


def test_a_drill_whose_seccomp_profile_is_missing_fails_with_an_event_that_names_it(site: NodeSite) -> None:
    site.until("the failure", lambda: "DrillFailed" in dict(site.event_summaries(UNPREPARED)), seconds=280)
    assert "not-there.json" in dict(site.event_summaries(UNPREPARED))["DrillFailed"]
