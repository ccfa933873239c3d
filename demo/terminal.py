"""The demo's terminal, which prints each command as typed, runs it, and shows all of its output."""

import os
import shlex
import subprocess
import sys
from pathlib import Path
from typing import IO

from rich.console import Console


class Terminal:
    """Runs commands in one folder, which is also their HOME."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._console = Console(markup=False, highlight=False, emoji=False, soft_wrap=True)
        self._steps = 0
        self._programs = folder / "bin"
        self._programs.mkdir()
        self.install("bao-backup", Path(sys.executable).with_name("bao-backup"))
        # The user's own settings, such as BAO_AGENT_ADDR or a proxy, could send a command to a real server.
        self._environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("BAO_", "VAULT_")) and not name.upper().endswith("_PROXY")
        }
        self._environment |= {"HOME": str(folder), "PATH": f"{self._programs}:{os.environ['PATH']}"}

    def install(self, name: str, program: Path) -> None:
        """Put a program on the commands' PATH."""
        (self._programs / name).symlink_to(program)

    def say(self, text: str, style: str = "cyan") -> None:
        """Print a line. The default style is the narrator's."""
        self._console.print(text, style=style)

    def step(self, heading: str) -> None:
        """Begin the next numbered step."""
        self._steps += 1
        self.say(f"\n{self._steps}. {heading}", "bold cyan")

    def check(self, claim: str, *, found: object, expected: object) -> None:
        """Print the claim if `found` equals `expected`. Otherwise, abort the demo with an error."""
        if found != expected:
            raise SystemExit(f'The check "{claim}" failed: expected {expected!r}, found {found!r}')
        self.say(f"✓ {claim}", "green")

    def export(self, **variables: str) -> None:
        """Set variables for the following commands."""
        self.say(f"$ export {shlex.join(f'{name}={value}' for name, value in variables.items())}", "bold")
        self._environment |= variables

    def run(self, line: str) -> str:
        """Run a command, and return its output. If it fails, abort the demo with an error."""
        self.say(f"$ {line}", "bold")
        printed = []
        with self._spawn(line, subprocess.PIPE) as process:
            for row in process.stdout:
                printed.append(row.rstrip())
                self.say(row.rstrip(), "none")
        if process.returncode:
            raise SystemExit(f"The command failed with exit code {process.returncode}.")
        return "\n".join(printed)

    def start(self, line: str, log: Path) -> subprocess.Popen[str]:
        """Start a command in the background."""
        self.say(f"$ {line} >{log.relative_to(self.folder)} 2>&1 &", "bold")
        with log.open("w") as output:
            return self._spawn(line, output)

    def _spawn(self, line: str, output: IO[str] | int) -> subprocess.Popen[str]:
        return subprocess.Popen(
            shlex.split(line),
            cwd=self.folder,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
        )
