"""`kubectl bao-backup`, the plugin that is installed with the program."""

import subprocess
import sys
from pathlib import Path

from tests.cli.world import plain_environment
from tests.harness.process import SLOWER


def test_the_kubectl_plugin_uses_kubernetes_without_the_kubernetes_option(tmp_path: Path) -> None:
    """The evidence is that `status` fails on the missing kubeconfig."""
    program = "from bao_backup.cli.main import run_for_kubectl; run_for_kubectl()"
    environment = plain_environment(HOME=str(tmp_path), KUBECONFIG=str(tmp_path / "none"))
    command = [sys.executable, "-c", program, "status"]
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, check=False, timeout=60 * SLOWER
    )
    assert done.returncode == 1
    assert "kubeconfig" in done.stderr
