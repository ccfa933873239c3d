"""Gives the tests the same environment, whichever shell starts them.

The tests keep only the variables that they need, and get a validated PATH and temporary folder. Installers
get the shell's variables back, since those configure the proxy, CAs and mirrors.
"""

import json
import os
import re
import tempfile
import time
from pathlib import Path

from tests.harness.errors import HarnessError

_NEEDED = (
    # Where the servers are installed.
    *("BAO_BACKUP_SERVERS", "XDG_CACHE_HOME"),
    # Where this Python finds its libraries.
    *("PYTHONPATH", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH"),
    # Settings of the tests.
    *("CI", "MODEL_SEEDS"),
)
_NEEDED_PREFIXES = ("PYTEST_", "COVERAGE_", "TESTS_")
_FIXED = {"LANG": "C.UTF-8", "TERM": "xterm"}
#: The tests override these variables with values that would break every download.
_REPLACED = ("HOME", "SSL_CERT_FILE", "SSL_CERT_DIR")
_OF_CLOUD_LOGINS = ("XDG_", "AWS_", "AZURE_", "GOOGLE_", "CLOUDSDK_", "IDENTITY_", "MSI_")
#: Passes the shell's variables on to pytest's workers.
_SAVED = "TESTS_VARIABLES_OF_SHELL"
#: Tests put paths into scripts and URLs, and the path of a Unix socket is limited to about 100 bytes.
_SHORT_AND_PLAIN = re.compile(r"[A-Za-z0-9_./-]{1,20}")


def reset() -> None:
    """Reset the environment of this process, and so of the processes that it starts."""
    shell = {"HOME": str(Path.home()), **os.environ}
    for name in list(os.environ):
        if name not in _NEEDED and not name.startswith(_NEEDED_PREFIXES):
            del os.environ[name]
    os.environ.setdefault(_SAVED, json.dumps(shell))
    os.environ.update(_FIXED, PATH=usable_path(shell.get("PATH", os.defpath)))
    folder = temporary_folder(shell.get("TMPDIR") or "/tmp", "/tmp", "/var/tmp")
    os.environ["TMPDIR"] = tempfile.tempdir = folder
    os.umask(0o022)
    time.tzset()


def usable_path(path: str) -> str:
    """Return `path` without relative or unreadable folders, which change the error for a missing program."""
    folders = (folder for folder in path.split(os.pathsep) if os.path.isabs(folder) and os.path.isdir(folder))
    return os.pathsep.join(folder for folder in folders if os.access(folder, os.R_OK | os.X_OK))


def temporary_folder(*candidates: str) -> str:
    """Return the first candidate that has a short, plain path, is writable and can hold executables."""
    for folder in map(os.path.realpath, candidates):
        if _SHORT_AND_PLAIN.fullmatch(folder) and _can_hold_programs(folder):
            return folder
    raise HarnessError(
        "the tests have no temporary folder: set TMPDIR to a writable one that is not mounted noexec,"
        " and whose path has at most 20 letters, digits and _./-"
    )


def _can_hold_programs(folder: str) -> bool:
    try:
        with tempfile.NamedTemporaryFile(dir=folder) as file:
            os.chmod(file.name, 0o700)
            return os.access(file.name, os.X_OK)
    except OSError:
        return False


def of_shell() -> dict[str, str]:
    """Return the variables of the shell that started the tests."""
    return json.loads(os.environ[_SAVED]) if _SAVED in os.environ else dict(os.environ)


def for_another_run() -> dict[str, str]:
    """Return the tests' variables for a nested pytest run, which will treat them as its shell's."""
    return {name: value for name, value in os.environ.items() if name != _SAVED}


def for_downloads() -> dict[str, str]:
    """Return the shell's variables overlaid with the tests' own, but with the shell's HOME and CAs."""
    return of_shell() | {name: value for name, value in for_another_run().items() if name not in _REPLACED}


def restore_cloud_access() -> None:
    """Restore the shell's cloud logins, proxy and CAs, for tests against a store that the user names."""
    for name in _REPLACED:
        del os.environ[name]
    for name, value in of_shell().items():
        is_of_network = name.upper().endswith(("_PROXY", "_CA_BUNDLE"))
        if name in _REPLACED or name.startswith(_OF_CLOUD_LOGINS) or is_of_network:
            os.environ[name] = value
