"""The leader is found, and if it is lost during the stream, the next one is: nothing partial remains."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import SEALED, RaftNode
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy
from tests.harness.storage.minio import Minio
from tests.servers.places import BucketPlace, Place, assert_backup, assert_failed, assert_untouched
from tests.servers.program import PART, Running, Site

pytestmark = pytest.mark.servers

#: So that the leader still writes when it is told to end.
SLOWLY = 4 << 20
#: The first part is on its way to the store by then.
IN_MID_STREAM = PART + (1 << 20)


@pytest.fixture
def proxies(full_cluster: RaftCluster) -> Iterator[dict[str, TcpProxy]]:
    """A proxy in front of each node, by the node's name."""
    with ExitStack() as stack:
        yield {node.name: stack.enter_context(TcpProxy(node.url)) for node in full_cluster.nodes}


def addresses(proxies: dict[str, TcpProxy]) -> list[str]:
    """The addresses that the program gets."""
    return [proxy.url for proxy in proxies.values()]


def kill(cluster: RaftCluster, leader: RaftNode) -> None:
    """SIGKILL, as a crash."""
    cluster.kill(leader)


def seal(cluster: RaftCluster, leader: RaftNode) -> None:
    """Seal it: it gives up leadership, and serves nothing."""
    cluster.seal(leader)


def step_down(cluster: RaftCluster, leader: RaftNode) -> None:
    """Make it a standby; an open snapshot may delay the answer."""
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
def test_leader_lost_in_mid_stream(
    full_cluster: RaftCluster,
    proxies: dict[str, TcpProxy],
    in_mid_stream: Running,
    in_bucket: BucketPlace,
    disrupt: Callable[[RaftCluster, RaftNode], None],
) -> None:
    """The upload is aborted, the new leader is found, and the second try succeeds through it."""
    old = full_cluster.leader()
    # A server seals or steps down only when it has written the whole snapshot. The run must not get it.
    proxies[old.name].set(ByteFault(ByteFaultKind.DISCARD, IN_MID_STREAM + 1))
    disrupt(full_cluster, old)
    # A node that only ceases to lead may go on with the stream; here it is cut off, as by a Service.
    proxies[old.name].reset_all()
    ended = in_mid_stream.wait(90)
    assert "attempt 1 failed" in ended.err
    new = full_cluster.wait_for_leader()
    assert new is not old
    assert f"the leader is {proxies[new.name].url}" in ended.err
    assert_backup(in_bucket, ended, tries=2)


@pytest.mark.parametrize("disrupt", [seal, step_down])
def test_leader_that_ceases_to_lead_may_end_its_stream(
    full_cluster: RaftCluster,
    proxies: dict[str, TcpProxy],
    in_mid_stream: Running,
    in_bucket: BucketPlace,
    disrupt: Callable[[RaftCluster, RaftNode], None],
) -> None:
    """Servers complete a snapshot that they have begun; it counts, or the second attempt does."""
    old = full_cluster.leader()
    proxies[old.name].release()
    disrupt(full_cluster, old)
    ended = in_mid_stream.wait(90)
    assert ended.result["tries"] in (1, 2), ended.err
    assert_backup(in_bucket, ended, tries=ended.result["tries"])


def test_waits_for_an_election(full_cluster: RaftCluster, site: Site, in_bucket: BucketPlace) -> None:
    """A run that starts without a leader reports it, waits, and backs up through the elected one."""
    old = full_cluster.leader()
    standby = full_cluster.standbys()[0]
    site.describe("election", full_cluster, in_bucket.target(site))
    # Two nodes would elect one within a second or two, perhaps before the run has started.
    full_cluster.seal(standby)
    full_cluster.kill(old)
    run = site.begin_job(site.job("election"))
    wait_until("it waits", lambda: "waiting for a leader: " in run.stderr, seconds=20)
    full_cluster.unseal(standby)
    assert_backup(in_bucket, run.wait())


def test_sealed_and_unreachable_nodes_are_passed_over(
    full_cluster: RaftCluster, site: Site, places: dict[str, Place]
) -> None:
    """One of three nodes leads with another; the third is sealed, a fourth address is unused."""
    sealed = full_cluster.standbys()[0]
    full_cluster.seal(sealed)
    wait_until("it is sealed", sealed.health, equals=SEALED, seconds=10)
    nobody = f"https://127.0.0.1:{free_ports(1)[0]}"
    unknown = "https://no-such-host.invalid:8200"
    others = [node.url for node in full_cluster.nodes if node is not sealed]
    for name, place in places.items():
        known = [nobody, unknown, sealed.url, *others]
        site.describe(name, full_cluster, place.target(site), addresses=known)
        assert_backup(place, site.begin_job(site.job(name)).wait())


def test_only_a_standby_is_reachable(full_cluster: RaftCluster, site: Site, in_bucket: BucketPlace) -> None:
    """Exit 3, and the message gives each address's state; no token is sent."""
    standby = full_cluster.standbys()[0]
    nobody = f"https://127.0.0.1:{free_ports(1)[0]}"
    site.describe("standby", full_cluster, in_bucket.target(site), addresses=[standby.url, nobody])
    ended = site.run("backup", "standby", "--wait", "0s")
    message = assert_failed(ended, 3, "NoLeader")
    assert f"{standby.url}: standby" in message
    assert f"{nobody}: connection refused" in message
    assert ended.result["tries"] == 0
    assert_untouched(in_bucket)


def test_all_nodes_are_sealed(full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace) -> None:
    """Exit 3 reports the seal; if unsealed while a run waits, that run succeeds."""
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
def test_certificate_that_does_not_verify(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, connection: dict[str, str]
) -> None:
    """An unknown CA or a wrong name is exit 3 at once, with its own reason."""
    site.describe("distrust", full_openbao, in_bucket.target(site), connection=connection)
    ended = site.begin_job(site.job("distrust")).wait(20)
    assert_failed(ended, 3, "ServerUntrusted")
    assert_untouched(in_bucket)


def test_server_name_is_what_certificates_are_held_to(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """With `serverName` the address may be an IP address that is not in the certificate."""
    site.describe("named", full_openbao, in_bucket.target(site), connection={"serverName": "openbao.test"})
    assert_backup(in_bucket, site.begin_job(site.job("named")).wait())


def test_the_address_of_the_store_is_not_waited_for(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, minio: Minio
) -> None:
    """Both addresses are in one document, so they are easily swapped. A store never becomes a leader."""
    site.describe("swapped", full_openbao, in_bucket.target(site), addresses=[minio.url])
    ended = site.backup("swapped")
    assert "this is an object store" in assert_failed(ended, 3, "WrongAddress")
    assert "waiting for a leader" not in ended.err
    assert_untouched(in_bucket)
