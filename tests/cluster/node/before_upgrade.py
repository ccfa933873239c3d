"""A Helm release with the hook of docs/how-to/before-an-upgrade.md, and a shell for the page's commands."""

import os
import re
from pathlib import Path

import yaml
from tests.cluster.node.site import NodeSite
from tests.harness import build
from tests.harness.page import blocks_of
from tests.project.tree import ROOT

PAGE = (ROOT / "docs/how-to/before-an-upgrade.md").read_text(encoding="utf-8")
ACCOUNT, JOB = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
UPGRADE, LOG = (block.text for block in blocks_of(PAGE))
#: A ConfigMap that stands in for the servers, so that an upgrade has something to change.
_SERVERS = """
apiVersion: v1
kind: ConfigMap
metadata: {name: servers}
data: {version: "{{ .Values.version }}"}
"""


def write_files(work: Path, site: NodeSite, image: str) -> None:
    """Write the page's files, and a chart. Without kube-proxy, the API server has the node's address."""
    (work / "openbao/templates").mkdir(parents=True)
    (work / "openbao/Chart.yaml").write_text("{apiVersion: v2, name: openbao, version: 1.0.0}")
    (work / "openbao/templates/servers.yaml").write_text(_SERVERS)
    (work / "account.yaml").write_text(ACCOUNT)
    job = yaml.safe_load(JOB.replace("openbao/openbao", f"{site.namespace}/openbao"))
    job["spec"]["template"]["spec"]["containers"][0] |= {
        "image": image,
        "env": [
            {"name": "KUBERNETES_SERVICE_HOST", "value": site.plane.network.address},
            {"name": "KUBERNETES_SERVICE_PORT", "value": str(site.plane.port)},
        ],
    }
    (work / "pre-upgrade-backup.yaml").write_text(yaml.safe_dump(job))


def environment(home: Path, site: NodeSite) -> dict[str, str]:
    """Return the environment of a shell in which `helm` and `kubectl` work."""
    programs = home / "bin"
    programs.mkdir()
    for name in ("helm", "kubectl"):
        (programs / name).symlink_to(build.binary(name))
    path = f"{programs}:{os.environ['PATH']}"
    return {"PATH": path, "KUBECONFIG": str(site.plane.kubeconfig), "HOME": str(home), "TERM": "dumb"}
