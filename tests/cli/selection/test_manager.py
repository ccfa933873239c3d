"""Commands find the manager, and explain why they cannot reach it."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, plain_environment
from tests.harness.ports import free_ports
from tests.harness.process import SLOWER

from bao_backup.cli.commands.manager.on_kubernetes import exit_code_for_reason
from bao_backup.cli.selection.manager import import_with_operator_extra

#: As where the extra "operator" is not installed: Python itself then says that there is no such module.
WITHOUT = """
import sys

class NotInstalled:
    def find_spec(self, name, path=None, target=None):
        if name == sys.argv[1]:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)

sys.meta_path.insert(0, NotInstalled())
from bao_backup.cli.main import main
sys.exit(main(sys.argv[2:]))
"""
KUBECONFIG = """
apiVersion: v1
kind: Config
clusters: [{{name: a, cluster: {{server: "http://127.0.0.1:{port}"}}}}]
users: [{{name: a, user: {{token: token-of-nobody}}}}]
contexts: [{{name: a, context: {{cluster: a, user: a}}}}]
current-context: a
"""


@pytest.mark.parametrize(
    "command",
    [("status", "--kubernetes"), ("trigger", "bao", "--kubernetes"), ("operator", "--image", "bao-backup")],
)
@pytest.mark.parametrize("library", ["kubernetes_asyncio", "aiohttp"])
def test_libraries_that_are_not_installed_are_named(command: tuple[str, ...], library: str) -> None:
    """The error has the command that installs them, without a traceback."""
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT, library, *command],
        env=plain_environment(),
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
        check=False,
    )
    assert (done.returncode, done.stdout) == (1, "")
    assert re.fullmatch(
        f"bao-backup: InvalidConfiguration: cannot connect to Kubernetes: {library} is not installed; "
        r"install the Kubernetes libraries: \S+ -m pip install '/.+\[operator\]'\n",
        done.stderr,
    )


def test_nothing_of_kubernetes_is_loaded_without_need() -> None:
    """The commands of the embedded manager work without the extra."""
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT, "kubernetes_asyncio", "status", "--state", "/nowhere"],
        env=plain_environment(),
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
        check=False,
    )
    assert done.returncode == 1
    assert "not installed" not in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("library", ["kubernetes_asyncio", "aiohttp"])
def test_the_operators_help_needs_nothing(library: str) -> None:
    """--help works without the Kubernetes libraries."""
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT, library, "operator", "--help"],
        env=plain_environment(),
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert "--image IMAGE" in done.stdout


def test_a_module_of_our_own_that_is_missing_is_a_defect() -> None:
    """It is not reported as a missing library."""
    with pytest.raises(ModuleNotFoundError):
        import_with_operator_extra("bao_backup.cli.commands.of_nothing")
    assert import_with_operator_extra("bao_backup.core.formatting").format_age


def test_a_kubeconfig_that_is_not_there(command: Command, world: World) -> None:
    """The error names the file and the option."""
    answer = command("status", "--kubeconfig", str(world.folder / "none"), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert "none: the file does not exist; pass another file with --kubeconfig" in answer.error_line


@pytest.mark.parametrize(
    "content",
    [
        "",
        "[]",
        "{",
        "kind: Config\nclusters: [{name: a, cluster: {certificate-authority-data: SECRETSECRET}}]\n",
        "apiVersion: v1\nkind: Config\ncurrent-context: b\ncontexts: []\n",
    ],
)
def test_a_kubeconfig_that_cannot_be_read(command: Command, world: World, content: str) -> None:
    """The error names the file, and quotes nothing."""
    path = world.folder / "kubeconfig"
    path.write_text(content)
    answer = command("trigger", "bao", "--kubeconfig", str(path), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert f"read the kubeconfig {path}: " in answer.error_line
    assert "SECRET" not in answer.err


def test_a_context_that_is_not_in_the_kubeconfig(command: Command, world: World) -> None:
    """The hint names the option for another context."""
    path = world.folder / "kubeconfig"
    path.write_text(KUBECONFIG.format(port=1))
    answer = command("status", "--kubeconfig", str(path), "--context", "other", config=None)
    assert answer.code == 1
    assert "other" in answer.error_line
    assert "--context" in answer.error_line


@pytest.mark.parametrize("words", [("status",), ("trigger", "bao"), ("trigger", "a/bao", "--wait")])
def test_an_api_server_that_is_not_there(command: Command, world: World, words: tuple[str, ...]) -> None:
    """The error comes at once."""
    path = world.folder / "kubeconfig"
    path.write_text(KUBECONFIG.format(port=free_ports(1)[0]))
    answer = command(*words, "--kubeconfig", str(path), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert "KubernetesUnreachable" in answer.error_line
    assert "token-of-nobody" not in answer.err


@pytest.mark.parametrize(
    ("reason", "code"),
    [
        ("InvalidConfiguration", 1),
        ("KubernetesDenied", 1),
        ("SecretNotFound", 1),
        ("LoginFailed", 2),
        ("NoLeader", 3),
        ("SnapshotCutOff", 4),
        ("BucketNotFound", 5),
        ("StorageThrottled", 5),
        ("ArchiveTruncated", 6),
        ("DeadlineExceeded", 7),
        ("Evicted", 7),
        ("NoResult", 8),
        ("OutOfMemory", 8),
        ("RunLost", 8),
        ("", 8),
    ],
)
def test_the_reason_of_a_run_has_an_exit_code(reason: str, code: int) -> None:
    """Reasons of the executor and of Kubernetes have exit codes."""
    assert exit_code_for_reason(reason) == code
