"""docs/how-to/disaster-on-kubernetes.md, pasted after the namespace was deleted.

The manager is a Helm release with a Role in that namespace, and the servers are pods. The primary target is
lost, too: only an encrypted copy in a secondary target is left.
"""

import os
import re
import secrets
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from tests.cli.world import NOT_ASKED
from tests.cluster.crds.server import with_our_crds
from tests.cluster.node import servers
from tests.cluster.node.servers import CA_IN_POD, INTERNAL, PODS, PodServers
from tests.cluster.node.site import RESTRICTED, RIGHTS
from tests.deploy.rendering import CHART, call_helm
from tests.harness import age, build
from tests.harness.node import image
from tests.harness.node.dns import ClusterDns
from tests.harness.openbao.logins import SNAPSHOT_RULES
from tests.harness.page import Terminal, blocks_of, not_printed, with_values
from tests.harness.process import wait_until
from tests.project.tree import ROOT
from tests.servers.program import TOKENS

pytestmark = pytest.mark.servers

PAGE = (ROOT / "docs/how-to/disaster-on-kubernetes.md").read_text(encoding="utf-8")
NAMESPACE, RELEASE = "disaster", "disaster-manager"
PRIMARY, OFFSITE = "disaster-primary", "disaster-offsite"
KNOWN = {"value": "of the backup"}


class OldCluster(NamedTuple):
    """What people keep outside the namespace."""

    #: Two of three: the threshold.
    unseal_keys: list[str]
    root_token: str
    identity: Path
    #: The OpenBaoCluster and its Secrets.
    objects: list[dict]


@pytest.fixture
def pods(control_plane, real_node, authority, server_binary, tmp_path):
    """The namespace, in which no server runs yet."""
    tar = image.server_image(tmp_path / "server.tar", name=servers.IMAGE, program=server_binary)
    real_node.image_import(tar)
    control_plane.create_namespace(NAMESPACE, RESTRICTED)
    with ClusterDns(control_plane, real_node.address):
        yield PodServers(control_plane, NAMESPACE, authority, real_node.network.subnet)
    control_plane.kubectl("delete", "namespace", NAMESPACE, "--wait=false", "--ignore-not-found")


@pytest.fixture
def helm_release(control_plane, real_node, operator_image, pods):  # noqa: ARG001 - its Role needs the namespace
    """One manager in a pod, for this namespace alone. Without kube-proxy, it needs the API's own address."""
    with_our_crds(control_plane)
    repository, tag = operator_image.split(":")
    values = {
        "image": {"repository": repository, "tag": tag, "pullPolicy": "Never"},
        "replicas": 1,
        "namespaces": [NAMESPACE],
        "crds": {"install": False},
        "allowed": {"endpoints": [real_node.address]},
        "extraEnv": [
            {"name": "KUBERNETES_SERVICE_HOST", "value": real_node.address},
            {"name": "KUBERNETES_SERVICE_PORT", "value": str(control_plane.port)},
        ],
    }
    where = ("--namespace", RELEASE, "--kubeconfig", control_plane.kubeconfig)
    done = call_helm("install", RELEASE, CHART, *where, "--create-namespace", "--values", "-", values=values)
    assert done.returncode == 0, done.stderr
    yield
    done = call_helm("uninstall", RELEASE, *where)
    assert done.returncode == 0, done.stderr


@pytest.fixture
def store(pod_minio):
    """MinIO with the buckets of both targets."""
    for bucket in (PRIMARY, OFFSITE):
        pod_minio.root.make_bucket(bucket)
    yield pod_minio
    for bucket in (PRIMARY, OFFSITE):
        pod_minio.root.remove_bucket(bucket)


@pytest.fixture
def terminal(control_plane, authority, tmp_path):
    """An administrator's shell, with kubectl, helm and bao-backup."""
    programs = (Path(sys.executable).parent, build.binary("kubectl").parent, build.binary("helm").parent)
    variables = {
        "PATH": os.pathsep.join((*map(str, programs), os.environ["PATH"])),
        "KUBECONFIG": str(control_plane.kubeconfig),
        "HOME": str(tmp_path),
        "STATE_DIRECTORY": str(tmp_path / "state"),
        "TERM": "dumb",
        "AWS_CA_BUNDLE": str(authority.ca_file),
        **NOT_ASKED,
    }
    with Terminal(tmp_path / "terminal", variables) as terminal:
        yield terminal


@pytest.fixture
def old(control_plane, pods, helm_release, store, authority, tmp_path):  # noqa: ARG001 - the manager must run
    """A cluster with a secret, a backup, and an encrypted copy of it."""
    pods.install(replicas=1)
    first = PODS[0]
    pods.until_answers(first, "sys/seal-status")
    made = pods.ask(first, "PUT", "sys/init", {"secret_shares": 3, "secret_threshold": 2})
    keys, root = made["keys_base64"][:2], made["root_token"]
    for key in keys:
        pods.ask(first, "PUT", "sys/unseal", {"key": key})
    pods.until_answers(first, "sys/health")
    pods.ask(first, "POST", "sys/mounts/secret", {"type": "kv"}, token=root)
    pods.ask(first, "PUT", "secret/known", KNOWN, token=root)
    pods.ask(first, "PUT", "sys/policies/acl/backup", {"policy": SNAPSHOT_RULES}, token=root)
    login = pods.ask(first, "POST", "auth/token/create-orphan", {"policies": ["backup"]}, token=root)
    holder = age.person(tmp_path / "identity.txt")
    objects = documents(store, authority.ca_file.read_text(), login["auth"]["client_token"], holder.recipient)
    control_plane.apply(objects)
    control_plane.kubectl("annotate", "baoc", "openbao", "-n", NAMESPACE, "openbao.org/trigger-backup=first")
    wait_until("the copy", lambda: receipts(store, OFFSITE), seconds=180, every=0.2)
    return OldCluster(keys, root, holder.identity, objects)


def documents(store, ca, token, recipient):
    """The cluster's document as in docs/start/kubernetes.md, with a secondary target, and its Secrets."""
    contents = {"openbao-ca": {"ca.crt": ca}, "backup-token": {"token": token}}
    targets = {}
    for bucket in (PRIMARY, OFFSITE):
        keys = store.add_user(secrets.token_hex(8), secrets.token_urlsafe(24), RIGHTS, [bucket]).keys
        contents[bucket] = {"accessKeyId": keys.access_key, "secretAccessKey": keys.secret_key, "caCert": ca}
        place = {"endpoint": store.url, "bucket": bucket, "usePathStyle": True}
        targets[bucket] = place | {"credentialsSecretRef": {"name": bucket}}
    encrypted = targets[OFFSITE] | {"encryption": {"recipients": [recipient]}}
    spec = {
        "connection": {"service": {"name": INTERNAL}, "caSecretRef": {"name": "openbao-ca"}},
        "backup": {
            "schedule": "0 0 29 2 *",
            "tokenSecretRef": {"name": "backup-token"},
            "target": targets[PRIMARY],
            "secondaryTargets": [{"name": "offsite", "target": encrypted}],
        },
    }

    def named(version, kind, name):
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}}

    return [
        *(named("v1", "Secret", name) | {"stringData": content} for name, content in contents.items()),
        named("openbao.org/v1alpha1", "OpenBaoCluster", "openbao") | {"spec": spec},
    ]


def receipts(store, bucket):
    """The keys of the receipts in a bucket."""
    return [key for key in store.root.keys_in(bucket) if key.endswith((".snap.json", ".snap.age.json"))]


def paste(terminal, text, answers=()):
    """Paste commands that must succeed, and return their output."""
    done = terminal.paste(text, answers, seconds=180)
    assert done.failed == "", done.printed
    return done.printed


def test_a_deleted_namespace_comes_back(control_plane, pods, store, terminal, old):
    """Three unsealed pods serve the old secret, and a new backup is made. No key is left in the cluster."""
    (copy,) = receipts(store, OFFSITE)
    assert copy.endswith(".snap.age.json")
    control_plane.delete("namespace", NAMESPACE)
    store.root.empty(PRIMARY)

    control_plane.create_namespace(NAMESPACE, RESTRICTED)
    pods.install(replicas=3)
    control_plane.apply(old.objects)
    assert control_plane.objects("roles", NAMESPACE) == []
    # These backups log in with a token. tests/servers/policies pastes the step for the method jwt.
    blocks = [block for block in blocks_of(PAGE) if "bound_issuer" not in block.text]
    fill_in, upgrade, prepare, restore, store_keys, choose_pod, join, unseal, until_ready, back_up = blocks
    values = {"NAMESPACE": NAMESPACE, "RELEASE": RELEASE, "RELEASE_NAMESPACE": RELEASE, "CHART": str(CHART)}
    paste(
        terminal,
        with_values(fill_in.text, values | {"TARGET_NAME": "offsite", "IDENTITY": str(old.identity)}),
    )
    paste(terminal, upgrade.text)
    paste(terminal, prepare.text)
    printed = paste(terminal, restore.text, [("to continue", f"{NAMESPACE}/openbao")])
    assert not_printed(restore.prints, printed) == [], printed

    (secret,) = (each["stringData"] for each in old.objects if each["metadata"]["name"] == OFFSITE)
    keys = {"AWS_ACCESS_KEY_ID": secret["accessKeyId"], "AWS_SECRET_ACCESS_KEY": secret["secretAccessKey"]}
    paste(terminal, with_values(store_keys.text, keys))
    paste(terminal, "\n".join(re.findall(r"bao-backup pin .*", printed)))
    assert any(key.startswith(f"{copy.removesuffix('.json')}.pinned") for key in store.root.keys_in(OFFSITE))

    # The first pod by the commands that the restore printed, the others by those of the page.
    commands = "\n".join(re.findall(r"^    (.*kubectl .*)$", printed, re.MULTILINE))
    first, *others = PODS
    paste(terminal, commands, [("will be hidden", key) for key in old.unseal_keys])
    leader = {"LEADER": f"https://{first}.{INTERNAL}:8200", "POD_CA": CA_IN_POD}
    for pod in others:
        paste(terminal, with_values(choose_pod.text, {"POD": pod}))
        paste(terminal, with_values(join.text, leader))
        for key in old.unseal_keys:
            paste(terminal, unseal.text, [("will be hidden", key)])
        paste(terminal, until_ready.text)
    for pod in PODS:
        assert pods.until_answers(pod, "secret/known", token=old.root_token)["data"] == KNOWN
    raft = pods.ask(first, "GET", "sys/storage/raft/configuration", token=old.root_token)
    assert sorted(server["node_id"] for server in raft["data"]["config"]["servers"]) == list(PODS)

    paste(terminal, back_up.text)
    status = control_plane.get("openbaocluster", "openbao", NAMESPACE)["status"]["backup"]
    assert f"{status['lastSuccessfulBackup']['key']}.json" in receipts(store, PRIMARY)

    (document,) = control_plane.objects("openbaorestores", NAMESPACE)
    assert (document["status"]["phase"], document["status"]["reason"]) == ("Completed", "RestoreAwaitingKeys")
    assert f"{document['status']['snapshotKey']}.json" == copy
    job = f"job/restore-{document['metadata']['name']}"
    shown = printed + control_plane.kubectl("logs", job, "-n", NAMESPACE)
    shown += control_plane.kubectl("get", "openbaorestores,jobs,events", "-n", NAMESPACE, "-o", "yaml")
    assert not TOKENS.search(shown)
    assert [key for key in old.unseal_keys if key in shown] == []
    assert control_plane.find("secret", "disaster-identity", NAMESPACE) is None
