"""`bao-backup restore` with real servers: as a person types it, with faults of the command or the leader."""

from __future__ import annotations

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
#: Some MiB of a snapshot are out by then, and some not.
IN_MID_STREAM = "after:restore-chunk:1000"
FILLED = 7 << 20
RETRY = {"pause": 0.2, "leader_wait": 60.0, "settle_wait": 200.0}


class RestoreSite:
    """A cluster with new data, a place with the backup of its old data, and the login to restore."""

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
        """As a person types it, with a yes."""
        return self.site.run("restore", "prod", *arguments, "--yes", seconds=120)

    def settings(self) -> RestoreSettings:
        """The command's settings."""
        source = ClusterSelection(
            config=self.site.documents, cluster="prod", secrets=self.site.secrets, config_is_explicit=True
        )
        return build_restore_settings(source, RestoreChoice(key=self.key))

    def with_fault(self, where: str, what: str, **retry: float) -> RestoreProcess:
        """An interrupted restore."""
        return RestoreProcess(self.site.folder, self.settings(), where, what, RETRY | retry)

    @property
    def data(self) -> str:
        """Which data the server has; an error if it is a mixture."""
        found = (self.cluster.read_secret("x"), self.cluster.read_secret("y"))
        return {str((OLD, None)): "old", str((NEW, NEW)): "new"}[str(found)]

    def settled(self) -> str:
        """Which data the server has after everything has finished."""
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
    """Three nodes that only these tests restore into, with snapshots of some MiB."""
    with RaftCluster(tmp_path_factory.mktemp("own"), server_binary, count=3, authority=authority) as cluster:
        cluster.fill(FILLED)
        yield cluster


@pytest.fixture
def restore_site(own: RaftCluster, site: Site, in_folder: FolderPlace) -> RestoreSite:
    """Old data in a folder, new data in the cluster, which is whole."""
    own.settle()
    return RestoreSite(site, own, in_folder)


@pytest.mark.smoke
def test_the_old_data_is_back_and_by_the_way_back_the_new(
    own: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """Through a bucket; the command that is printed at the end is used unchanged."""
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
def test_a_bad_object_is_refused_before_the_server_hears_of_it(
    openbao: RaftCluster, site: Site, in_folder: FolderPlace, how: str
) -> None:
    """Exit 6, without a single request."""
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


def test_into_a_fresh_cluster_without_any_document(
    openbao: RaftCluster,
    site: Site,
    in_folder: FolderPlace,
    tmp_path: Path,
    server_binary: Path,
    authority: Authority,
    leak_checker: LeakChecker,
) -> None:
    """Refused without force, in the server's words; done with it, sealed, and unsealed with the old keys."""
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


# --- the leader is lost --------------------------------------------------------------------------


def test_the_leader_is_lost_before_the_submission(restore_site: RestoreSite) -> None:
    """The next one is found and observed first, and gets the snapshot."""
    with restore_site.with_fault("after:put:1", "HOLD") as restore:
        restore.until_held()
        restore_site.cluster.kill(restore_site.cluster.leader())
        restore.go_on()
        code = restore.wait(120)
    assert code == 0, restore.stderr
    assert restore_site.settled() == "old"


def test_the_leader_is_lost_while_it_is_sent(restore_site: RestoreSite) -> None:
    """Cut off: nothing was applied, nothing is sent again, and the message says so."""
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


def test_the_leader_is_lost_when_it_has_it(restore_site: RestoreSite) -> None:
    """It is killed with its answer: the exit code matches the next leader's data."""
    leader = restore_site.cluster.leader()  # it says nothing any more once it applies the snapshot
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


# --- the executor is ended -----------------------------------------------------------------------


#: Each step that comes before the submission.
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


def test_killed_at_each_step_before_it_is_sent(restore_site: RestoreSite) -> None:
    """The three servers' data is unchanged, and the next restore succeeds."""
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
def test_ended_while_it_is_sent(restore_site: RestoreSite, what: str) -> None:
    """The server's data is unchanged, and the interrupted run reports it."""
    with restore_site.with_fault(IN_MID_STREAM, what) as restore:
        code = restore.wait(120)
    assert code == (-signal.SIGKILL if what == "KILL" else 7), restore.stderr
    result = restore.result
    assert (result is None) == (what == "KILL")
    if result is not None:
        assert (result.reason, result.tries) == ("Interrupted", 1)
        assert result.safety_key
    assert restore_site.settled() == "new"


def test_told_to_end_while_the_store_hangs(own: RaftCluster, site: Site, in_bucket: BucketPlace) -> None:
    """Within seconds, although the object stalls in the middle; the server's data is unchanged."""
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
def test_ended_when_the_server_has_it(restore_site: RestoreSite, what: str) -> None:
    """The server still applies it; the interrupted run reports an unknown result, and what to do."""
    with restore_site.with_fault("after:restore:1", what) as restore:
        code = restore.wait(120)
    assert code == (-signal.SIGKILL if what == "KILL" else 9), restore.stderr
    result = restore.result
    if result is not None:
        assert "the outcome is still unknown" in result.message
        assert result.safety_key
    wait_until("the old data", partial(_has_old, restore_site), seconds=60, every=0.5)


def _has_old(restore_site: RestoreSite) -> bool:
    return restore_site.settled() == "old"
