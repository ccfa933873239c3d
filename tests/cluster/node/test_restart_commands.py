"""The printed commands that restart a server's pod, pasted as one block on a real node."""

import json
import os
from pathlib import Path

import pytest
from tests.harness import build
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.node import image
from tests.harness.node.node import Node
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.page import Terminal
from tests.harness.process import wait_until
from tests.servers.restore.disaster_pages import KEY_PROMPT

from bao_backup.core.restore.standbys import restart_steps
from bao_backup.core.server.nodes import StaleStandbys, Standby

pytestmark = pytest.mark.servers

SERVER = "localhost/openbao:test"
CONFIG = """
api_addr = "http://127.0.0.1:8200"
cluster_addr = "https://127.0.0.1:8201"
storage "raft" {
  path = "/data"
  performance_multiplier = 1
}
listener "tcp" {
  address = "127.0.0.1:8200"
  tls_disable = true
}
"""
STATIC_SEAL = f'seal "static" {{\n current_key_id = "one"\n current_key = "{"ab" * 32}"\n}}\n'


def stateful_set(namespace: str, data: Path) -> dict:
    """One server with the Helm chart's readiness probe: a sealed pod is not Ready."""
    container = {
        "name": "openbao",
        "image": SERVER,
        "imagePullPolicy": "Never",
        "args": ["server", "-config=/data/server.hcl"],
        "env": [{"name": "BAO_ADDR", "value": "http://127.0.0.1:8200"}, {"name": "HOME", "value": "/data"}],
        "readinessProbe": {"exec": {"command": ["bao", "status"]}, "periodSeconds": 2, "timeoutSeconds": 5},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = {"containers": [container], "volumes": [{"name": "data", "hostPath": {"path": str(data)}}]}
    labels = {"app": "openbao"}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "openbao", "namespace": namespace},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }


@pytest.fixture(scope="module")
def plane(control_plane: ControlPlane, real_node: Node, tmp_path_factory) -> ControlPlane:
    """A control plane whose node has the server's image."""
    tar = tmp_path_factory.mktemp("image") / "server.tar"
    real_node.image_import(image.server_image(tar, name=SERVER, program=program(OPENBAO).binary))
    return control_plane


@pytest.mark.parametrize("seal", ["shamir", "static"])
def test_the_printed_restart_commands_replace_the_pod_and_leave_it_unsealed(
    plane: ControlPlane, tmp_path: Path, seal: str
) -> None:
    """The commands that a restore prints for a stale standby are pasted as one block.

    With no pause between them, the commands themselves have to wait for the pod. The server has a Shamir seal
    or a static seal.
    """
    namespace, data = plane.create_namespace(f"restart-{seal}"), tmp_path / "data"
    data.mkdir()
    data.chmod(0o777)
    (data / "server.hcl").write_text(CONFIG + STATIC_SEAL * (seal == "static"))
    (data / "server.hcl").chmod(0o644)
    plane.apply(stateful_set(namespace, data))

    def listens() -> bool:
        pod = plane.find("pod", "openbao-0", namespace)
        running = pod is not None and pod["status"].get("phase") == "Running"
        return running and "server started" in plane.log("openbao-0", namespace)

    def bao(*arguments: str) -> dict:
        return json.loads(plane.kubectl("exec", "-n", namespace, "openbao-0", "--", "bao", *arguments))

    wait_until("the server", listens, seconds=120, every=0.5)
    keys = bao("operator", "init", "-format=json")["unseal_keys_b64"] or []
    before = plane.get("pod", "openbao-0", namespace)["metadata"]["uid"]
    node = Standby(name="id", raft_address="openbao-0.openbao-internal:8201")
    stale = StaleStandbys(nodes=(node,), namespace=namespace, unseal_with="its keys" if keys else "")
    _, commands = restart_steps(stale)[1].split("\n", 1)

    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/kubectl").symlink_to(build.binary("kubectl"))
    variables = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "KUBECONFIG": str(plane.kubeconfig)}
    terminal = Terminal(tmp_path / "pasted", variables | {"HOME": str(tmp_path)})
    try:
        done = terminal.paste(commands, [(KEY_PROMPT, key) for key in keys[:3]], seconds=180)
    finally:
        terminal.stop()
    assert done.failed == "", done.printed
    assert plane.get("pod", "openbao-0", namespace)["metadata"]["uid"] != before
    assert bao("status", "-format=json")["sealed"] is False
    plane.delete("statefulset", "openbao", namespace)
