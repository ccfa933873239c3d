"""What root pastes gives the service its own files, and leaves those of other users as they are."""

import shlex

import pytest
from tests.core.policies.cases import asked, cluster
from tests.servers.setup.neighbours import NEIGHBOUR, SERVICE, needs_root

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.registry import store_bundle

pytestmark = [pytest.mark.system, needs_root]

PREFIX = "a[1] b"
OWN = shlex.quote(f"target/{PREFIX}/openbao/prod")
WRITE = f"mkdir -p {OWN} && touch {OWN}/backup"


def grant(machine):
    """Run the folder's script twice, and return its warnings."""
    target = {"provider": "file", "path": str(machine.folder / "target"), "pathPrefix": PREFIX}
    script = to_script((store_bundle(asked(cluster(target))),))
    first, second = (machine.run(f"umask 077\n{script}") for _ in range(2))
    assert (first.returncode, second.returncode, first.stderr) == (0, 0, second.stderr)
    return first.stderr


def rights(path):
    """Its owner, group and mode."""
    status = path.stat()
    return status.st_uid, status.st_gid, status.st_mode


@pytest.mark.parametrize("before", ["", "mkdir target", "mkdir -p target/lost+found", f"mkdir -p {OWN}"])
def test_a_folder_without_other_users_becomes_the_services(machine, before):
    """Such as a new disk."""
    assert machine.succeeds(before)
    assert grant(machine) == ""
    assert (machine.folder / "target").stat().st_uid == SERVICE
    assert not machine.succeeds("ls target", NEIGHBOUR)


@pytest.mark.parametrize(
    ("before", "theirs"),
    [
        (f"mkdir target; install -d -o {NEIGHBOUR} target/database", "target/database"),
        (f"mkdir -m 711 target; install -d -o {NEIGHBOUR} target/.hidden", "target/.hidden"),
        (f"install -d -o {NEIGHBOUR} {OWN}-2", f"{OWN}-2"),
        (f"install -d -o {NEIGHBOUR} target", "target"),
        ("mkdir -m 1777 target", "target"),
    ],
)
def test_of_a_shared_folder_the_service_gets_its_subfolder(machine, before, theirs):
    """The others go on writing, and cannot read the backups."""
    assert machine.succeeds(before)
    shared = rights(machine.folder / "target")
    assert grant(machine) == ""
    assert rights(machine.folder / "target") == shared
    assert machine.succeeds(WRITE, SERVICE)
    assert machine.succeeds(f"touch {theirs}/dump", NEIGHBOUR)
    assert not machine.succeeds(f"ls {OWN}", NEIGHBOUR)


def test_a_closed_folder_is_reported(machine):
    """Opening it is its owner's decision."""
    assert machine.succeeds(f"install -d -o {NEIGHBOUR} -m 750 target")
    assert "cannot reach" in grant(machine)
    assert not machine.succeeds(WRITE, SERVICE)


def test_a_link_gives_nothing_away(machine):
    """Another user made it."""
    assert machine.succeeds(
        f'mkdir -p private "$(dirname {OWN})"; chmod 777 target; ln -s "$PWD/private" {OWN}'
    )
    private = rights(machine.folder / "private")
    assert "link" in grant(machine)
    assert rights(machine.folder / "private") == private
