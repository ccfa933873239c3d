"""A backup finds the leader, or its successor if the stream is interrupted, and leaves nothing partial."""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from tests.adapters.scripted import ScriptedServer, reply
from tests.harness.hosts import UNKNOWN_HOST
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import SEALED, RaftNode
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace, Place, assert_backup, assert_failed, assert_untouched
from tests.servers.program import PART, Running, Site

pytestmark = pytest.mark.servers

#: Bytes per second, slow enough that the leader is still sending when it is disrupted.
SLOWLY = 4 << 20
#: At this offset of the stream, the first part is being uploaded.
IN_MID_STREAM = PART + (1 << 20)


@pytest.fixture
def proxies(full_cluster: RaftCluster) -> Iterator[dict[str, TcpProxy]]:
    """A proxy in front of each node, by the node's name."""
    with ExitStack() as stack:
        yield {node.name: stack.enter_context(TcpProxy(node.url)) for node in full_cluster.nodes}


def addresses(proxies: dict[str, TcpProxy]) -> list[str]:
    """Return the proxies' URLs, which bao-backup is given as the nodes' addresses."""
    return [proxy.url for proxy in proxies.values()]


def kill(cluster: RaftCluster, leader: RaftNode) -> None:
    """Crash the leader with SIGKILL."""
    cluster.kill(leader)


def seal(cluster: RaftCluster, leader: RaftNode) -> None:
    """Seal the leader, so that it gives up leadership and serves no requests."""
    cluster.seal(leader)


def step_down(cluster: RaftCluster, leader: RaftNode) -> None:
    """Make the leader step down, in a thread because an open snapshot may delay the response."""
    assert leader is cluster.leader()
    threading.Thread(target=cluster.step_down, daemon=True).start()
    wait_until("another leader", lambda: cluster.find_leader() not in (None, leader), seconds=60)


@pytest.fixture
def in_mid_stream(
    full_cluster: RaftCluster, proxies: dict[str, TcpProxy], site: Site, in_bucket: BucketPlace
) -> Running:
    """A run that is uploading its first part, while the leader's proxy holds back the rest."""
    holding = proxies[full_cluster.leader().name]
    holding.set(ByteFault(ByteFaultKind.STALL, IN_MID_STREAM))
    site.describe("failover", full_cluster, in_bucket.target(site), addresses=addresses(proxies))
    run = site.begin_job(site.job("failover"))
    assert holding.reached.wait(60)
    wait_until("an upload is under way", lambda: len(in_bucket.leftovers()), equals=1, seconds=20)
    assert in_bucket.visible() == []
    holding.throttle(SLOWLY)
    return run


@pytest.mark.parametrize("disrupt", [kill, seal, step_down])
def test_a_leader_lost_mid_stream_is_followed_by_a_retry_on_the_new_leader(
    full_cluster: RaftCluster,
    proxies: dict[str, TcpProxy],
    in_mid_stream: Running,
    in_bucket: BucketPlace,
    disrupt: Callable[[RaftCluster, RaftNode], None],
) -> None:
    """During a backup, the leader is killed, sealed or steps down, and a proxy cuts off its stream.

    The first upload is aborted, and the second attempt stores the backup.
    """
    old = full_cluster.leader()
    # A server seals or steps down only after it has sent the whole snapshot, so the proxy discards the rest.
    proxies[old.name].set(ByteFault(ByteFaultKind.DISCARD, IN_MID_STREAM + 1))
    disrupt(full_cluster, old)
    # A node that merely loses leadership may continue the stream, so cut it off as a Service would.
    proxies[old.name].reset_all()
    ended = in_mid_stream.wait(90)
    assert "attempt 1 failed" in ended.err
    new = full_cluster.wait_for_leader()
    assert new is not old
    assert f"the leader is {proxies[new.name].url}" in ended.err
    assert_backup(in_bucket, ended, tries=2)


@pytest.mark.parametrize("disrupt", [seal, step_down])
def test_backup_succeeds_if_the_leader_seals_or_steps_down_with_the_stream_open(
    full_cluster: RaftCluster,
    proxies: dict[str, TcpProxy],
    in_mid_stream: Running,
    in_bucket: BucketPlace,
    disrupt: Callable[[RaftCluster, RaftNode], None],
) -> None:
    """No proxy cuts off the stream. The backup may take one attempt or two.

    One attempt can be enough, since servers complete a snapshot that they have started.
    """
    old = full_cluster.leader()
    proxies[old.name].release()
    disrupt(full_cluster, old)
    ended = in_mid_stream.wait(90)
    assert ended.result["tries"] in (1, 2), ended.err
    assert_backup(in_bucket, ended, tries=ended.result["tries"])


def test_a_backup_started_without_a_leader_waits_for_the_election_and_succeeds(
    full_cluster: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    old = full_cluster.leader()
    standby = full_cluster.standbys()[0]
    site.describe("election", full_cluster, in_bucket.target(site))
    # Two live nodes would elect a leader within a second or two, perhaps before the run has started.
    full_cluster.seal(standby)
    full_cluster.kill(old)
    run = site.begin_job(site.job("election"))
    wait_until("it waits", lambda: "waiting for a leader: " in run.stderr, seconds=20)
    full_cluster.unseal(standby)
    assert_backup(in_bucket, run.wait())


def test_backup_skips_sealed_unreachable_and_unresolvable_addresses(
    full_cluster: RaftCluster, site: Site, places: dict[str, Place]
) -> None:
    sealed = full_cluster.standbys()[0]
    full_cluster.seal(sealed)
    wait_until("it is sealed", sealed.health, equals=SEALED, seconds=10)
    nobody = f"https://127.0.0.1:{free_ports(1)[0]}"
    unknown = f"https://{UNKNOWN_HOST}:8200"
    others = [node.url for node in full_cluster.nodes if node is not sealed]
    for name, place in places.items():
        known = [nobody, unknown, sealed.url, *others]
        site.describe(name, full_cluster, place.target(site), addresses=known)
        assert_backup(place, site.begin_job(site.job(name)).wait())


def test_backup_reaching_only_a_standby_exits_3_and_gives_the_state_of_each_address(
    full_cluster: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    standby = full_cluster.standbys()[0]
    nobody = f"https://127.0.0.1:{free_ports(1)[0]}"
    site.describe("standby", full_cluster, in_bucket.target(site), addresses=[standby.url, nobody])
    ended = site.run("backup", "standby", "--wait", "0s")
    message = assert_failed(ended, 3, "NoLeader")
    assert f"{standby.url}: standby" in message
    assert f"{nobody}: connection refused" in message
    assert ended.result["tries"] == 0
    assert_untouched(in_bucket)


def test_a_backup_that_finds_only_a_standby_does_not_send_it_the_token(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """A stub plays the standby, because the headers of its requests can be inspected."""
    health = reply(429, b'{"sealed":false,"standby":true,"version":"1.21.0","cluster_id":"x"}')
    with ScriptedServer({"/v1/sys/health": health}) as standby:
        site.describe("standby", full_openbao, in_bucket.target(site), addresses=[standby.url])
        ended = site.run("backup", "standby", "--wait", "0s")
    assert {"x-vault-token" in request.headers for request in standby.seen} == {False}
    assert f"{standby.url}: standby" in assert_failed(ended, 3, "NoLeader")


def test_backup_of_a_sealed_cluster_exits_3_unless_it_is_unsealed_while_the_run_waits(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    node = full_openbao.leader()
    site.describe("sealed", full_openbao, in_bucket.target(site))
    full_openbao.seal(node)
    ended = site.run("backup", "sealed", "--wait", "0s")
    assert f"{node.url}: sealed" in assert_failed(ended, 3, "NoLeader")
    run = site.begin_job(site.job("sealed"))
    wait_until("it waits", lambda: "sealed" in run.stderr, seconds=20)
    full_openbao.unseal(node)
    assert_backup(in_bucket, run.wait())


@pytest.mark.parametrize("connection", [{"caFile": ""}, {"serverName": "another.test"}], ids=["ca", "name"])
def test_backup_with_an_unknown_ca_or_wrong_server_name_exits_3_as_server_untrusted(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, connection: dict[str, str]
) -> None:
    site.describe("distrust", full_openbao, in_bucket.target(site), connection=connection)
    ended = site.begin_job(site.job("distrust")).wait(20)
    assert_failed(ended, 3, "ServerUntrusted")
    assert_untouched(in_bucket)


def test_server_name_lets_a_backup_use_an_address_that_the_certificate_lacks(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """The certificate contains 127.0.0.1, so the server is reached through a proxy at another address."""
    with TcpProxy(full_openbao.addresses[0], host="127.0.0.77") as proxy:
        connection = {"addresses": [proxy.url], "serverName": "openbao.test"}
        site.describe("named", full_openbao, in_bucket.target(site), connection=connection)
        assert_backup(in_bucket, site.begin_job(site.job("named")).wait())


def test_a_stores_url_as_server_address_exits_3_without_waiting_for_a_leader(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, minio: Minio
) -> None:
    """A backup fails with WrongAddress, since a store never becomes a leader.

    Both addresses are in one document, so they are easily swapped.
    """
    site.describe("swapped", full_openbao, in_bucket.target(site), addresses=[minio.url])
    ended = site.backup("swapped")
    assert "this is an object store" in assert_failed(ended, 3, "WrongAddress")
    assert "waiting for a leader" not in ended.err
    assert_untouched(in_bucket)
