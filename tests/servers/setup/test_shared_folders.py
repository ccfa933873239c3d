"""The permissions script of a folder target gives the service its own files, and leaves others alone."""

import shlex

import pytest
from tests.core.policies.cases import cluster, policy_request
from tests.fakes.cloud_tools import SHELLS
from tests.servers.setup.neighbours import NEIGHBOUR, SERVICE, needs_root

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.registry import store_bundle

pytestmark = [pytest.mark.system, needs_root]

PREFIX = "a[1] b"
OWN = shlex.quote(f"target/{PREFIX}/openbao/prod")
WRITE = f"mkdir -p {OWN} && touch {OWN}/backup"


def script(machine):
    """Return the permissions script for a folder target."""
    target = {"provider": "file", "path": str(machine.folder / "target"), "pathPrefix": PREFIX}
    return to_script((store_bundle(policy_request(cluster(target))),))


def grant(machine):
    """Run the script in each shell, and return its warnings."""
    first, second = (machine.run(f"umask 077; {shell} -c {shlex.quote(script(machine))}") for shell in SHELLS)
    assert (first.returncode, second.returncode, first.stderr) == (0, 0, second.stderr)
    return first.stderr


def rights(path):
    """Return a path's owner, group and mode."""
    status = path.stat()
    return status.st_uid, status.st_gid, status.st_mode


@pytest.mark.parametrize("before", ["", "mkdir target", "mkdir -p target/lost+found", f"mkdir -p {OWN}"])
def test_a_target_folder_without_other_users_is_given_to_the_service(machine, before):
    """The permissions script of a folder target does this. A new disk is the typical case."""
    assert machine.succeeds(before)
    assert grant(machine) == ""
    assert (machine.folder / "target").stat().st_uid == SERVICE
    assert machine.succeeds(WRITE, SERVICE)
    assert not machine.succeeds("ls target", NEIGHBOUR)


@pytest.mark.parametrize(
    ("before", "theirs"),
    [
        (f"mkdir target; install -d -o {NEIGHBOUR} target/database", "target/database"),
        (f"mkdir target; install -d -o {NEIGHBOUR} target/.hidden", "target/.hidden"),
        (f"install -d -o {NEIGHBOUR} {OWN}-2", f"{OWN}-2"),
        (f"install -d -o {NEIGHBOUR} target", "target"),
        ("mkdir -m 1777 target", "target"),
        (f"install -d -g {NEIGHBOUR} -m 2775 target", "target"),
        (
            "mkdir -m 1777 target; cd target; seq -f %0200g 2000 | xargs touch",
            "target",
        ),  # the file names overflow a pipe's buffer
    ],
)
def test_in_a_shared_target_folder_the_service_gets_only_its_own_subfolder(machine, before, theirs):
    """After the target's permissions script, another user can still write, but cannot list the backups."""
    assert machine.succeeds(before)
    shared = rights(machine.folder / "target")
    assert grant(machine) == ""
    assert rights(machine.folder / "target") == shared
    assert machine.succeeds(WRITE, SERVICE)
    assert machine.succeeds(f"touch {theirs}/dump", NEIGHBOUR)
    assert not machine.succeeds(f"ls {OWN}", NEIGHBOUR)


@pytest.mark.parametrize("mode", ["750", "711", "744"])
@pytest.mark.parametrize("closed", ["target", f"target/{PREFIX}/openbao"])
def test_the_script_warns_of_a_folder_that_the_service_cannot_list_and_leaves_it_closed(
    machine, closed, mode
):
    """This is the permissions script of a folder target. Granting access is the owner's decision.

    The store opens each folder for reading, as `ls` does.
    """
    use = f"ls target 'target/{PREFIX}' 'target/{PREFIX}/openbao' && {WRITE}"
    assert machine.succeeds(f"mkdir -p {OWN}-2; chmod {mode} '{closed}'")
    (warning,) = grant(machine).splitlines()
    assert f" {machine.folder / closed}," in warning
    assert not machine.succeeds(use, SERVICE)
    assert machine.succeeds(f"chmod o+rx '{closed}'")
    assert grant(machine) == ""
    assert machine.succeeds(use, SERVICE)


@pytest.mark.parametrize(("mode", "works"), [(0o700, False), (0o711, True)])
def test_the_service_needs_only_execute_permission_on_folders_above_the_target(machine, mode, works):
    """The store does not list those folders.

    Without the permission, the target's permissions script warns.
    """
    machine.folder.chmod(mode)
    assert (grant(machine) == "", machine.succeeds(WRITE, SERVICE)) == (works, works)


@pytest.mark.parametrize("mode", ["750", "2750"])
@pytest.mark.parametrize("share", ["", f"touch target/dump; chmod o+rx target target/*/ {OWN}/.."])
def test_another_job_keeps_its_group_read_access_when_the_service_is_given_the_target(machine, mode, share):
    """The test runs a folder target's permissions script, and then the repair command that it prints.

    With setgid, the other job can read new backups too.
    """
    assert machine.succeeds(
        f"umask 027; {WRITE}; chgrp -R {NEIGHBOUR} target; "
        f"find target -type d -exec chmod {mode} {{}} +; {share}"
    )
    read = f"ls -R target; cat {OWN}/backup"
    repair = grant(machine).partition("run: ")[2]
    assert machine.succeeds(read, NEIGHBOUR)
    assert machine.succeeds(repair)
    assert grant(machine) == ""
    assert machine.succeeds(f"{read}; umask 027; touch {OWN}/next", SERVICE)
    assert machine.succeeds(read, NEIGHBOUR)
    assert machine.succeeds(f"cat {OWN}/next", NEIGHBOUR) == (mode == "2750")


def test_a_new_target_is_not_readable_by_the_group_of_its_setgid_parent(machine):
    """The permissions script creates the folder. The setgid bit would pass that group on to every backup."""
    assert machine.succeeds(f"chgrp {NEIGHBOUR} .; chmod g+s .")
    assert grant(machine) == ""
    assert machine.succeeds(WRITE, SERVICE)
    assert not machine.succeeds("ls target", NEIGHBOUR)


def test_the_script_warns_and_creates_no_folder_through_a_symlinked_prefix(machine):
    """The permissions script of a folder target finds a symlink in place of the path prefix."""
    assert machine.succeeds(f"mkdir -m 777 target private; ln -s ../private 'target/{PREFIX}'")
    assert "link" in grant(machine)
    assert not list((machine.folder / "private").iterdir())


def test_the_script_exits_1_and_keeps_the_owner_if_root_cannot_list_a_subfolder(machine):
    """This is the permissions script of a folder target, which may be shared.

    On some network shares, root cannot override permissions.
    """
    assert machine.succeeds(f'install -d -o {NEIGHBOUR} -m 700 "$(dirname {OWN})"')
    before = rights(machine.folder / "target")
    limited = "setpriv --bounding-set=-dac_override,-dac_read_search --inh-caps=-all"
    done = machine.run(f"{limited} sh -ec {shlex.quote(script(machine))}")
    assert (done.returncode, "find" in done.stderr, rights(machine.folder / "target")) == (1, True, before)


@pytest.mark.parametrize("before", ["", f"mkdir -p {OWN}-2"])
def test_the_printed_command_gives_the_service_earlier_backups_owned_by_root(machine, before):
    """The permissions script of a folder target prints the command.

    It follows neither a symlink among the backups, nor one that replaces the prefix after the script ran.
    """
    private = "private/openbao/prod"
    assert machine.succeeds(
        f'{before}\numask 027; {WRITE}; mkdir -p {private}; ln -s "$PWD/private" {OWN}/link'
    )
    repair = grant(machine).partition("run: ")[2]
    assert not machine.succeeds(f"cat {OWN}/backup", SERVICE)
    assert machine.succeeds(repair)
    assert machine.succeeds(f"cat {OWN}/backup; touch {OWN}/next", SERVICE)
    assert grant(machine) == ""
    assert machine.succeeds(f"mv 'target/{PREFIX}' moved; ln -s ../private 'target/{PREFIX}'")
    assert not machine.succeeds(repair)
    assert machine.run("find private moved/openbao/prod-2 ! -user root").stdout == ""


@pytest.mark.parametrize("mode", ["777", "755"])
def test_a_symlink_in_place_of_the_clusters_folder_is_reported_and_not_followed(machine, mode):
    """The permissions script of a folder target leaves the owner and mode of the linked folder alone.

    Another user could have created the link, to have root give away the folder that it points to.
    """
    assert machine.succeeds(
        f'mkdir -p private "$(dirname {OWN})"; chmod {mode} target; ln -s "$PWD/private" {OWN}'
    )
    private = rights(machine.folder / "private")
    assert "link" in grant(machine)
    assert rights(machine.folder / "private") == private
