"""Freeing space must work on a real file system that has no free block or no free inode."""

import json
import subprocess
import sys

import pytest
from tests.cli.world import TIMEOUT, plain_environment

pytestmark = pytest.mark.servers  # starts a process with its own mounts

#: Copies the target $1 into a small file system, fills that, and runs each further argument as a command.
SCRIPT = """
mkdir full; mount -t tmpfs -o size=256k,nr_inodes=32 none full; cp -a "$1"/. full; python=$2; what=$3; shift 3
if [ "$what" = blocks ]; then cat /dev/zero > full/other || :
else for each in $(seq 32); do touch "full/$each" || break; done; fi 2>/dev/null
if { echo more > full/more; } 2>/dev/null; then exit 99; fi
for line in "$@"; do "$python" -m bao_backup $line --target "file://$PWD/full"; done
"""


@pytest.mark.parametrize("what", ["blocks", "inodes"])
def test_unpin_and_prune_by_age_succeed_on_a_full_file_system(command, world, what):
    """No block or no inode is free. `unpin` warns that it cannot record the release of the pin.

    `prune` then deletes the two older backups, although it cannot write a file to read the store's clock.
    """
    keys = [world.add(day) for day in range(3)]
    assert command("pin", keys[0]).code == 0
    lines = (f"unpin {keys[0]}", "prune --max-age 1h --output json")
    own = ("unshare", "--map-root-user", "--mount", "sh", "-ec", SCRIPT, "sh")
    done = subprocess.run(
        [*own, str(world.target), sys.executable, what, *lines],
        env=plain_environment(),
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert "will not reflect it: no space left" in done.stderr
    assert json.loads(done.stdout[done.stdout.index("{") :])["outcome"]["dropped"] == keys[:2]
