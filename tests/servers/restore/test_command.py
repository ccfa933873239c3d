"""`bao-backup restore` against real servers: normal use, a killed command, and a lost leader."""

import re
import shlex
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from tests.executor.restore_process import RestoreProcess
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import enable_approle
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.places import BucketPlace, FolderPlace, Place
from tests.servers.program import Ended, LeakChecker, Site

from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice, build_restore_settings
from bao_backup.core.restore.settings import RestoreSettings

pytestmark = pytest.mark.servers

RULES = """
path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }
path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }
"""
OLD, NEW = {"data": "old"}, {"data": "new"}
#: At this point a few MiB of the snapshot have been sent, and a few have not.
IN_MID_STREAM = "after:restore-chunk:1000"
FILLED = 7 << 20
RETRY = {"pause": 0.2, "leader_wait": 60.0, "settle_wait": 200.0}


class RestoreSite:
    """A cluster with new data, a target with a backup of its old data, and a login that may restore."""

    def __init__(self, site: Site, cluster: RaftCluster, place: Place, **target: Any) -> None:
        self.site, self.cluster, self.place = site, cluster, place
        cluster.policy("restore", RULES)
        role = enable_approle(cluster, ["restore"], role="restore")
        site.secret("login", role_id=role.role_id, secret_id=role.secret_id)
        site.leak_checker.secret("the root token", cluster.root_token)
        site.leak_checker.secret("the unseal key", cluster.unseal_key)
        auth = {"method": "approle", "secretRef": {"name": "login"}}
        site.describe("prod", cluster, place.target(site) | target, auth=auth)
        cluster.write_secret("x", OLD)
        if cluster.read_secret("y") is not None:
            cluster.call_api("DELETE", "secret/y")
        backup = site.backup("prod")
        assert backup.code == 0, backup.err
        self.key: str = backup.json["key"]
        cluster.write_secret("x", NEW)
        cluster.write_secret("y", NEW)

    def restore(self, *arguments: str) -> Ended:
        """Run `bao-backup restore` with these arguments and `--yes`."""
        return self.site.run("restore", "prod", *arguments, "--yes", seconds=120)

    def settings(self) -> RestoreSettings:
        """Return the settings that the command would build."""
        source = ClusterSelection(
            config=self.site.documents, cluster="prod", secrets=self.site.secrets, config_is_explicit=True
        )
        return build_restore_settings(source, RestoreChoice(key=self.key))

    def with_fault(self, where: str, what: str, **retry: float) -> RestoreProcess:
        """Return a restore process that is held, killed or terminated (`what`) at the step `where`."""
        return RestoreProcess(self.site.folder, self.settings(), where, what, RETRY | retry)

    @property
    def data(self) -> str:
        """The data that the server has: "old" or "new". A mixture raises KeyError."""
        found = (self.cluster.read_secret("x"), self.cluster.read_secret("y"))
        return {str((OLD, None)): "old", str((NEW, NEW)): "new"}[str(found)]

    def settled(self) -> str:
        """Heal the cluster, wait until it responds, and return which data it has."""
        self.cluster.heal()
        wait_until("the server to answer", self._answers, seconds=60, every=0.2)
        return self.data

    def _answers(self) -> bool:
        leader = self.cluster.find_leader()
        if leader is None:
            return False
        return leader.request("GET", "auth/token/lookup-self", token=self.cluster.root_token).status == 200


@pytest.fixture(scope="module")
def own(
    tmp_path_factory: pytest.TempPathFactory, server_binary: Path, authority: Authority
) -> Iterator[RaftCluster]:
    """A three-node cluster for this file alone, with snapshots of several MiB."""
    with RaftCluster(tmp_path_factory.mktemp("own"), server_binary, count=3, authority=authority) as cluster:
        cluster.fill(FILLED)
        yield cluster


@pytest.fixture
def restore_site(own: RaftCluster, site: Site, in_folder: FolderPlace) -> RestoreSite:
    """A healthy cluster with new data, and a backup of its old data in a folder."""
    own.settle()
    return RestoreSite(site, own, in_folder)


@pytest.mark.smoke
def test_restore_brings_back_the_old_data_and_the_printed_undo_command_reverts_it(
    own: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    own.settle()
    restore_site = RestoreSite(site, own, in_bucket)
    ended = restore_site.restore("--latest")
    assert ended.code == 0, ended.err
    assert restore_site.data == "old"
    assert f"{restore_site.key} is restored" in ended.out
    back = shlex.split(ended.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert back[:2] == ["bao-backup", "restore"]
    again = site.begin(*back[1:], "--yes").wait(120)
    assert again.code == 0, again.err
    assert restore_site.data == "new"


@pytest.mark.smoke
@pytest.mark.parametrize("how", ["corrupt", "truncated", "foreign"])
def test_restoring_a_corrupt_snapshot_exits_6_without_any_request_to_the_server(
    openbao: RaftCluster, site: Site, in_folder: FolderPlace, how: str
) -> None:
    restore_site = RestoreSite(site, openbao, in_folder)
    file = in_folder.path / restore_site.key
    body = bytearray(file.read_bytes())
    if how == "corrupt":
        body[len(body) // 2] ^= 1
    spoiled = {"corrupt": bytes(body), "truncated": bytes(body[:-20]), "foreign": b"no snapshot " * 1000}
    file.write_bytes(spoiled[how])
    with FaultyProxy(openbao.addresses[0], openbao.authority) as proxy:
        ended = restore_site.restore("--latest", "--to", proxy.url, "--output", "json")
        assert (ended.code, ended.json["exitCode"]) == (6, 6), ended.err
        assert proxy.seen == []
    assert restore_site.data == "new"


def test_a_restore_into_a_fresh_cluster_needs_force_and_then_the_old_unseal_key(
    openbao: RaftCluster,
    site: Site,
    in_folder: FolderPlace,
    tmp_path: Path,
    server_binary: Path,
    authority: Authority,
    leak_checker: LeakChecker,
) -> None:
    """There is no document, only options.

    Without --force, the server's refusal is shown. With it, the server seals itself and the command exits
    with 4.
    """
    restore_site = RestoreSite(site, openbao, in_folder)
    (site.documents / "prod.yaml").unlink()
    with RaftCluster(tmp_path / "fresh", server_binary, authority=authority) as fresh:
        token = tmp_path / "token"
        token.write_text(leak_checker.secret("the fresh root token", fresh.root_token))
        options = ["--target", f"file://{in_folder.path}", "--latest", "--to", fresh.addresses[0]]
        options += ["--ca-file", str(authority.ca_file), "--token-file", str(token), "--yes"]
        refused = site.begin("restore", *options, "--no-safety-backup").wait()
        assert refused.code == 4, refused.err
        assert "RestoreRefused" in refused.err
        assert "different set of unseal keys" in refused.err
        forced = site.begin("restore", *options, "--force").wait(90)
        assert forced.code == 4, forced.err
        assert "RestoreSealed" in forced.err
        assert "unseal keys from the time of the backup" in forced.err
        assert re.search(r"To undo this restore, run: bao-backup restore --key [0-9a-f]{8} ", forced.err)
        fresh.unseal_key, fresh.root_token = openbao.unseal_key, openbao.root_token
        fresh.unseal(fresh.nodes[0])
        fresh.wait_for_leader(60)
        assert fresh.read_secret("x") == OLD
        assert fresh.read_secret("y") is None
    assert restore_site.data == "new", "the cluster of the backup is as it was"


# --- the leader is lost ---


def test_a_restore_succeeds_on_the_next_leader_if_the_first_dies_before_the_upload(
    restore_site: RestoreSite,
) -> None:
    with restore_site.with_fault("after:put:1", "HOLD") as restore:
        restore.until_held()
        restore_site.cluster.kill(restore_site.cluster.leader())
        restore.go_on()
        code = restore.wait(120)
    assert code == 0, restore.stderr
    assert restore_site.settled() == "old"


def test_a_leader_that_dies_mid_upload_fails_the_restore_as_cut_off_without_a_retry(
    restore_site: RestoreSite,
) -> None:
    """The cluster keeps its current data, and the result names the safety backup."""
    with restore_site.with_fault(IN_MID_STREAM, "HOLD") as restore:
        restore.until_held()
        restore_site.cluster.kill(restore_site.cluster.leader())
        restore.go_on()
        code = restore.wait(120)
    assert code == 4, restore.stderr
    result = restore.result
    assert result is not None
    assert (result.reason, result.tries) == ("RestoreCutOff", 1)
    assert result.safety_key
    assert restore.stderr.count("sending ") == 1
    assert restore_site.settled() == "new"


def test_if_the_leader_dies_after_the_upload_the_exit_code_matches_the_data(
    restore_site: RestoreSite,
) -> None:
    """The restore exits with 0 if the backup was applied, with 4 if not, or with 9 if it cannot tell.

    With 9, the cluster may have either data, and the message suggests --find-out.
    """
    leader = restore_site.cluster.leader()  # it stops responding while it applies the snapshot
    with restore_site.with_fault("after:restore:1", "HOLD", settle_wait=10.0) as restore:
        restore.until_held()
        restore_site.cluster.kill(leader)
        restore.go_on()
        code = restore.wait(120)
    result = restore.result
    assert result is not None
    assert code in {0, 4, 9}, restore.stderr
    assert restore.stderr.count("sending ") == 1
    assert result.safety_key
    if code == 9:
        assert "restore --find-out" in result.message
    if code == 4:
        assert result.reason == "RestoreNotApplied"
    data = restore_site.settled()
    assert data == {0: "old", 4: "new"}.get(code, data)


# --- the executor is killed or terminated ---


#: The steps before the snapshot is sent.
BEFORE = [
    "before:head:1",
    "before:find_leader:1",
    "after:login:1",
    "after:capabilities:1",
    "before:snapshot:1",
    "after:put-chunk:5",
    "after:put:1",
    "before:restore:1",
    "before:restore-chunk:1",
]


def test_a_restore_killed_before_the_upload_changes_no_data_and_the_next_succeeds(
    restore_site: RestoreSite,
) -> None:
    for where in BEFORE:
        with restore_site.with_fault(where, "KILL") as restore:
            code = restore.wait(120)
        assert code == -signal.SIGKILL, f"{where}: {restore.stderr}"
        assert restore.result is None
        assert restore_site.data == "new", where
    with restore_site.with_fault("never", "KILL") as restore:
        assert restore.wait(120) == 0, restore.stderr
    assert restore_site.settled() == "old"


@pytest.mark.parametrize("what", ["KILL", "TERM"])
def test_a_restore_killed_or_terminated_mid_upload_leaves_the_data_unchanged(
    restore_site: RestoreSite, what: str
) -> None:
    """After SIGTERM the run exits with 7, and reports the interruption and the safety backup."""
    with restore_site.with_fault(IN_MID_STREAM, what) as restore:
        code = restore.wait(120)
    assert code == (-signal.SIGKILL if what == "KILL" else 7), restore.stderr
    result = restore.result
    assert (result is None) == (what == "KILL")
    if result is not None:
        assert (result.reason, result.tries) == ("Interrupted", 1)
        assert result.safety_key
    assert restore_site.settled() == "new"


def test_sigterm_ends_a_restore_promptly_with_data_unchanged_while_the_store_hangs(
    own: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    own.settle()
    with FaultyProxy(in_bucket.minio.url) as proxy:
        restore_site = RestoreSite(site, own, in_bucket, endpoint=proxy.url)
        with restore_site.with_fault("before:restore:1", "HOLD") as restore:
            restore.until_held()
            proxy.set(CallFault(CallFaultKind.STALL, Call.GET, times=None))
            restore.go_on()
            assert proxy.reached.wait(60)
            restore.signal(signal.SIGTERM)
            code = restore.wait(15)
        proxy.release()
    result = restore.result
    assert result is not None
    assert (code, result.reason) == (7, "Interrupted"), restore.stderr
    assert restore_site.settled() == "new"


@pytest.mark.parametrize("what", ["KILL", "TERM"])
def test_the_server_applies_the_backup_even_if_the_restore_is_killed_after_upload(
    restore_site: RestoreSite, what: str
) -> None:
    """After SIGTERM the run exits with 9, reports an unknown outcome, and suggests --find-out."""
    with restore_site.with_fault("after:restore:1", what) as restore:
        code = restore.wait(120)
    assert code == (-signal.SIGKILL if what == "KILL" else 9), restore.stderr
    result = restore.result
    assert (result is None) == (what == "KILL")
    if result is not None:
        assert "the outcome is still unknown" in result.message
        assert "restore --find-out" in result.message
        assert result.safety_key
    wait_until("the old data", partial(_has_old, restore_site), seconds=60, every=0.5)


def _has_old(restore_site: RestoreSite) -> bool:
    return restore_site.settled() == "old"
