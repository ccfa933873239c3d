"""`init --production` where an earlier set-up, earlier backups or other users' files already exist."""

import os
import re
import subprocess
import time
from datetime import UTC, datetime

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.setup.host import Host, contents
from tests.servers.setup.neighbours import NEIGHBOUR, SERVICE, needs_root

pytestmark = pytest.mark.servers


def mismatches(done):
    """Return the warnings of a run that found a finished set-up."""
    assert done.stdout == ""
    return [line for line in done.stderr.splitlines() if line.startswith("warning:")]


def test_init_keeps_a_finished_set_up_and_warns_if_cluster_target_or_server_differ(
    host, tmp_path, server_binary, authority
):
    """This happens when a user repeats the guide's command for a second cluster.

    If the user then changes only the names of the file and the safe, `init` exits 1 and asks for another
    folder.
    """
    host.init("--cluster", "prod")
    before = contents(tmp_path)
    again = host.init("--cluster", "prod")
    assert (mismatches(again), f"default/prod at {host.variables['BAO_ADDR']}" in again.stderr) == ([], True)
    assert "default/staging" in mismatches(host.init("--cluster", "staging"))[0]
    assert "--target" in mismatches(host.init("--target", tmp_path / "elsewhere"))[0]
    with RaftCluster(tmp_path.with_name(f"{tmp_path.name}-b"), server_binary, authority=authority) as cluster:
        other = Host(tmp_path, cluster)
        assert cluster.addresses[0] in mismatches(other.init())[0]
        stderr = other.init(
            "--file", host.folder / "staging.yaml", "--safe", tmp_path / "second", code=1
        ).stderr
        assert ("another folder" in stderr, "remove" in stderr) == (True, False)
    assert cluster.addresses[0] in mismatches(other.init())[0], "a server that is down is not known"
    assert contents(tmp_path) == before
    host.document.write_text("{")
    assert len(mismatches(host.init())) == 1


def test_init_replaces_a_load_balancers_address_with_the_nodes_and_reports_it(
    openbao_cluster, tmp_path, authority
):
    """A later run with the same options does not warn that the existing set-up differs."""
    host = Host(tmp_path, openbao_cluster)
    with FaultyProxy(openbao_cluster.leader().url, authority) as balancer:
        assert f"{balancer.url} is left out" in host.init("--address", balancer.url).stderr
        assert host.spec["connection"]["addresses"] == sorted(openbao_cluster.addresses)
        assert mismatches(host.init("--address", balancer.url)) == []
    assert "is left out, since" not in Host(tmp_path / "direct", openbao_cluster).init().stderr


def test_init_spares_earlier_backups_if_new_store_users_cannot_list_them_yet(host, minio, bucket, tmp_path):
    """A new host spares the later ones, too. `check` finds another cluster before the service starts."""
    users = []
    for option, user in (("--credentials", "preview-maker"), ("--prune-credentials", "preview-pruner")):
        minio.add_user(user, "a-password", ["s3:GetObject"], ["none"])
        (tmp_path / user).write_text(f"AWS_ACCESS_KEY_ID={user}\nAWS_SECRET_ACCESS_KEY=a-password\n")
        users += [option, tmp_path / user]
    options = ("--target", f"s3://{bucket}?endpoint={minio.url}&pathStyle=true", *users)
    started = datetime.now(UTC).replace(microsecond=0)
    stderr = host.init(*options).stderr
    retention = host.spec["backup"]["retention"]
    assert started <= datetime.fromisoformat(retention["keepBefore"]) <= datetime.now(UTC)
    assert re.search(r"(?s)sh \S+permissions.sh.*bao-backup check .*systemctl", stderr)
    assert "--dry-run" not in stderr

    time.sleep(1)
    new = Host(tmp_path, host.cluster, "new")
    new.init(*options)
    assert new.spec["backup"]["retention"]["keepBefore"] > retention["keepBefore"]
    other = Host(tmp_path / "accepting", host.cluster)
    other.init(*options, "--accept-existing-backups")
    assert "keepBefore" in other.spec["backup"]["retention"]

    minio.install_client(tmp_path / "bin")
    variables = {"MC_ALIAS": "store", "PATH": f"{tmp_path / 'bin'}:{os.defpath}"}
    subprocess.run(["sh", host.folder / "store-permissions.sh"], env=variables, check=True)
    assert "Warning" not in host.run("check").stdout


def test_a_new_host_deletes_no_earlier_backup_by_the_retention_that_it_takes_from_the_safe(host, tmp_path):
    """The lost host kept more backups than its outdated safe says."""
    host.init("--min-keep", "1")
    assert "keepBefore" not in host.spec["backup"]["retention"]
    host.document.write_text(host.document.read_text().replace("minKeep: 1", "minKeep: 9"))
    for _ in range(3):
        host.run("backup")
    time.sleep(1)  # `keepBefore` has whole seconds
    new = Host(tmp_path, host.cluster, "new")
    assert "--dry-run" not in new.init().stderr
    for command in ("backup", "prune"):
        new.run(command)
    assert len(list(host.target.rglob("*.snap.age"))) == 4


@needs_root
@pytest.mark.parametrize("is_shared", [False, True])
def test_the_printed_chgrp_gives_the_service_only_the_files_that_init_created(openbao, machine, is_shared):
    """The document may be in the same folder as a server's configuration, whose group must not change."""
    host = Host(machine.folder, openbao)
    if is_shared:
        assert machine.succeeds(
            f"install -d -g {NEIGHBOUR} -m 751 host host/secrets;"
            f" install -g {NEIGHBOUR} -m 640 /dev/null host/secrets/tls.key"
        )
    (command,) = (line for line in host.init().stderr.splitlines() if line.startswith("  chgrp"))
    assert machine.succeeds(command)
    assert machine.succeeds(
        "cat host/clusters.yaml host/secrets/login/* host/secrets/drill-identity/*", SERVICE
    )
    assert not machine.succeeds("cat host/secrets/login/secret_id", NEIGHBOUR)
    assert not machine.succeeds("cat host/secrets/tls.key", SERVICE)
    assert machine.succeeds("ls host && cat host/secrets/tls.key", NEIGHBOUR) == is_shared
