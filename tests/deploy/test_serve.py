"""What a pod on the test node cannot show of deploy/serve."""

import subprocess

import pytest
import yaml
from tests.harness import build
from tests.project.tree import ROOT

from bao_backup import __version__

FOLDER = ROOT / "deploy/serve"


def test_the_image_is_of_this_release():
    """A release sets the tag by hand."""
    [image] = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())["images"]
    assert image["newTag"] == __version__


@pytest.mark.servers
def test_the_network_policy_and_the_service_select_the_right_pods():
    """As the real kubectl renders them."""
    rendered = subprocess.check_output([build.binary("kubectl"), "kustomize", FOLDER], text=True)
    specs = {each["kind"]: each.get("spec") for each in yaml.safe_load_all(rendered)}
    # The ServiceAccounts and the OpenBaoCluster belong to the operator.
    assert specs.keys() == {"ConfigMap", "Deployment", "NetworkPolicy", "PersistentVolumeClaim", "Service"}
    labels = specs["Deployment"]["template"]["metadata"]["labels"]
    assert labels == specs["Service"]["selector"] == {"app.kubernetes.io/name": "bao-backup-serve"}
    [rule] = specs["NetworkPolicy"]["ingress"]
    assert rule["from"] == [{"podSelector": {"matchLabels": labels}}]
    # Any wider, and it would isolate servers that have no policy yet.
    assert specs["NetworkPolicy"]["podSelector"]["matchLabels"] == {
        "app.kubernetes.io/name": "openbao",
        "app.kubernetes.io/managed-by": "openbao-operator",
        "openbao.org/cluster": "my-cluster",
    }
