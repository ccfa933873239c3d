"""What root pastes gives the service its own files, and leaves those of other users as they are."""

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
    """The folder's script."""
    target = {"provider": "file", "path": str(machine.folder / "target"), "pathPrefix": PREFIX}
    return to_script((store_bundle(policy_request(cluster(target))),))


def grant(machine):
    """Run the folder's script in each shell, and return its warnings."""
    first, second = (machine.run(f"umask 077; {shell} -c {shlex.quote(script(machine))}") for shell in SHELLS)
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
        ),  # more than a pipe holds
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


@pytest.mark.parametrize("mode", ["750", "711", "744"])
@pytest.mark.parametrize("closed", ["target", f"target/{PREFIX}/openbao"])
def test_a_closed_folder_is_named(machine, closed, mode):
    """Opening it is its owner's decision. The store opens each folder for reading, as `ls` does."""
    use = f"ls target 'target/{PREFIX}' 'target/{PREFIX}/openbao' && {WRITE}"
    assert machine.succeeds(f"mkdir -p {OWN}-2; chmod {mode} '{closed}'")
    (warning,) = grant(machine).splitlines()
    assert f" {machine.folder / closed}," in warning
    assert not machine.succeeds(use, SERVICE)
    assert machine.succeeds(f"chmod o+rx '{closed}'")
    assert grant(machine) == ""
    assert machine.succeeds(use, SERVICE)


@pytest.mark.parametrize(("mode", "works"), [(0o700, False), (0o711, True)])
def test_above_the_target_the_service_only_has_to_enter(machine, mode, works):
    """The store does not read those folders."""
    machine.folder.chmod(mode)
    assert (grant(machine) == "", machine.succeeds(WRITE, SERVICE)) == (works, works)


@pytest.mark.parametrize("mode", ["750", "2750"])
@pytest.mark.parametrize("share", ["", f"touch target/dump; chmod o+rx target target/*/ {OWN}/.."])
def test_another_job_still_reads_through_its_group(machine, mode, share):
    """Both after the script and after the command that it prints."""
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


def test_a_new_target_is_closed_to_the_group_of_its_parent(machine):
    """The setgid bit would otherwise pass that group on to every backup."""
    assert machine.succeeds(f"chgrp {NEIGHBOUR} .; chmod g+s .")
    assert grant(machine) == ""
    assert machine.succeeds(WRITE, SERVICE)
    assert not machine.succeeds("ls target", NEIGHBOUR)


def test_no_folder_is_created_through_a_link(machine):
    """The link is above the cluster's subfolder."""
    assert machine.succeeds(f"mkdir -m 777 target private; ln -s ../private 'target/{PREFIX}'")
    assert "link" in grant(machine)
    assert not list((machine.folder / "private").iterdir())


def test_a_folder_that_cannot_be_listed_keeps_its_owner(machine):
    """It may be shared. Root lacks these capabilities on some network shares."""
    assert machine.succeeds(f'install -d -o {NEIGHBOUR} -m 700 "$(dirname {OWN})"')
    before = rights(machine.folder / "target")
    limited = "setpriv --bounding-set=-dac_override,-dac_read_search --inh-caps=-all"
    done = machine.run(f"{limited} sh -ec {shlex.quote(script(machine))}")
    assert (done.returncode, "find" in done.stderr, rights(machine.folder / "target")) == (1, True, before)


@pytest.mark.parametrize("before", ["", f"mkdir -p {OWN}-2"])
def test_the_printed_command_gives_the_service_roots_earlier_backups(machine, before):
    """It follows no link, not even one that appears after the script ran."""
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
def test_a_link_gives_nothing_away(machine, mode):
    """Another user made it."""
    assert machine.succeeds(
        f'mkdir -p private "$(dirname {OWN})"; chmod {mode} target; ln -s "$PWD/private" {OWN}'
    )
    private = rights(machine.folder / "private")
    assert "link" in grant(machine)
    assert rights(machine.folder / "private") == private
