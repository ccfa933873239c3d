"""Installs a lock file with uv, which takes seconds where pip takes a minute. Falls back to pip.

python -m tools.installer LOCK [FOLDER]    without FOLDER, into this Python's environment
"""

import os
import re
import subprocess
import sys
from pathlib import Path

#: These options install what the lock pins, and nothing else.
_FROM_LOCK = ("--quiet", "--require-hashes", "--no-deps")
#: Matches pip settings that determine where packages come from. uv does not read them.
_OWN_SOURCE = re.compile(r"^[^=]*(index|proxy)[^=]*=", re.MULTILINE)


def command(*words: Path) -> list[str]:
    """Return the installer's command line with these arguments. It must run in the project's root."""
    return [sys.executable, "-m", __name__, *map(str, words)]


def pip_has_own_source() -> bool:
    """Return whether pip is configured to use a mirror, a proxy, or no index."""
    config_list, loud = [sys.executable, "-m", "pip", "config", "list"], os.environ | {"PIP_QUIET": "0"}
    settings = subprocess.run(config_list, env=loud, capture_output=True, text=True, check=True).stdout
    return bool(_OWN_SOURCE.search(settings))


def main(lock: str, folder: str = "") -> int:
    """Install the lock file, and return the exit code."""
    options = [*_FROM_LOCK, *(("--only-binary=:all:", "--target", folder) if folder else ()), "-r", lock]
    if not pip_has_own_source():
        uv = [str(Path(sys.executable).with_name("uv")), "--no-config", "--system-certs", "pip", "install"]
        if subprocess.run([*uv, "--python", sys.executable, *options], check=False).returncode == 0:
            return 0
        print("uv failed: trying pip", file=sys.stderr)
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "install"]
    return subprocess.run([*pip, "--no-compile", *options], check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
