"""The first backup of docs/start/kubernetes.md works after an installation of the chart."""

import os
import re
from pathlib import Path

import pytest
from tests.cluster.operator.site import Site
from tests.harness import build, forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import Terminal, blocks_of
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers

PAGE = (ROOT / "docs/start/kubernetes.md").read_text(encoding="utf-8")
TOKEN, *ON_KUBERNETES = blocks_of(PAGE)
TRIGGER_ANNOTATION = "openbao.org/trigger-backup"


def test_the_commands_of_the_kubernetes_tutorial_succeed_and_lead_to_a_backup(
    site: Site, server_binary: Path, tmp_path: Path
) -> None:
    """The tutorial's token is also used for a real backup, to show that it has enough permissions."""
    work = tmp_path / "work"
    with (
        RaftCluster(tmp_path / "server", server_binary) as cluster,
        Terminal(work, _environment(site, cluster, tmp_path)) as terminal,
        site.managed(),
    ):
        _paste(
            terminal, """echo 'path "theirs" { capabilities = ["read"] }' | bao policy write bao-backup -"""
        )
        _paste(terminal, TOKEN.text)
        _paste(terminal, "bao policy read bao-backup | grep theirs")
        backups = tmp_path / "backups"
        backups.mkdir()
        _paste(terminal, f"bao-backup backup --target file://{backups} --token-file token")
        (work / "ca.crt").write_text("the CA of the servers")
        [document] = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
        (work / "openbao.yaml").write_text(
            document.replace("namespace: openbao", f"namespace: {site.namespace}")
        )
        for block in ON_KUBERNETES:
            printed = _paste(terminal, block.text.replace("-n openbao", f"-n {site.namespace}"))
            if TRIGGER_ANNOTATION in block.text:
                site.until("the backup", lambda: site.backup("openbao").get("lastBackupTime"))
                site.until_event("BackupCompleted", "openbao")
    assert "BackupCompleted" in printed


def _paste(terminal: Terminal, text: str) -> str:
    done = terminal.paste(text)
    assert done.failed == "", done.printed
    return done.printed


def _environment(site: Site, cluster: RaftCluster, home: Path) -> dict[str, str]:
    """Return the environment of a shell in which `bao` and `kubectl` work."""
    programs = home / "bin"
    programs.mkdir()
    (programs / "bao").symlink_to(cluster.program.binary)
    (programs / "kubectl").symlink_to(build.binary("kubectl"))
    return {
        "PATH": f"{programs}:{forks.path_for_shells()}:{os.environ['PATH']}",
        "KUBECONFIG": str(site.plane.kubeconfig),
        "BAO_ADDR": cluster.addresses[0],
        "BAO_CACERT": str(cluster.ca_file),
        "BAO_TOKEN": cluster.root_token,
        "HOME": str(home),
        "TERM": "dumb",
    }
