"""The properties of deploy/serve that running it as a pod on the test node cannot verify."""

import subprocess

import pytest
import yaml
from tests.harness import build
from tests.project.tree import ROOT

from bao_backup import __version__

FOLDER = ROOT / "deploy/serve"


def test_the_kustomization_image_tag_is_the_programs_version():
    """The tag is updated by hand at each release."""
    [image] = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())["images"]
    assert image["newTag"] == __version__


@pytest.mark.servers
def test_the_network_policy_admits_serve_pods_to_one_clusters_openbao_pods():
    """The real kubectl renders the kustomization. The Service selects the same `serve` pods."""
    rendered = subprocess.check_output([build.binary("kubectl"), "kustomize", FOLDER], text=True)
    specs = {each["kind"]: each.get("spec") for each in yaml.safe_load_all(rendered)}
    # The ServiceAccounts and the OpenBaoCluster belong to the operator.
    assert specs.keys() == {"ConfigMap", "Deployment", "NetworkPolicy", "PersistentVolumeClaim", "Service"}
    labels = specs["Deployment"]["template"]["metadata"]["labels"]
    assert labels == specs["Service"]["selector"] == {"app.kubernetes.io/name": "bao-backup-serve"}
    [rule] = specs["NetworkPolicy"]["ingress"]
    assert rule["from"] == [{"podSelector": {"matchLabels": labels}}]
    # A wider selector would isolate servers that have no network policy yet.
    assert specs["NetworkPolicy"]["podSelector"]["matchLabels"] == {
        "app.kubernetes.io/name": "openbao",
        "app.kubernetes.io/managed-by": "openbao-operator",
        "openbao.org/cluster": "my-cluster",
    }
