"""Fork detection by the Raft index, and a restore from a secondary target alone, on real servers."""

import shutil

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.storage.minio import ROOT as KEYS
from tests.servers.backup.test_schedule import proven

pytestmark = pytest.mark.servers

NAME = "continued"
BOTH = pytest.mark.parametrize("server_name", [OPENBAO, VAULT], indirect=True)


def back_up(site):
    """Run a backup, assert that it succeeds, and return its result."""
    ended = site.backup(NAME)
    assert ended.code == 0, ended.err
    return ended.json


@BOTH
def test_a_restored_copy_is_detected_as_a_fork_but_a_rolled_back_cluster_is_not(
    openbao, server_name, site, in_folder, tmp_path
):
    """The copy is a second cluster, restored from an old backup, with production's id and node names.

    Its backups into production's target are reported as forked and delete nothing, and `restore --latest` is
    refused. After `accept`, retention applies again, but spares the backup before the fork.
    """

    def describe(cluster):
        site.describe(NAME, cluster, in_folder.target(site), retention={"maxCount": 2})

    describe(openbao)
    old = shutil.copy(in_folder.path / back_up(site)["key"], tmp_path / "old.snap")
    for number in range(60):
        openbao.write_secret("busy", {"number": str(number)})
    back_up(site)
    openbao.restore(old)
    openbao.heal()
    restored = back_up(site)
    assert restored["forked"] == ""
    production = set(proven(in_folder))

    with RaftCluster(tmp_path / "rehearsal", program(server_name)) as rehearsal:
        rehearsal.restore(old, source=openbao)
        rehearsal.heal()
        describe(rehearsal)
        first, second = back_up(site), back_up(site)
    assert first["clusterId"] == restored["clusterId"]
    assert f"is behind {restored['raftIndex']}" in first["forked"] == second["forked"]
    assert set(proven(in_folder)) == {*production, first["key"], second["key"]}

    describe(openbao)
    refused = site.run("restore", NAME, "--latest", "--yes")
    assert refused.code != 0
    assert all(result["key"].rpartition("/")[2] in refused.err for result in (restored, first))
    assert site.run("accept", NAME, first["key"]).code == 0
    last = back_up(site)
    assert (last["forked"], set(proven(in_folder))) == ("", {restored["key"], second["key"], last["key"]})


def test_a_restore_succeeds_from_the_secondary_target_when_the_primary_is_lost(
    openbao, site, in_bucket, in_folder
):
    """The backup goes to MinIO as in the README.

    The restore is given only the URL of the folder with the copy.
    """
    openbao.write_secret("kept", {"password": "before"})
    variables = {
        "BAO_ADDR": openbao.addresses[0],
        "BAO_CACERT": str(openbao.ca_file),
        "BAO_TOKEN": openbao.root_token,
        "AWS_ENDPOINT_URL": in_bucket.minio.url,
        "AWS_ACCESS_KEY_ID": KEYS.access_key,
        "AWS_SECRET_ACCESS_KEY": KEYS.secret_key,
    }

    def run(*arguments):
        ended = site.begin(*arguments, variables=variables).wait(120)
        assert ended.code == 0, ended.err

    bucket, secondary = f"s3://{in_bucket.bucket}", in_folder.path.as_uri()
    run("backup", "--target", bucket)
    run("copy", "--target", bucket, "--into", secondary)
    variables["AWS_ENDPOINT_URL"] = "http://127.0.0.1:9"
    openbao.write_secret("kept", {"password": "after"})
    run("restore", "--target", secondary, "--latest", "--yes")
    assert openbao.read_secret("kept") == {"password": "before"}
