"""A mount namespace that keeps a node's programs from changing the machine, even if they are killed.

Their writes to /etc, /run, /var/lib, /var/log and some kernel settings stay in memory: see `sandbox.sh`.
"""

from collections.abc import Sequence
from pathlib import Path

from tests.harness import debian
from tests.harness.process import ServerProcess

_SCRIPT = Path(__file__).with_name("sandbox.sh")


def sandboxed(command: Sequence[str], scratch: Path, shared: Sequence[Path] = ()) -> list[str]:
    """Wrap a command to run in its own sandbox. `scratch` is an empty folder. Writes to `shared` persist."""
    namespace = ("unshare", "--mount", "--propagation", "private")
    return [*namespace, "sh", str(_SCRIPT), str(scratch), *map(str, shared), "--", *command]


class Sandbox(ServerProcess):
    """A sandbox that several programs share: containerd must see the volumes that the kubelet mounts."""

    def __init__(self, folder: Path, shared: Sequence[Path]) -> None:
        self._scratch = folder / "sandbox"
        super().__init__(
            "the sandbox",
            sandboxed(["sleep", "infinity"], self._scratch, [folder, *shared]),
            log=folder / "sandbox.log",
            variables={"PATH": debian.PATH},
        )

    def start(self) -> None:
        """Start the sandbox, and wait until programs can enter it."""
        self._scratch.mkdir(parents=True, exist_ok=True)
        super().start()
        self.wait_ready(lambda: Path(f"/proc/{self.pid}/comm").read_text(encoding="ascii") == "sleep\n")

    def inside(self, command: Sequence[str | Path]) -> list[str]:
        """Wrap a command to run inside this sandbox."""
        return ["nsenter", f"--mount=/proc/{self.pid}/ns/mnt", "--", *map(str, command)]

    def path(self, path: str) -> Path:
        """Translate a path inside the sandbox to one at which the host can read the same file."""
        return Path(f"/proc/{self.pid}/root{path}")
