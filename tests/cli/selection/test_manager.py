"""Commands find the manager, and explain why they cannot reach it."""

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

#: Runs the program as if the extra "operator" were not installed: the library named in the first argument
#: raises ModuleNotFoundError.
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
def test_a_missing_kubernetes_library_is_named_with_the_command_to_install_it(
    command: tuple[str, ...], library: str
) -> None:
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


def test_status_with_a_missing_state_folder_does_not_ask_for_the_kubernetes_library() -> None:
    """The library is not installed. The command exits 1 without a traceback."""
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
def test_operator_help_works_without_the_kubernetes_libraries(library: str) -> None:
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


def test_a_missing_internal_module_raises_instead_of_blaming_a_missing_library() -> None:
    with pytest.raises(ModuleNotFoundError):
        import_with_operator_extra("bao_backup.cli.commands.of_nothing")
    assert import_with_operator_extra("bao_backup.core.formatting").format_age


def test_a_missing_kubeconfig_exits_1_and_names_the_file_and_the_option(
    command: Command, world: World
) -> None:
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
def test_an_invalid_kubeconfig_exits_1_and_is_named_without_quoting_its_content(
    command: Command, world: World, content: str
) -> None:
    path = world.folder / "kubeconfig"
    path.write_text(content)
    answer = command("trigger", "bao", "--kubeconfig", str(path), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert f"read the kubeconfig {path}: " in answer.error_line
    assert "SECRET" not in answer.err


def test_an_unknown_kubeconfig_context_exits_1_and_suggests_the_context_option(
    command: Command, world: World
) -> None:
    path = world.folder / "kubeconfig"
    path.write_text(KUBECONFIG.format(port=1))
    answer = command("status", "--kubeconfig", str(path), "--context", "other", config=None)
    assert answer.code == 1
    assert "other" in answer.error_line
    assert "--context" in answer.error_line


@pytest.mark.parametrize("words", [("status",), ("trigger", "bao"), ("trigger", "a/bao", "--wait")])
def test_an_unreachable_api_server_exits_1_without_printing_the_token(
    command: Command, world: World, words: tuple[str, ...]
) -> None:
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
def test_failure_reasons_of_the_executor_and_kubernetes_map_to_exit_codes(reason: str, code: int) -> None:
    assert exit_code_for_reason(reason) == code
