"""`init --production` with an existing safe, which sets up a new host but never another cluster."""

import os
import re
import shlex
import subprocess
import sys
from functools import partial

import pytest
import yaml
from tests.harness import forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.setup.host import Host, contents
from tests.servers.setup.neighbours import NEIGHBOUR, SERVICE, needs_root

pytestmark = pytest.mark.servers


@pytest.fixture
def new(host, tmp_path):
    """Return a replacement for a host that has made one backup."""
    host.init("--cluster", "team/prod", "--keep-monthly", "84")
    host.run("backup")
    return Host(tmp_path, host.cluster, "new")


@pytest.mark.parametrize("names_its_cluster", [True, False])
def test_a_new_host_continues_the_backups_with_the_safes_identity_and_retention(host, new, names_its_cluster):
    """`init --production` uses an existing safe, since the default retention would delete years of backups.

    In one case the safe has no cluster ID, as if it was made by hand.
    """
    if not names_its_cluster:
        (host.safe / "cluster-id").unlink()
        (host.safe / "README.md").unlink()
    safe = contents(host.safe)
    stderr = new.init().stderr
    assert "1 backup, the newest taken" in stderr
    assert ("README.md" in stderr) == names_its_cluster
    assert contents(host.safe) == safe
    assert [a == b for a, b in zip(host.recipients, new.recipients, strict=True)] == [True, False]
    assert new.spec["backup"]["retention"]["keepMonthly"] == 84
    new.run("backup")
    assert len(list(host.target.glob("team/prod/*.snap.age"))) == 2


def test_init_lists_no_check_or_prune_for_a_new_host_before_its_first_backup(new, tmp_path, server_binary):
    """`check` would fail here, since no backup is encrypted to the new drill identity yet."""
    (tmp_path / "bao").symlink_to(server_binary)
    new.variables["PATH"] = str(tmp_path)
    before_the_backup = new.init().stderr.partition("bao-backup trigger")[0]
    assert "restoreTest" in new.spec["backup"]
    assert re.findall(r"(?m)^  bao-backup .*", before_the_backup) == []


def paste_as(host, folder, server_binary, command):
    """Run a printed command in the administrator's shell, which is set to another namespace."""
    if not (folder / "bao").exists():
        (folder / "bao").symlink_to(server_binary)
    variables = host.variables | {"PATH": f"{folder}:{os.defpath}", "BAO_NAMESPACE": "team"}
    return subprocess.run(["sh", "-c", command], env=variables, capture_output=True, text=True, check=False)


def test_the_printed_commands_revoke_the_lost_hosts_login(host, new, tmp_path, server_binary):
    """`init --production` prints them on a new host. Without an accessor filled in, they revoke nothing."""
    (lost,) = host.secret_ids()
    find, revoke = (line for line in new.init().stderr.splitlines() if "secret-id-accessor" in line)
    paste = partial(paste_as, new, tmp_path, server_binary)
    assert lost in paste(find).stdout
    paste(revoke)
    assert len(host.secret_ids()) == 2
    paste(revoke.replace("ACCESSOR", lost))
    assert lost not in host.secret_ids()
    new.run("backup")


@pytest.mark.parametrize("case", ["first run", "repeated", "a replacement is lost"])
def test_with_another_role_prefix_the_printed_commands_still_revoke_the_lost_login(
    host, new, tmp_path, server_binary, case
):
    """A repeated run finds the new role in place. A lost replacement used that role, and not the safe's."""
    lost_host = host
    if case == "a replacement is lost":
        lost_host = Host(tmp_path, host.cluster, "second")
        lost_host.prefix += "-2"
        lost_host.init()
    (lost,) = lost_host.secret_ids()
    host.cluster.call_api("PUT", host.role, {"secret_id_ttl": "720h"})
    assert "--role-prefix" in new.init(code=1).stderr
    new.prefix += "-2"
    if case == "repeated":
        new.init()
        new.document.unlink()  # as after a kill, since it is written last
    stderr = new.init().stderr
    assert re.findall(r"newest (.*)is this host's", stderr) == [f"in {new.prefix}-backup "]
    paste = partial(paste_as, new, tmp_path, server_binary)
    assert lost in paste("\n".join(re.findall(".*accessor/lookup.*", stderr))).stdout
    paste("\n".join(re.findall(".*accessor/destroy.*", stderr)).replace("ACCESSOR", lost))
    found = host.cluster.leader().request(
        "LIST", f"{lost_host.role}/secret-id", token=host.cluster.root_token
    )
    assert found.status == (200 if case == "a replacement is lost" else 404)
    assert lost not in paste("\n".join(re.findall(".*accessor/lookup.*", stderr))).stdout
    new.run("backup")


def test_after_the_printed_update_of_the_safe_a_third_prefix_finds_the_second_hosts_login(
    host, new, tmp_path, server_binary
):
    new.prefix += "-2"
    (update,) = re.findall("bao-backup (init .*--update-safe.*)", new.init().stderr)
    command = [sys.executable, "-m", "bao_backup", *shlex.split(update), "--non-interactive"]
    updated = forks.run(command, env=new.variables)
    assert updated.returncode == 0, updated.stderr
    third = Host(tmp_path, host.cluster, "third")
    third.prefix += "-3"
    find = "\n".join(re.findall(".*accessor/lookup.*", third.init().stderr))
    (lost,) = new.secret_ids()
    assert lost in paste_as(third, tmp_path, server_binary, find).stdout


def test_an_unreadable_page_in_the_safe_does_not_stop_a_new_host(new):
    (new.safe / "README.md").write_bytes(b"caf\xe9\n")
    assert f"{new.role}/secret-id" in new.init().stderr


def far(secret):
    return {"bucket": "b", "endpoint": "https://127.0.0.1:9", "credentialsSecretRef": {"name": secret}}


def add_to_safe(host, **fields):
    """Add fields to `spec.backup` of the safe's document."""
    file = host.safe / "clusters.yaml"
    document = yaml.safe_load(file.read_text())
    document["spec"]["backup"] |= fields
    file.write_text(yaml.safe_dump(document))


def first_step(stderr):
    return stderr.partition("Your own token is not saved.")[2].split("\n\n")[1]


PRUNED = {
    "retention": {"maxCount": 1},
    "prune": {"schedule": "@daily", "credentialsSecretRef": {"name": "extra"}},
}
UNSEALED = {"schedule": "@weekly", "server": {}, "unseal": {"secretRef": {"name": "extra"}}}
FURTHER = {
    "secondary": {"secondaryTargets": [{"name": "far", "target": far("extra")}]},
    "prune": {"secondaryTargets": [{"name": "far", "target": far("login"), **PRUNED}]},
    "copy": {"copy": {"schedule": "@daily", "target": far("extra")}},
    "unseal": {"restoreTest": UNSEALED},
    "signing": {"signing": {"secretRef": {"name": "extra"}}},
}


@pytest.mark.parametrize("kind", FURTHER)
def test_the_first_step_on_a_new_host_names_each_kind_of_further_secret(new, tmp_path, server_binary, kind):
    """It does not name a Secret that `init` has written itself."""
    (tmp_path / "bao").symlink_to(server_binary)
    new.variables["PATH"] = str(tmp_path)
    add_to_safe(new, **FURTHER[kind])
    step = first_step(new.init().stderr).replace(str(new.folder), "")
    assert ("extra" in step, "login" in step, "manual" in step) == (True, False, kind == "signing")


def test_a_secret_that_the_new_host_has_or_no_longer_needs_is_not_named(new):
    """An empty folder is no Secret. Without a server's program, the host gets no drills."""
    targets = [{"name": name, "target": far(f"{name}-keys") | {"bucket": name}} for name in ("has", "lacks")]
    add_to_safe(
        new, secondaryTargets=targets, restoreTest=UNSEALED, signing={"secretRef": {"name": "has-keys"}}
    )
    for name in ("has-keys", "lacks-keys"):
        (new.folder / "secrets" / name).mkdir(parents=True)
    (new.folder / "secrets/has-keys/accessKeyId").write_text("id")
    step = first_step(new.init().stderr).replace(str(new.folder), "")
    assert re.findall(r"\w+-keys|extra|manual", step) == ["lacks-keys"]


def test_secondary_targets_that_name_the_lost_hosts_recipients_get_the_new_hosts(host, new, tmp_path):
    def folder(name):
        (tmp_path / name).mkdir()
        return {
            "provider": "file",
            "path": str(tmp_path / name),
            "encryption": {"recipients": host.recipients},
        }

    copy = {"schedule": "@daily", "target": folder("copies")}
    add_to_safe(new, secondaryTargets=[{"name": "far", "target": folder("far")}], copy=copy)
    assert "--update-safe" in new.init().stderr, "the safe has no documents for these targets"
    new.run("backup")
    assert len(list((tmp_path / "far").rglob("*.snap.age"))) == 2


def test_an_empty_name_is_no_secret_and_does_not_give_the_service_a_neighbours_file(new):
    add_to_safe(new, secondaryTargets=[{"name": "far", "target": far("")}])
    (new.folder / "secrets").mkdir(parents=True)
    (new.folder / "secrets/tls.key").touch()
    (command,) = (line for line in new.init().stderr.splitlines() if line.startswith("  chgrp"))
    assert not {str(new.folder), str(new.folder / "secrets")} & set(shlex.split(command))


@needs_root
@pytest.mark.parametrize("exists_before", [False, True])
def test_the_printed_chgrp_covers_a_further_secret_but_not_a_neighbours_file(openbao, machine, exists_before):
    Host(machine.folder, openbao).init()
    new = Host(machine.folder, openbao, "new")
    add_to_safe(new, **FURTHER["secondary"])
    create = "install -d -m 700 new/secrets/extra; install -m 600 /dev/null new/secrets/extra/accessKeyId"
    assert machine.succeeds(
        f"install -d -g {NEIGHBOUR} -m 751 new new/secrets;"
        f" install -g {NEIGHBOUR} -m 640 /dev/null new/secrets/tls.key; {create if exists_before else ''}"
    )
    (command,) = (line for line in new.init().stderr.splitlines() if line.startswith("  chgrp"))
    assert machine.succeeds(f"{create}; {command}")
    assert machine.succeeds("cat new/secrets/extra/accessKeyId", SERVICE)
    assert not machine.succeeds("cat new/secrets/tls.key", SERVICE)


def test_a_new_host_with_other_server_addresses_needs_accept_other_addresses(new, authority):
    """Without that option, `init --production` exits 1.

    The addresses are all that distinguishes a rehearsal's copy of the cluster from production.
    """
    with FaultyProxy(new.cluster.leader().url, authority) as elsewhere:
        assert "--accept-other-addresses" in new.init("--address", elsewhere.url, code=1).stderr
        assert (new.folder.exists(), len(new.secret_ids())) == (False, 1)
        new.init("--address", elsewhere.url, "--accept-other-addresses")
        assert new.spec["connection"]["addresses"] == [elsewhere.url]


def test_init_for_another_cluster_refuses_the_existing_safe_and_backup_folder(
    new, tmp_path, server_binary, authority
):
    """The existing safe is refused even with --accept-other-addresses."""
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority) as cluster:
        other = Host(tmp_path, cluster, "other")
        assert "the safe belongs to" in other.init("--accept-other-addresses", code=1).stderr
        own_safe = ("--safe", tmp_path / "second", "--cluster", "team/prod")
        assert "newest backup is of" in other.init(*own_safe, code=1).stderr
        (new.safe / "cluster-id").unlink()
        assert "newest backup is of" in other.init("--accept-other-addresses", code=1).stderr
        assert (other.folder.exists(), other.policies()) == (False, [])


def test_init_fails_and_creates_nothing_if_options_or_files_contradict_the_safe(new, tmp_path):
    """The cases are another cluster name, another target, an unmounted disk, and a missing identity."""
    new.init("--cluster", "staging", code=1)
    new.init("--target", tmp_path / "elsewhere", code=1)
    new.target.rename(tmp_path / "unmounted")
    new.init(code=5)
    (new.safe / "identity.txt").unlink()
    new.init(code=1)
    assert not any(path.exists() for path in (new.folder, new.target, new.safe / "identity.txt"))


def test_init_with_a_new_safe_exits_1_on_existing_backups_unless_they_are_accepted(new, tmp_path):
    """The safe is the folder where `init --production` keeps the documents and keys for a recovery.

    If a set-up were repeated without its safe, the default retention would delete years of backups.
    """
    options = ("--safe", tmp_path / "second", "--cluster", "team/prod")
    assert "--accept-existing-backups" in new.init(*options, code=1).stderr
    assert (new.folder.exists(), len(new.secret_ids())) == (False, 1)
    new.init(*options, "--accept-existing-backups")
