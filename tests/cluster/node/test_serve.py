"""deploy/serve in a real pod, by the commands of docs/how-to/moving.md.

The OpenBao operator does not run. The test creates its ServiceAccount, its CA's Secret and its role.
"""

import json
import shutil
import sys
from pathlib import Path

import pytest
import yaml
from tests.cli.world import NO_METADATA_SERVICES
from tests.cluster.node.before_upgrade import environment
from tests.cluster.operator.site import SELDOM
from tests.harness import age, client
from tests.harness.kubernetes import account_logins
from tests.harness.openbao.cluster import SERVER_NAME
from tests.harness.page import Terminal, blocks_of, with_values
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers

PAGE = (ROOT / "docs/how-to/moving.md").read_text(encoding="utf-8")
BLOCKS = {block.name: block.text for block in blocks_of(PAGE)}
NAME, CLUSTER, ROLE = "bao-backup-serve", "prod-eu", "openbao-operator-backup"


@pytest.fixture
def beside(node_site, tmp_path):
    """A namespace with the objects that the OpenBao operator creates for a cluster, and one backup of it."""
    site, snapshot = node_site, tmp_path / "their.snap"
    subject = site.plane.create_service_account(f"{CLUSTER}-backup-serviceaccount", site.namespace)
    site.secret(f"{CLUSTER}-tls-ca", {"ca.crt": site.ca, "ca.key": "the private key of the CA"})
    site.openbao.policy(ROLE, 'path "sys/storage/raft/snapshot" { capabilities = ["read"] }')
    account_logins.trust_issuer(site.openbao, [ROLE], site.plane, subject=subject, role=ROLE)
    site.openbao.command("operator", "raft", "snapshot", "save", str(snapshot))
    key = f"{site.namespace}/{CLUSTER}/2026-01-29T02-00-00Z-9c566a0d.snap"
    site.minio.root.put(site.bucket, key, snapshot.read_bytes())
    return site


@pytest.fixture
def volume(beside, tmp_path):
    """The folder behind the claim. It is world-writable, as some provisioners leave it."""
    folder = tmp_path / "volume"
    folder.mkdir()
    folder.chmod(0o777)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": beside.namespace, "name": NAME},
        "hostPath": {"path": str(folder)},
    }
    beside.plane.create("/api/v1/persistentvolumes", {"metadata": {"name": beside.namespace}, "spec": spec})
    yield folder
    beside.plane.kubectl("delete", "persistentvolume", beside.namespace, "--wait=false")


@pytest.fixture
def paste(beside, tmp_path):
    """A function that pastes into the shell of a logged-in administrator, and returns the output."""
    shell = environment(tmp_path, beside) | NO_METADATA_SERVICES
    shell |= {
        "PATH": f"{shell['PATH']}:{Path(sys.executable).parent}",
        "STATE_DIRECTORY": str(tmp_path / "state"),
        "VAULT_TOKEN": beside.openbao.root_token,
        "AWS_ACCESS_KEY_ID": beside.keys["accessKeyId"],
        "AWS_SECRET_ACCESS_KEY": beside.keys["secretAccessKey"],
        "AWS_CA_BUNDLE": str(beside.openbao.ca_file),
    }
    (tmp_path / "bin/bao").symlink_to(beside.openbao.binary)
    (tmp_path / "deploy").symlink_to(ROOT / "deploy")
    with Terminal(tmp_path, shell) as terminal:

        def paste(text, answers=()):
            done = terminal.paste(text, answers, seconds=180)
            beside.leak_checker.saw(text, done.printed)
            assert done.failed == "", done.printed
            return done.printed

        paste('kubectl() { echo "$*" >> arguments; command kubectl "$@"; }')
        yield paste


def replace_in(file, values):
    """Replace texts in a file, which must contain each of them."""
    text = file.read_text()
    for old, new in values.items():
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)


def edit_kustomization(file, image, volume):
    """Set the image, and mount a `cat` into it: unlike the real base image, the tests' image has none."""
    kustomization = yaml.safe_load(file.read_text())
    repository, tag = image.split(":")
    kustomization["images"][0] |= {"newName": repository, "newTag": tag}
    shutil.copy(shutil.which("cat"), volume)
    mount = {"name": "state", "subPath": "cat", "mountPath": "/usr/bin/cat"}
    patch = [{"op": "add", "path": "/spec/template/spec/containers/0/volumeMounts/-", "value": mount}]
    kustomization["patches"].append({"target": {"kind": "Deployment"}, "patch": json.dumps(patch)})
    file.write_text(yaml.safe_dump(kustomization))


def in_pod(site, script):
    """Run a shell script in the pod, and return its output."""
    return site.plane.kubectl("-n", site.namespace, "exec", f"deployment/{NAME}", "--", "sh", "-c", script)


def get(site, path):
    """Send a GET request to the pod, which must succeed, and return the body."""
    [pod] = site.plane.pods(site.namespace)
    response = client.request("GET", f"http://{pod['status']['podIP']}:9180{path}")
    assert response.status == 200, path
    return response.body.decode()


def test_serve_in_a_pod_backs_up_keeps_its_state_across_a_restart_and_restores(
    beside, volume, paste, operator_image, tmp_path
):
    """The OpenBao operator's backups are kept, and no secret appears in the log or in kubectl's arguments."""
    site, theirs = beside, beside.keys_of(CLUSTER)
    owner = age.key_pair(tmp_path / "identity.txt")
    site.leak_checker.secret("the identity", owner.identity.read_text().strip())
    target = f"s3://{site.bucket}?endpoint={site.minio.url}"
    values = {"NAMESPACE": site.namespace, "CLUSTER": CLUSTER, "THEIR_TARGET": target}
    paste(with_values(BLOCKS["From the OpenBao operator", 1], values))

    paste(BLOCKS["Run beside it", 1])
    edit_kustomization(tmp_path / NAME / "kustomization.yaml", operator_image, volume)
    edits = {
        f"https://{CLUSTER}.{site.namespace}.svc:8200": site.openbao.addresses[0],
        f"openbao-cluster-{CLUSTER}.local": SERVER_NAME,
        "https://s3.example": site.minio.url,
        "my-bucket": site.bucket,
        "<FILL IN>": owner.recipient,
        # No scheduled run may come between the steps.
        "0 2 * * *": SELDOM,
        "0 4 * * 0": SELDOM,
    }
    replace_in(tmp_path / NAME / "clusters.yaml", edits)
    shutil.copytree(site.program.secrets / "store-keys", tmp_path / "store-keys")
    site.openbao.write_secret(NAME, {"value": "good"})
    assert "warning" not in paste(BLOCKS["Run beside it", 2]).lower()
    assert sum(key.endswith(".snap.age") for key in site.minio.root.keys_in(site.bucket)) == 1
    assert in_pod(site, "cd /etc/bao-backup/secrets/server-ca && echo *").split() == ["ca.crt"]

    # A new pod could find the last backup in the bucket, but only the state remembers a failure.
    site.openbao.call_api("DELETE", f"auth/jwt-operator/role/{ROLE}")
    assert in_pod(site, "bao-backup trigger --wait >&2; echo $?").strip() == "2"
    paste(f'kubectl -n "$NAMESPACE" rollout restart deployment/{NAME}')
    paste(f'kubectl -n "$NAMESPACE" rollout status deployment/{NAME}')
    site.until("the old pod to be gone", lambda: len(site.plane.pods(site.namespace)) == 1)
    site.until("the failure in the metrics", lambda: 'code="BackupFailing"' in get(site, "/metrics"))
    [container] = site.plane.pods(site.namespace)[0]["spec"]["containers"]
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        get(site, container[probe]["httpGet"]["path"])

    site.openbao.write_secret(NAME, {"value": "bad"})
    paste(BLOCKS["Restore in the pod", 1], [("anything else cancels", f"{site.namespace}/{CLUSTER}")])
    assert site.openbao.read_secret(NAME) == {"value": "good"}
    paste(BLOCKS["Restore in the pod", 2])
    assert in_pod(site, "echo /restore/*").strip() == "/restore/*"
    assert site.keys_of(CLUSTER) == theirs

    arguments = (tmp_path / "arguments").read_text()
    assert "--token-file" in arguments
    site.leak_checker.saw("the arguments of kubectl", arguments)
    site.leak_checker.saw("the log", site.plane.kubectl("-n", site.namespace, "logs", f"deployment/{NAME}"))
