"""The Debian packages that the tests need. The tests never install them.

python -m tests.harness.debian              if any are missing, fails and prints the install command
python -m tests.harness.debian --missing    prints the names of the missing packages
"""

import os
import shutil
import sys
from collections.abc import Iterable

from tests.harness import quick
from tests.harness.errors import HarnessError

#: Includes the sbin folders, which a user's PATH may omit.
PATH = os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin", "/sbin"))
#: Maps each package to a program whose presence shows that the package is installed.
PACKAGES = {
    "age": "age",
    "bsdutils": "script",
    "buildah": "buildah",
    "bzip2": "bzip2",
    "chromium": "chromium",
    "containerd": "containerd",
    "containernetworking-plugins": "/usr/lib/cni/bridge",
    "curl": "curl",
    "gnupg": "gpg",
    "iproute2": "ip",
    "jq": "jq",
    "libcap2-bin": "setcap",
    "locales": "locale-gen",
    "lz4": "lz4",
    "openssh-client": "ssh-keygen",
    "openssl": "openssl",
    "postgresql": "pg_ctlcluster",
    "prometheus": "promtool",
    "runc": "runc",
    "systemd": "systemd-analyze",
    "util-linux": "unshare",
    "xz-utils": "xz",
    "zip": "zip",
    "zstd": "zstd",
}


def program(name: str) -> str | None:
    """Return the path of an installed program, or None if it is missing."""
    return shutil.which(name, path=PATH)


def missing_packages(packages: Iterable[str] = PACKAGES) -> list[str]:
    """Return the packages that are not installed."""
    return [package for package in packages if program(PACKAGES[package]) is None]


def require_packages(packages: Iterable[str] = PACKAGES) -> None:
    """Raise HarnessError if one of the packages is missing."""
    if missing := " ".join(missing_packages(packages)):
        command = f"sudo apt-get install --no-install-recommends {missing}"
        raise HarnessError(f"the tests need system packages that are not installed. Run:\n    {command}")


def require(package: str, name: str) -> str:
    """Return the path of a package's program. Raises HarnessError if it is missing."""
    quick.refuse(name)
    require_packages([package])
    found = program(name)
    if found is None:
        raise HarnessError(f"the package {package} is installed, but {name} is not on the PATH")
    return found


if __name__ == "__main__":
    if sys.argv[1:] == ["--missing"]:
        print(*missing_packages())
    else:
        try:
            require_packages()
        except HarnessError as error:
            sys.exit(str(error))
