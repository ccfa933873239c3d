"""Runs that fail on a real node: the status reports each cause, and a run after the repair succeeds.

All failing runs start at the same time, because three of them take two minutes: their pods cannot start.
"""

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from tests.cluster.node.restores import NEW, OLD, RestoreSite
from tests.cluster.node.site import NodeSite
from tests.cluster.operator.program import Operator
from tests.cluster.restores.site import until_phase
from tests.harness.kubernetes import jobs
from tests.harness.node import lost_node
from tests.harness.node.node import Node

pytestmark = pytest.mark.servers

NO_IMAGE = "localhost/none:1"
LITTLE_MEMORY = "16Mi"
#: Seconds until the manager gives up on a pod that cannot start, plus a margin for a busy machine.
GIVEN_UP = 200.0
CLAIM = {
    "volumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "gone"}}],
    "volumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}


@pytest.fixture(scope="module")
def silent_server(real_node: Node) -> Iterator[str]:
    """The URL of a server that accepts connections, but never answers."""
    with socket.create_server((real_node.address, 0), backlog=64) as server:
        yield f"https://{real_node.address}:{server.getsockname()[1]}"


def to(address: str) -> dict[str, Any]:
    """A `spec.connection` with this address alone."""
    return {"addresses": [address], "caSecretRef": {"name": "bao-ca"}}


@pytest.fixture(scope="module")
def restores(node_site: NodeSite, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RestoreSite]:
    """The login and the data for the restore of `unmounted`."""
    folder = tmp_path_factory.mktemp("restores")
    site = RestoreSite(node_site, folder)
    site.allow_as_printed("unmounted", folder / "pasted")
    site.openbao.write_secret("changed", OLD)
    yield site
    site.close()


@pytest.fixture(scope="module")
def site(node_site: NodeSite, manager: Operator, restores: RestoreSite, silent_server: str) -> NodeSite:
    """A cluster for each failure. All runs are requested at once."""
    assert manager.running
    node_site.add(
        "unmounted",
        trigger="please",
        target={"provider": "file", "path": "/backups"},
        jobTemplate=CLAIM,
        secondaryTargets=[{"name": "spare", "fallback": True, "target": node_site.with_keys()}],
        spec=restores.role_of("unmounted"),
    )
    node_site.add("no-image", trigger="please", image=NO_IMAGE)
    forgotten = node_site.target(credentialsSecretRef={"name": "forgotten"})
    node_site.add("no-secret", trigger="please", target=forgotten)
    wrong = node_site.trust("wrong-role") | {"role": "nobody"}
    node_site.add("wrong-role", trigger="please", auth=wrong)
    limits = {"limits": {"memory": LITTLE_MEMORY}, "requests": {"memory": LITTLE_MEMORY}}
    node_site.add("little-memory", trigger="please", jobTemplate={"resources": limits})
    node_site.add(
        "too-slow",
        trigger="please",
        # The pod must start within a quarter of this deadline.
        activeDeadlineSeconds=180,
        spec={"connection": to(silent_server)},
    )
    return node_site


def failed(site: NodeSite, name: str, reason: str, seconds: float = 120) -> str:
    """Check that status, condition and event all give this reason for the only run. Return the message."""
    backup = site.until_over(name, seconds=seconds)
    message: str = backup["lastFailureMessage"]
    assert backup["lastFailureReason"] == reason, message
    assert backup["lastFailureTime"] >= backup["lastAttemptTime"]
    assert "lastSuccessfulBackup" not in backup
    ready = site.condition(name, "BackupReady")
    assert (ready["status"], ready["reason"]) == ("False", reason)
    site.until("the event", lambda: "BackupFailed" in dict(site.event_summaries(name)))
    assert dict(site.event_summaries(name))["BackupFailed"] == f"{reason}: {message}"
    assert site.keys_of(name) == []
    return message


def succeeds(site: NodeSite, name: str) -> None:
    """Request another backup, and check that it succeeds and can be verified."""
    site.trigger_backup(name, "again")
    backup = site.until_over(name, runs=2)
    assert backup["consecutiveFailures"] == 0
    assert site.condition(name, "BackupReady")["status"] == "True"
    site.proven(name)


def test_a_wrong_role_fails_as_login_failed_and_the_run_after_a_fix_succeeds(site: NodeSite) -> None:
    """The status has the executor's message, which names the method, the mount and the server."""
    message = failed(site, "wrong-role", "LoginFailed")
    assert f"{site.openbao.addresses[0]} with jwt at auth/jwt-operator: the server returned 4" in message
    site.change("wrong-role", {"spec": {"backup": {"auth": site.trust("wrong-role")}}})
    succeeds(site, "wrong-role")


def test_an_oom_killed_run_fails_as_out_of_memory_and_names_the_limit(site: NodeSite) -> None:
    """A killed container leaves no result of its own. Without the limit, the next run succeeds."""
    message = failed(site, "little-memory", "OutOfMemory")
    assert f"its memory limit of {LITTLE_MEMORY}" in message
    site.change("little-memory", {"spec": {"backup": {"jobTemplate": None}}})
    succeeds(site, "little-memory")


def test_a_run_against_an_unresponsive_server_fails_as_no_leader_before_its_deadline(
    site: NodeSite, silent_server: str
) -> None:
    """The executor exits before Kubernetes deletes its pod, so that it can report the reason."""
    message = failed(site, "too-slow", "NoLeader", GIVEN_UP)
    assert f"{silent_server}: no response" in message
    connection = {"addresses": site.openbao.addresses}
    site.change("too-slow", {"spec": {"connection": connection, "backup": {"activeDeadlineSeconds": 600}}})
    succeeds(site, "too-slow")


@pytest.mark.thorough
def test_a_missing_image_fails_the_run_as_image_not_found_with_the_images_name(site: NodeSite) -> None:
    """After the image is corrected, the next run succeeds.

    The test has to wait, since the manager gives up on the pod only after two minutes.
    """
    message = failed(site, "no-image", "ImageNotFound", GIVEN_UP)
    assert f'"{NO_IMAGE}"' in message
    assert f'"{NO_IMAGE}"' in dict(site.event_summaries("no-image"))["PodCannotStart"]
    site.change("no-image", {"spec": {"backup": {"image": None}}})
    succeeds(site, "no-image")


@pytest.mark.thorough
def test_a_missing_secret_fails_the_run_as_secret_not_found_with_the_secrets_name(site: NodeSite) -> None:
    """Once the Secret exists, the next run succeeds.

    The test has to wait, since the manager gives up on the pod only after two minutes.
    """
    message = failed(site, "no-secret", "SecretNotFound", GIVEN_UP)
    assert '"forgotten"' in message
    assert '"forgotten"' in dict(site.event_summaries("no-secret"))["PodCannotStart"]
    site.secret("forgotten", {**site.keys, "caCert": site.ca})
    succeeds(site, "no-secret")


def test_if_the_primarys_volume_claim_is_missing_the_fallback_takes_the_backup(
    site: NodeSite, restores: RestoreSite
) -> None:
    """This happens in the same slot, and a restore from the fallback does not wait for the claim."""
    backup = site.until_over("unmounted", runs=2, seconds=GIVEN_UP)
    assert (backup["lastSuccessfulBackup"]["target"], backup["consecutiveFailures"]) == ("spare", 0)
    works = site.condition("unmounted", "PrimaryTargetWorks")
    assert (works["status"], works["reason"]) == ("False", "Unschedulable"), works["message"]
    assert len({job["metadata"]["annotations"]["openbao.org/slot"] for job in site.jobs("unmounted")}) == 1

    site.openbao.write_secret("changed", NEW)
    restores.restore("back", "unmounted", {"latest": True, "targetName": "spare"})
    status = until_phase(restores, "back", "Completed", seconds=120)
    assert (status["snapshotKey"], site.openbao.read_secret("changed")) == (backup["lastBackupName"], OLD)
    assert status["safetyBackupKey"] in site.keys_of("unmounted")


@contextmanager
def out_of_service(site: NodeSite, node: Node) -> Iterator[None]:
    """Taint a lost node as out of service. Only then does Kubernetes remove its pods without it.

    https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown
    """
    taint = "node.kubernetes.io/out-of-service"
    site.plane.kubectl("taint", "node", node.name, f"{taint}=nodeshutdown:NoExecute")
    try:
        yield
    finally:
        site.plane.kubectl("taint", "node", node.name, f"{taint}-")


def test_a_run_on_a_lost_node_fails_as_node_lost_and_releases_the_lock(
    site: NodeSite, real_node: Node, silent_server: str
) -> None:
    """The lost node is tainted as out of service, and the lock is released while it is still lost.

    After the node returns, the next run succeeds.
    """
    name = "on-lost-node"
    site.add(name, trigger="please", spec={"connection": to(silent_server)})

    def runs() -> bool:
        made = [job["metadata"]["name"] for job in site.jobs(name)]
        pods = [pod for each in made for pod in jobs.pods(site.plane, each, site.namespace)]
        return [pod["status"]["phase"] for pod in pods] == ["Running"]

    site.until("the pod to run", runs, seconds=60)
    with lost_node.lost(real_node), out_of_service(site, real_node):
        message = failed(site, name, "NodeLost", GIVEN_UP)
    assert "lost" in message
    site.change(name, {"spec": {"connection": {"addresses": site.openbao.addresses}}})
    succeeds(site, name)
