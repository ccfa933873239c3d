"""Installs a lock with uv, which takes seconds where pip takes a minute.

python -m tests.harness.installer LOCK [OPTION ...]    the options are those of `uv pip install`
"""

import ast
import os
import subprocess
import sys
from pathlib import Path

#: What a lock pins, and nothing else.
FROM_LOCK = ("--quiet", "--no-config", "--system-certs", "--require-hashes", "--no-deps")
#: uv does not read pip's settings. These are the ones that a machine behind a mirror needs.
_VARIABLES = {"index-url": "UV_DEFAULT_INDEX", "cert": "SSL_CERT_FILE", "proxy": "HTTPS_PROXY"}


def command(lock: Path, *options: str) -> list[str]:
    """The command that installs `lock`; it must run in the project's folder."""
    return [sys.executable, "-m", __name__, str(lock), *options]


def settings_of_pip() -> dict[str, str]:
    """The settings of pip as variables for uv; an address may hold a password, so none is an argument."""
    asked = [sys.executable, "-m", "pip", "config", "list"]
    lines = subprocess.run(asked, capture_output=True, text=True, check=True).stdout.splitlines()
    settings = dict(line.split("=", 1) for line in lines)
    return {
        variable: ast.literal_eval(settings[f"{section}.{name}"])
        for section in ("global", "install", ":env:")  # a later one wins
        for name, variable in _VARIABLES.items()
        if f"{section}.{name}" in settings
    }


def main(lock: str, *options: str) -> None:
    """Become uv. Without `--python`, it installs for this Python."""
    uv = str(Path(sys.executable).with_name("uv"))
    variables = settings_of_pip() | os.environ | {"UV_PYTHON": sys.executable, "UV_PYTHON_DOWNLOADS": "never"}
    os.execve(uv, [uv, "pip", "install", *FROM_LOCK, *options, "-r", lock], variables)


if __name__ == "__main__":
    main(*sys.argv[1:])
