"""An automatic seal that the server reports as Shamir, as OpenBao before 2.4 and Vault before 1.15 do.

nginx gives a current server's `sys/seal-status` that form.
"""

from functools import partial

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.proxies.nginx import Nginx
from tests.servers.restore.test_command import RULES
from tests.servers.setup.host import Host

pytestmark = pytest.mark.servers

NAME = "older"
#: A restore through a proxy must see that the cluster has only one node.
LIST_MEMBERS = 'path "sys/storage/raft/configuration" { capabilities = ["read"] }'


def as_older_server(folder, authority, cluster, seal_type):
    """Return an nginx whose site `NAME` hides the type of the cluster's seal."""
    forward = f"proxy_pass {cluster.leader().url};"
    rewrite = f"sub_filter_types *; sub_filter_once off; sub_filter {seal_type} shamir;"
    site = f"location / {{ {forward} }} location = /v1/sys/seal-status {{ {forward} {rewrite} }}"
    return Nginx(folder / "nginx", authority, cluster.addresses, {NAME: site})


@pytest.fixture
def start(tmp_path, authority):
    """A function that returns a new cluster of one node."""
    return lambda name, seal="": RaftCluster(
        tmp_path / name, program(OPENBAO), authority=authority, seal=seal
    )


@pytest.fixture
def back_up(site, in_folder):
    """A function that makes the document describe a cluster at an address, and returns a new backup's key."""

    def back_up(cluster, *addresses):
        cluster.policy("restore", RULES + LIST_MEMBERS)
        auth = site.token(cluster, ["restore"])
        site.describe(NAME, cluster, in_folder.target(site), addresses=addresses, auth=auth)
        return site.backup(NAME).json["key"]

    return back_up


def restore(site, key, *options):
    return site.run("restore", NAME, key, "--yes", "--output", "json", *options, seconds=120)


def assert_only_the_own_backup_is_forced(site, cluster, own, others):
    for key in others:
        refused = restore(site, key, "--force")
        assert refused.json["reason"] == "OtherSeal", refused.err
    cluster.write_secret("newer", {"value": "1"})
    forced = restore(site, own, "--force")
    assert forced.code == 0, forced.err
    assert "configure the backup's seal" not in forced.out + forced.err
    cluster.settle()
    assert cluster.read_secret("newer") is None


def test_check_and_restores_treat_a_seal_of_unknown_type_as_automatic(
    tmp_path, authority, site, start, back_up
):
    with start("shamir") as cluster:
        of_shamir = back_up(cluster)
    with start("other", static_seal(tmp_path / "keys", "keyB")) as cluster:
        of_other_key = back_up(cluster)
    with (
        start("own", static_seal(tmp_path / "keys", "keyA")) as cluster,
        as_older_server(tmp_path, authority, cluster, "static") as nginx,
    ):
        own = back_up(cluster, nginx.urls[NAME])
        checked = site.run("check", NAME)
        assert (checked.code, "automatic (type unknown), key keyA" in checked.out) == (0, True), checked.out

        dry_run = partial(site.run, "restore", NAME, "--dry-run", variables={"BACKUP_RESULT_PATH": ""})
        dry_runs = [dry_run(key) for key in (own, of_other_key, of_shamir)]
        assert [ended.code == 0 for ended in dry_runs] == [True, True, False], dry_runs
        assert "will refuse" not in dry_runs[0].out + dry_runs[0].err
        assert restore(site, of_other_key).json["reason"] == "RestoreRefused"
        assert_only_the_own_backup_is_forced(site, cluster, own, (of_shamir, of_other_key))


def test_another_transit_key_of_the_same_version_is_not_forced_and_a_dead_one_is_named(
    tmp_path, authority, site, start, back_up
):
    with start("other-keeper") as keeper, start("other", transit_seal(keeper)) as cluster:
        of_other_key = back_up(cluster)
    with (
        start("keeper") as keeper,
        start("own", transit_seal(keeper)) as cluster,
        as_older_server(tmp_path, authority, cluster, "transit") as nginx,
    ):
        own = back_up(cluster, nginx.urls[NAME])
        assert_only_the_own_backup_is_forced(site, cluster, own, (of_other_key,))
        keeper.kill(keeper.nodes[0])
        assert site.backup(NAME).result["reason"] == "SealUnavailable"


def test_the_safes_page_asks_for_no_unseal_keys_if_the_seals_type_is_unknown(tmp_path, authority, start):
    with (
        start("own", static_seal(tmp_path / "keys", "keyA")) as cluster,
        as_older_server(tmp_path, authority, cluster, "static") as nginx,
    ):
        host = Host(tmp_path, cluster)
        host.variables["BAO_ADDR"] = nginx.urls[NAME]
        host.init()
    page = (host.safe / "README.md").read_text()
    assert ("--unseal-keys" in page, "type is unknown" in page) == (False, True)
