"""The Kubernetes cluster of the test harness behaves as the operator's tests assume."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from xml.etree import ElementTree as ET

import pytest
from tests.harness import build, client
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError
from tests.harness.kubernetes import account_logins, jobs
from tests.harness.kubernetes.control_plane import TIMEOUT, ControlPlane
from tests.harness.kubernetes.fixtures import KEYS_AUDIENCE, KEYS_POLICY, minio_openid
from tests.harness.node import lost_node, network
from tests.harness.node.node import Node
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import AUDIENCE, allow_snapshots
from tests.harness.process import wait_until
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3 import S3, Keys

pytestmark = pytest.mark.servers

STS = {"sts": "https://sts.amazonaws.com/doc/2011-06-15/"}
#: A script that reports the user, privileges and token of the hardened container in which it runs.
LOOK = """
import base64, json, os, pathlib
found = {"uid": os.getuid()}
status = pathlib.Path("/proc/self/status").read_text().splitlines()
found |= {name: value.strip() for name, value in (line.split(":", 1) for line in status) if name in
          ("CapEff", "NoNewPrivs", "Seccomp")}
try:
    pathlib.Path("/written").write_text("x")
except OSError as error:
    found["root"] = error.strerror
pathlib.Path("/tmp/written").write_text("x")
token = pathlib.Path("/var/run/secrets/tokens/openbao-token").read_text()
claims = token.split(".")[1]
found["audience"] = json.loads(base64.urlsafe_b64decode(claims + "=="))["aud"]
print("said to the log")
pathlib.Path("/dev/termination-log").write_text(json.dumps(found))
"""
#: A script that requests a URL on the host, verifies the certificate, and reports the HTTP status.
REACH = """
import pathlib, ssl, sys, urllib.request
context = ssl.create_default_context(cafile="/etc/bao/tls/ca.crt")
answer = urllib.request.urlopen(sys.argv[1], timeout=120, context=context)
pathlib.Path("/dev/termination-log").write_text(str(answer.status))
"""


def job(name: str, image: str, **container: Any) -> dict[str, Any]:
    """A hardened Job with one container, a projected token and a writable folder."""
    source = {"serviceAccountToken": {"audience": AUDIENCE, "path": "openbao-token"}}
    pod = {
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 1000,
            "runAsGroup": 1000,
            "fsGroup": 1000,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [
            {
                "name": "main",
                "image": image,
                "imagePullPolicy": "Never",
                "securityContext": {
                    "readOnlyRootFilesystem": True,
                    "allowPrivilegeEscalation": False,
                    "capabilities": {"drop": ["ALL"]},
                },
                "volumeMounts": [
                    {"name": "tokens", "mountPath": "/var/run/secrets/tokens", "readOnly": True},
                    {"name": "trust", "mountPath": "/etc/bao/tls", "readOnly": True},
                    {"name": "temporary", "mountPath": "/tmp"},
                ],
                **container,
            }
        ],
        "volumes": [
            {"name": "tokens", "projected": {"sources": [source]}},
            {"name": "trust", "configMap": {"name": "trust", "optional": True}},
            {"name": "temporary", "emptyDir": {}},
        ],
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"backoffLimit": 0, "template": {"spec": pod}},
    }


def run(control_plane: ControlPlane, manifest: dict[str, Any]) -> str:
    """Run a Job to completion, and return its termination message."""
    name = manifest["metadata"]["name"]
    control_plane.apply(manifest)
    assert jobs.condition(jobs.ended(control_plane, name), "Complete"), jobs.pods(control_plane, name)
    return jobs.message(control_plane, name)


# --- the control plane -----------------------------------------------------------------------------


def test_anonymous_clients_can_read_oidc_discovery_and_keys_but_not_namespaces(
    control_plane: ControlPlane,
) -> None:
    context = control_plane.authority.client_context()

    def get(path: str) -> client.Answer:
        return client.request("GET", control_plane.url + path, context=context)

    document = get("/.well-known/openid-configuration").json()
    assert document["issuer"] == control_plane.issuer
    assert get("/openid/v1/jwks").json()["keys"]
    assert get("/api/v1/namespaces").status == 403


def test_objects_survive_a_restart_and_a_crash_of_the_api_server(control_plane: ControlPlane) -> None:
    metadata = {"name": "kept", "namespace": "default"}
    control_plane.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "b"}})
    control_plane.restart_api_server()
    assert control_plane.get("configmap", "kept")["data"] == {"a": "b"}
    control_plane.kill_api_server()
    assert not control_plane.answers()
    control_plane.start_api_server()
    assert control_plane.get("configmap", "kept")["data"] == {"a": "b"}
    # This waits for the default ServiceAccount, which shows that the controller manager still works.
    control_plane.create_namespace("after-the-crash")
    control_plane.delete("configmap", "kept")
    assert control_plane.find("configmap", "kept") is None


def test_a_service_account_is_limited_to_its_role_and_its_requests_are_audited(
    control_plane: ControlPlane,
) -> None:
    namespace = control_plane.create_namespace("limited", {"team": "a"})
    subject = control_plane.create_service_account("reader", namespace)
    control_plane.kubectl(
        *("create", "rolebinding", "reader", "--clusterrole=view", f"--serviceaccount={namespace}:reader"),
        *("-n", namespace),
    )
    control_plane.until_allowed(subject, ("", "configmaps", "list"), namespace)
    maps = f"/api/v1/namespaces/{namespace}/configmaps"
    wait_until("a ConfigMap", lambda: control_plane.request("GET", maps).json()["items"], seconds=TIMEOUT)
    mine = control_plane.service_account_kubeconfig("reader", namespace)
    assert control_plane.kubectl("get", "configmaps", "-o", "name", kubeconfig=mine)
    with pytest.raises(HarnessError, match="Forbidden"):
        control_plane.kubectl("get", "secrets", kubeconfig=mine)
    wait_until("the audit log", lambda: len(requests_for(control_plane, subject)) > 1, seconds=30)
    audited = [(each["verb"], each["objectRef"]["resource"]) for each in requests_for(control_plane, subject)]
    assert audited == [("list", "configmaps"), ("list", "secrets")]


def requests_for(control_plane: ControlPlane, user: str) -> list[dict[str, Any]]:
    """Return a user's audited requests, without kubectl's discovery requests."""
    return [each for each in control_plane.requests(user) if "objectRef" in each]


def test_a_restricted_namespace_refuses_an_unhardened_pod(control_plane: ControlPlane) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    namespace = control_plane.create_namespace("strict", labels)
    with pytest.raises(HarnessError, match="violates PodSecurity"):
        control_plane.kubectl("run", "soft", "--image=localhost/none", "-n", namespace)


def test_two_control_planes_at_once_have_separate_objects_and_certificates(
    control_plane: ControlPlane, tmp_path: Path
) -> None:
    control_plane.create_namespace("only-in-the-first")
    with network.claimed() as second, ControlPlane(tmp_path, network=second, parts=()) as other:
        assert second != control_plane.network
        assert control_plane.answers()
        assert other.request("GET", "/api/v1/namespaces/default").status == 200
        assert other.request("GET", "/api/v1/namespaces/only-in-the-first").status == 404
        with pytest.raises(HarnessError, match="certificate"):
            control_plane.kubectl("get", "namespaces", "--server", other.url)


@pytest.mark.usefixtures("_stand_in_for_all")
def test_a_stand_in_node_that_is_marked_as_lost_becomes_ready_again(plane: ControlPlane) -> None:
    """It imitates a real kubelet in this, since one slow moment would otherwise fail all later tests."""
    lost = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    plane.kubectl("patch", "node", "stand-in", "--subresource=status", "--type=merge", "-p", json.dumps(lost))

    def ready() -> str:
        (condition,) = plane.get("node", "stand-in")["status"]["conditions"]
        return str(condition["status"])

    wait_until("the node to be ready", ready, equals="True", seconds=30)


def test_claimed_networks_differ_and_a_released_one_is_claimed_again() -> None:
    """The test harness claims a separate subnet for each Kubernetes cluster that it starts."""
    with network.claimed() as first, network.claimed() as second:
        assert first.subnet != second.subnet
    with network.claimed() as again:
        assert again == first


# --- servers that trust its tokens -----------------------------------------------------------------


@pytest.fixture(scope="module")
def trusting_openbao(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[RaftCluster]:
    """An OpenBao or Vault cluster on the loopback interface."""
    folder = servers_folder / f"{server_binary.name}-trusting"
    with RaftCluster(folder, server_binary, authority=authority) as cluster:
        yield cluster


@pytest.mark.parametrize("method", ["jwt", "kubernetes"])
def test_a_service_account_token_logs_in_to_openbao_and_may_take_snapshots(
    control_plane: ControlPlane, trusting_openbao: RaftCluster, method: str
) -> None:
    """The login may not list mounts. A token for another audience or another account is refused."""
    subject = control_plane.create_service_account("backup")
    control_plane.create_service_account("stranger")
    policies = [allow_snapshots(trusting_openbao)]
    if method == "jwt":
        account_logins.trust_issuer(trusting_openbao, policies, control_plane, subject=subject)
    else:
        account_logins.review_tokens(trusting_openbao, policies, control_plane, account="backup")
    leader = trusting_openbao.leader()
    path = f"auth/{'jwt-operator' if method == 'jwt' else 'kubernetes'}/login"

    def log_in(token: str) -> client.Answer:
        return leader.request("PUT", path, {"role": "backup", "jwt": token})

    answer = log_in(control_plane.token("backup", audience=AUDIENCE))
    assert answer.status == 200, answer.body
    client_token = answer.json()["auth"]["client_token"]
    assert leader.request("GET", "sys/storage/raft/snapshot", token=client_token).body[:2] == b"\x1f\x8b"
    assert leader.request("GET", "sys/mounts", token=client_token).status == 403
    assert log_in(control_plane.token("backup", audience="another")).status in (400, 403)
    assert log_in(control_plane.token("stranger", audience=AUDIENCE)).status in (400, 403)


def test_minio_exchanges_a_service_account_token_for_keys_limited_to_one_bucket(
    control_plane: ControlPlane, authority: Authority, tmp_path: Path
) -> None:
    """A token for another audience is refused."""
    openid = minio_openid(control_plane)
    with Minio(tmp_path, build.binary("minio"), authority, openid) as minio:
        minio.root.make_bucket("backups")
        minio.root.make_bucket("others")
        minio.add_policy(KEYS_POLICY, ["s3:PutObject", "s3:GetObject"], ["backups"])
        control_plane.create_service_account("backup")

        def assume_role(audience: str) -> client.Answer:
            token = control_plane.token("backup", audience=audience)
            form = {
                "Action": "AssumeRoleWithWebIdentity",
                "Version": "2011-06-15",
                "RoleArn": openid.role,
                "RoleSessionName": "test",
                "WebIdentityToken": token,
            }
            headers = {"Content-Type": "application/x-www-form-urlencoded"}
            body = urlencode(form).encode()
            context = authority.client_context()
            return client.request("POST", minio.url + "/", body=body, headers=headers, context=context)

        assert assume_role(AUDIENCE).status == 400
        answer = assume_role(KEYS_AUDIENCE)
        assert answer.status == 200, answer.body
        given = ET.fromstring(answer.body).find(".//sts:Credentials", STS)
        assert given is not None
        names = ("AccessKeyId", "SecretAccessKey", "SessionToken")
        access, secret, session = (given.findtext(f"sts:{name}", "", STS) for name in names)
        keys = Keys(access, secret, session)
        store = S3(minio.url, keys, authority.client_context())
        store.put("backups", "key", b"content")
        assert store.get("backups", "key") == b"content"
        assert store.request("PUT", "/others/key", body=b"content").status == 403


# --- the node --------------------------------------------------------------------------------------


def test_a_hardened_pod_runs_unprivileged_and_can_read_its_projected_token(
    control_plane: ControlPlane, operator_image: str
) -> None:
    """The pod's log and termination message can be read afterwards."""
    python = ["/usr/local/bin/python3", "-c", LOOK]
    found = json.loads(run(control_plane, job("hardened", operator_image, command=python)))
    assert found["uid"] == 1000
    assert int(found["CapEff"], 16) == 0
    assert (found["NoNewPrivs"], found["Seccomp"]) == ("1", "2")
    assert found["root"] == "Read-only file system"
    assert found["audience"] == [AUDIENCE]
    assert control_plane.kubectl("logs", "job/hardened") == "said to the log\n"


def test_the_image_runs_bao_backup_and_contains_the_operators_libraries(
    control_plane: ControlPlane, operator_image: str
) -> None:
    control_plane.apply(job("program", operator_image, args=["--version"]))
    assert jobs.condition(jobs.ended(control_plane, "program"), "Complete")
    assert control_plane.kubectl("logs", "job/program").startswith("bao-backup, version ")
    imports = ["/opt/bao-backup/bin/python", "-c", "import kubernetes_asyncio, obstore, ssl, sqlite3"]
    run(control_plane, job("libraries", operator_image, command=imports))


def test_the_kubelets_sysctl_and_socket_are_in_its_sandbox_and_not_on_the_host(real_node: Node) -> None:
    setting, socket = "/proc/sys/kernel/panic", "/var/lib/kubelet/device-plugins/kubelet.sock"
    assert real_node.sandbox.path(setting).read_text().strip() == "10"
    assert not real_node.sandbox.path(setting).samefile(setting)
    assert real_node.sandbox.path(socket).is_socket()
    assert not (Path(socket).exists() and real_node.sandbox.path(socket).samefile(socket))


def test_the_nodes_bridge_has_a_fixed_mac_address(real_node: Node) -> None:
    """Otherwise the address would change as pods come and go, and ARP entries would go stale.

    The `addr_assign_type` 3 is Linux's NET_ADDR_SET.
    """
    assert Path(f"/sys/class/net/{real_node.network.bridge}/addr_assign_type").read_text().strip() == "3"


@pytest.mark.parametrize("server", ["vault", "minio", "api-server"])
def test_a_pod_reaches_servers_on_the_host_over_verified_tls(
    control_plane: ControlPlane,
    operator_image: str,
    pod_openbao: RaftCluster,
    pod_minio: Minio,
    server: str,
) -> None:
    """The certificates of Vault, MinIO and the API server must name the node's address."""
    assert control_plane.network is not None
    url, ca_file = {
        "vault": (f"{pod_openbao.leader().url}/v1/sys/health", pod_openbao.ca_file),
        "minio": (f"{pod_minio.url}/minio/health/live", pod_minio.ca_file),
        "api-server": (
            f"https://{control_plane.network.address}:{control_plane.port}/openid/v1/jwks",
            control_plane.ca_file,
        ),
    }[server]
    assert ca_file is not None
    metadata = {"name": "trust", "namespace": "default"}
    trust = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {}}
    trust["data"] = {"ca.crt": ca_file.read_text(encoding="ascii")}
    control_plane.apply(trust)
    command = ["/usr/local/bin/python3", "-c", REACH, url]
    assert run(control_plane, job(f"reaches-{server}", operator_image, command=command)) == "200"


def test_a_lost_nodes_pod_is_evicted_and_is_removed_when_the_node_returns(
    control_plane: ControlPlane, real_node: Node, operator_image: str
) -> None:
    sleep = ["/usr/local/bin/python3", "-c", "import time; time.sleep(600)"]
    control_plane.apply(job("lost", operator_image, command=sleep))
    wait_until(
        "the pod to run",
        lambda: [each["status"]["phase"] for each in jobs.pods(control_plane, "lost")],
        equals=["Running"],
        seconds=30,
        every=0.2,
    )
    with lost_node.lost(real_node):
        wait_until(
            "the pod to be given up",
            lambda: "deletionTimestamp" in jobs.pods(control_plane, "lost")[0]["metadata"],
            seconds=20,
            every=0.2,
        )
        assert not real_node.ready()
        control_plane.kubectl("delete", "job", "lost", "--wait=false")
    wait_until("the node to be ready", real_node.ready, seconds=60, every=0.2)
    wait_until("the pod to end", lambda: not jobs.pods(control_plane, "lost"), seconds=60, every=0.2)
