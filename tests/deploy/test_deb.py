"""The Debian package: `apt` installs it, the program runs, the service has its user; and removes it."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from tests.deploy.rendering import ROOT
from tests.harness import trust

pytestmark = pytest.mark.servers

#: A machine like this one, whose changes stay in memory.
MACHINE = """
mount -t tmpfs none "$1"
mkdir "$1/changes" "$1/work" "$1/copy"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/copy"
mount -t proc proc "$1/copy/proc"
mount --rbind /dev "$1/copy/dev"
cp "$2" "$1/copy/package.deb"
exec chroot "$1/copy" sh -ec "$3"
"""
INSTALL = """
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
cd /
apt-get install --quiet --yes ./package.deb >/dev/null
bao-backup --version
kubectl-bao_backup --version
su -s /bin/sh bao-backup -c 'bao-backup schema >/dev/null && test -r /etc/bao-backup/secrets'
systemd-analyze verify /usr/lib/systemd/system/bao-backup.service
apt-get remove --quiet --yes bao-backup >/dev/null
test ! -e /usr/lib/bao-backup
"""


def run(*command: str | Path, **variables: str) -> str:
    """Run a command; return its output, or fail with its error."""
    done = subprocess.run(
        [str(word) for word in command],
        cwd=ROOT,
        env=trust.for_downloads() | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("dpkg-deb") or not Path("/usr/bin/python3").exists(),
    reason="needs root on Debian or Ubuntu, with Debian's Python",
)
def test_apt_installs_and_removes_the_package(tmp_path: Path) -> None:
    """On a separate machine, a copy of this one."""
    run(ROOT / "deploy" / "deb" / "build", tmp_path / "dist", PYTHON=sys.executable)
    (package,) = (tmp_path / "dist").glob("*.deb")
    (tmp_path / "machine").mkdir()
    own = ("unshare", "--mount", "--pid", "--fork", "--propagation", "private")
    out = run(*own, "sh", "-ec", MACHINE, "sh", tmp_path / "machine", package, INSTALL)
    assert out.splitlines() == run(sys.executable, "-m", "bao_backup", "--version").splitlines() * 2
