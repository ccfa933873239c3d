"""`restore --init` into real servers that are not initialised."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from tests.harness.openbao.empty_servers import empty_servers
from tests.harness.openbao.node import ACTIVE, NOT_INITIALISED, SEALED, STANDBY
from tests.harness.openbao.seals import static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT
from tests.harness.process import SLOWER, wait_until
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.servers.program import LeakChecker, Site
from tests.servers.restore.full_disk import without_room_for_snapshots
from tests.terminal.keyboard import Keyboard

from bao_backup import api
from bao_backup.adapters.openbao.new_servers import HttpNewServers
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.server.auth_methods import AuthMethod

pytestmark = pytest.mark.servers

KEPT = {"password": "kept"}


def lose_cluster(folder, name, authority, seal="", *, empty=False):
    """Back up a new cluster and stop it.

    Without an automatic seal, it needs three of its five unseal keys.
    """
    with empty_servers(folder / "old", name, authority, seal=seal) as old:
        (node,) = old.nodes
        of = "recovery" if seal else "secret"
        made = node.call_api("PUT", "sys/init", {f"{of}_shares": 5, f"{of}_threshold": 3})
        old.root_token, keys = made["root_token"], made.get("keys_base64") or []
        for key in keys[:3]:
            node.call_api("PUT", "sys/unseal", {"key": key})
        old.wait_for_leader()
        old.call_api("PUT", "sys/mounts/secret", {"type": "kv"})
        if not empty:
            old.write_secret("app", KEPT)
        (folder / "backups").mkdir()
        (folder / "keys").write_text("\n".join(keys))
        target = f"file://{folder / 'backups'}"
        shell = {"BAO_ADDR": node.url, "BAO_TOKEN": old.root_token, "BAO_CACERT": str(old.ca_file)}
        site = Site(folder / "site", LeakChecker())
        taken = site.begin("backup", "--target", target, "-o", "json", variables=shell).wait()
        assert taken.code == 0, taken.err
    return SimpleNamespace(
        name=name,
        target=target,
        keys=keys,
        keys_file=folder / "keys",
        token=old.root_token,
        cluster_id=taken.json["clusterId"],
        key=taken.json["key"],
        file=folder / "backups" / taken.json["key"],
    )


@pytest.fixture(scope="module")
def _lost(tmp_path_factory, authority):
    made = {}

    def give(name):
        if name not in made:
            made[name] = lose_cluster(tmp_path_factory.mktemp("lost"), name, authority)
        return made[name]

    return give


@pytest.fixture
def lost(_lost, server_name, leak_checker):
    """The backup and the keys of a lost cluster."""
    lost = _lost(server_name)
    for key in lost.keys:
        leak_checker.secret("an unseal key", key)
    return lost


@pytest.fixture
def new(tmp_path_factory, server_name, authority):
    """A function that starts empty servers of the program under test."""
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(
            empty_servers(tmp_path_factory.mktemp("new"), server_name, authority, **options)
        )


def begin(site, lost, cluster, *more, variables=None):
    """Start `restore --init` with all addresses of the cluster."""
    servers = [word for address in cluster.addresses for word in ("--to", address)]
    backup = () if "--from" in more else ("--target", lost.target, "--latest")
    trust = ("--ca-file", str(cluster.ca_file))
    return site.begin(
        "restore", *backup, *servers, *trust, "--init", "--yes", *map(str, more), variables=variables
    )


def assert_serves(cluster, lost):
    """Assert that the cluster serves the old secret, and that every node applies a new write."""
    cluster.root_token = lost.token
    leader = cluster.wait_for_leader(60)
    assert cluster.read_secret("app") == KEPT
    cluster.write_secret("later", {"n": "1"})
    index = leader.applied_index()
    wait_until(
        "all nodes to follow", lambda: all(n.applied_index() >= index for n in cluster.nodes), seconds=60
    )


@pytest.mark.parametrize(
    ("server_name", "retry_join"),
    [pytest.param(OPENBAO, True, marks=pytest.mark.smoke), (OPENBAO_BEFORE, False), (VAULT, True)],
    indirect=["server_name"],
)
def test_restore_init_turns_three_empty_nodes_into_the_lost_cluster(site, lost, new, retry_join):
    """The nodes are configured with or without `retry_join`. A second restore is refused.

    `retry_join` matters because it makes the other nodes first get a join challenge for the throwaway keys.
    """
    cluster = new(count=3, retry_join=retry_join)
    ended = begin(site, lost, cluster, "--unseal-keys", lost.keys_file).wait(120)
    assert ended.code == 0, ended.err
    first, *others = cluster.addresses
    *rest, reminder, headline = ended.out.splitlines()
    assert "Redo revocations" in reminder
    assert not ended.result.get("nextStep")
    assert "bao-backup pin" not in ended.err, "the newest backup needs no pin"
    assert headline.endswith(f"is restored: {first} leads the cluster {lost.cluster_id}")
    assert rest == [f"{address} has joined, and is unsealed" for address in others]
    assert "not checked: secrets, logins" in ended.err
    assert [node.health() for node in cluster.nodes] == [ACTIVE, STANDBY, STANDBY]
    again = begin(site, lost, cluster).wait()
    assert (again.code, "already leads the backup's cluster" in again.err) == (4, True), again.err
    assert_serves(cluster, lost)


@pytest.mark.parametrize("server_name", [OPENBAO, VAULT], indirect=True)
def test_new_nodes_that_advertise_productions_address_join_only_each_other(site, new, openbao):
    """A rehearsal reuses production's configuration and keys, so its nodes could join production.

    The advertised address is a load balancer, and only a repeated probe finds production behind it.
    """
    folder = site.folder / "backups"
    folder.mkdir()
    site.describe("openbao", openbao, {"provider": "file", "path": str(folder)})
    assert site.backup("openbao").code == 0
    keys = site.folder.parent / "keys"
    keys.write_text(openbao.unseal_key)
    with TcpProxy(*["https://127.0.0.1:9"] * 5, openbao.addresses[0]) as balancer:
        copy = new(count=2, retry_join=False, api_addr=balancer.url)
        ended = begin(site, SimpleNamespace(target=f"file://{folder}"), copy, "--unseal-keys", keys).wait(120)
    assert ended.code == 0, ended.err
    assert f"reaches another cluster at {balancer.url}" in ended.err
    copy.root_token = openbao.root_token
    for cluster in (openbao, copy):
        members = cluster.call_api("GET", "sys/storage/raft/configuration")["data"]["config"]["servers"]
        assert {f"https://{member['address']}" for member in members} == {
            node.place.cluster_url for node in cluster.nodes
        }


def test_find_other_node_returns_none_only_if_the_address_has_the_same_cluster_id(openbao):
    """Another cluster's node is reported as unsealed, but a dead or empty address is not.

    This matters because the method vets the leader's advertised address, which nodes use if they cannot reach
    the given one.
    """
    (address,) = openbao.addresses
    connection = ConnectionSpec(addresses=(address,), ca_file=str(openbao.ca_file))
    servers = HttpNewServers(ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN)))
    (status,) = servers.fetch_statuses()
    assert servers.find_other_node(address, status.cluster_id) is None
    assert servers.find_other_node(address, "another").is_unsealed
    assert not servers.find_other_node("https://127.0.0.1:9", status.cluster_id).is_unsealed
    assert not servers.find_other_node("", status.cluster_id).is_unsealed


def test_the_printed_join_and_unseal_commands_work_with_client_certificates(
    site, lost, new, authority, tmp_path
):
    """`restore --init` without unseal keys prints them.

    A joining node needs the certificate for the leader.
    """
    cluster = new(count=2, retry_join=False, demands_certificates=True)
    client = authority.issue("operator", ())
    variables = {"BAO_CLIENT_CERT": str(client.certificate), "BAO_CLIENT_KEY": str(client.key)}
    ended = begin(site, lost, cluster, variables=variables).wait(120)
    assert ended.code == 0, ended.err
    for command in re.findall(r"^next: [^`\n]*`\w+ ([^`]*)`", ended.out, re.MULTILINE):
        for keys in [[key] for key in lost.keys[:3]] if "unseal" in command else [[]]:
            words = [cluster.binary, *shlex.split(command), *keys]
            subprocess.run(words, env={"HOME": str(tmp_path)}, check=True, timeout=60 * SLOWER)
        cluster.wait_for_leader(60)
    assert_serves(cluster, lost)


@pytest.mark.parametrize("server_name", [OPENBAO], indirect=True)
def test_restore_init_refuses_the_empty_successor_of_a_small_cluster(site, lost, new, authority, tmp_path):
    """One secret is too small a loss for a `shrunk` mark. The successor's ID lets the restore pass."""
    empty = lose_cluster(tmp_path / "empty", lost.name, authority, empty=True)
    shutil.copytree(lost.file.parent, empty.file.parent, dirs_exist_ok=True)
    cluster = new()
    refused = begin(site, empty, cluster, "--unseal-keys", lost.keys_file).wait(120)
    assert (refused.result["reason"], cluster.nodes[0].health()) == ("BackupUnexpected", NOT_INITIALISED)
    assert f"--key {lost.key}" in refused.err
    options = ("--unseal-keys", empty.keys_file, "--expect-cluster-id", empty.cluster_id)
    ended = begin(site, empty, cluster, *options).wait(120)
    assert (ended.code, ended.result["key"]) == (0, empty.key), ended.err


@pytest.mark.parametrize("primary_is_lost", [False, True])
def test_restore_init_pins_the_restored_and_the_newest_backup(site, new, openbao, tmp_path, primary_is_lost):
    """Pins and record are in the target that the restore read: the secondary one if the primary is lost."""
    near, far = tmp_path / "near by", tmp_path / "far"
    near.mkdir()
    far.mkdir()
    target = {"provider": "file", "path": str(near)}
    secondaries = [{"name": "far", "target": {"provider": "file", "path": str(far)}}]
    site.describe("openbao", openbao, target, secondaryTargets=secondaries)
    restored = site.backup("openbao").json["key"]
    time.sleep(1)  # the time in a key has whole seconds
    newest = site.backup("openbao").json["key"]
    if primary_is_lost:
        shutil.rmtree(near)
    site.describe("openbao", new(), target, auth=site.token(openbao), secondaryTargets=secondaries)
    ended = site.run("restore", "openbao", "--key", restored, "--init", "--yes", seconds=120)
    assert ended.code == 0, ended.err
    folder = far if primary_is_lost else near
    pins = [str(file.relative_to(folder)) for file in sorted(folder.rglob("*.pinned-*"))]
    assert [pin.partition(".pinned-")[0] for pin in pins] == [restored, newest]
    (record,) = (json.loads(file.read_text()) for file in folder.glob("*/*/restores/*"))
    assert (record["backup"], record["outcome"], len(record["servers"])) == (
        restored,
        "RestoreAwaitingKeys",
        1,
    )


def test_restore_init_without_keys_leaves_a_sealed_server_that_the_old_keys_unseal(site, lost, new):
    """The server needs no restart, and a second run is refused as AlreadyInitialized."""
    cluster = new()
    (node,) = cluster.nodes
    ended = begin(site, lost, cluster, "--from", lost.file, "--to", f"{node.url}/", "-o", "json").wait(120)
    assert ended.code == 0, ended.err
    result = ended.json
    assert (result["reason"], result["awaitingKeys"]) == ("RestoreAwaitingKeys", True)
    assert "3 of the 5 unseal keys" in result["nextStep"]
    assert "raft join" not in result["nextStep"]
    assert result["restoredNode"]["name"] == node.name
    assert node.health() == SEALED
    again = begin(site, lost, cluster).wait()
    assert (again.code, again.result["reason"]) == (4, "AlreadyInitialized")
    for key in lost.keys[2:]:
        node.call_api("PUT", "sys/unseal", {"key": key})
    assert_serves(cluster, lost)


def test_refused_restores_leave_the_server_uninitialised_and_the_api_then_restores(
    site, lost, new, openbao, tmp_path
):
    """The refusals are for too few keys, wrong keys, a wrong TLS name, a wrong address, and a live cluster.

    In the last case, --to names the empty server, but the document's address, which it replaces, is still
    live.
    """
    cluster = new()
    (node,) = cluster.nodes
    few, foreign = tmp_path / "few", tmp_path / "foreign"
    few.write_text("\n".join(lost.keys[:2]))
    foreign.write_text("\n".join([*lost.keys[:2], "A" * 44]))
    folder = lost.target.removeprefix("file://")
    site.describe("openbao", openbao, {"provider": "file", "path": folder})
    by_document = (*site.source("openbao"), "--latest", "--to", node.url, "--init", "--yes")
    refusals = {
        "KeysUnusable": begin(site, lost, cluster, "--unseal-keys", few),
        "KeysRefused": begin(site, lost, cluster, "--unseal-keys", foreign),
        "ServerUntrusted": begin(site, lost, cluster, "--server-name", "other.example"),
        "WrongAddress": begin(site, lost, cluster, "--to", node.url.replace("https:", "http:")),
        "AlreadyInitialized": site.begin("restore", *by_document),
    }
    for reason, running in refusals.items():
        ended = running.wait()
        assert ended.result["reason"] == reason, ended.err
        assert "nothing was changed" in ended.err
    assert node.health() == NOT_INITIALISED

    backups = api.open_catalogue(lost.target, cluster="default/openbao")
    server = api.Server(tuple(cluster.addresses), ca_file=cluster.ca_file)
    done = backups.initialize("latest", server, unseal_keys=lost.keys_file, confirm=lambda p: p.has_keys)
    assert (done.leader.cluster_id, done.awaiting_keys, done.next_steps) == (lost.cluster_id, False, ())
    assert_serves(cluster, lost)


def test_an_unseal_key_typed_twice_is_rejected_and_the_prompt_repeats(lost, new, tmp_path):
    """`restore --init` accepts another key instead, so the key holders do not have to start over."""
    cluster = new()
    words = ["restore", "--target", lost.target, "--latest", "--init", "--unseal-keys", "-"]
    words += ["--to", cluster.nodes[0].url, "--ca-file", str(cluster.ca_file)]
    variables = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "STATE_DIRECTORY": str(tmp_path)}
    with Keyboard([sys.executable, "-m", "bao_backup", *words], variables) as user:
        for number, key in ((1, 0), (2, 0), (2, 1), (3, 2)):
            user.expect(f"Unseal key {number} of 3")
            user.type(f"{lost.keys[key]}\n")
        user.expect("the given keys open the backup")
    assert "That key was already entered" in user.screen


def test_a_restore_without_a_login_exits_1_and_suggests_init(site, lost):
    """Nobody can log in to a server that is not initialised."""
    words = ("--target", lost.target, "--latest", "--to", "https://127.0.0.1:9", "--yes")
    ended = site.begin("restore", *words).wait()
    assert (ended.code, "add --init, which needs no login" in ended.err) == (1, True), ended.err


def test_sigterm_during_initialisation_exits_7_and_says_how_to_start_over(site, lost, new):
    """`restore --init` gives that advice if it has already initialised the server.

    The signal may arrive just before the request. The server is then still empty, and no advice is checked.
    """
    cluster = new()
    running = begin(site, lost, cluster, "--unseal-keys", lost.keys_file)
    wait_until("the initialisation", lambda: "with throwaway keys" in running.stderr, seconds=60, every=0.01)
    running.signal(signal.SIGTERM)
    ended = running.wait()
    assert (ended.code, ended.result["reason"]) == (7, "Interrupted"), ended.err
    if cluster.nodes[0].health() != NOT_INITIALISED:
        assert "lacks the backup; stop all the new servers (with kill -9" in ended.err


@pytest.mark.parametrize(
    ("server_name", "retry_join"), [(OPENBAO, True), (VAULT, False)], indirect=["server_name"]
)
def test_with_a_transit_seal_the_cluster_works_after_the_printed_restarts(
    site, new, openbao, server_name, authority, tmp_path_factory, retry_join
):
    """`restore --init` restores into three empty nodes, and asks for a restart of the unsealed ones.

    Since the lost cluster and its replacement are both new, their Raft TLS keyrings have the same term.
    """
    seal = transit_seal(openbao)
    lost = lose_cluster(tmp_path_factory.mktemp("lost"), server_name, authority, seal)
    cluster = new(count=3, seal=seal, retry_join=retry_join)
    ended = begin(site, lost, cluster).wait(120)
    assert (ended.code, ended.result["restartRequired"]) == (0, True), ended.err
    first, *others = cluster.nodes
    assert f"next: restart every unsealed server once, one at a time, and {first.url} last" in ended.out
    for node in [*(node for node in others if f"leave {node.url} running" not in ended.out), first]:
        cluster.kill(node)
        node.start()
    wait_until("all nodes to unseal", lambda: all(node.unsealed for node in cluster.nodes), seconds=120)
    assert_serves(cluster, lost)


def test_restore_init_of_a_static_seal_backup_succeeds_only_with_the_same_key(
    site, authority, tmp_path_factory
):
    """Another kind of seal is refused up front. A wrong key shows only afterwards, as RestoreSealed."""
    keys, name = tmp_path_factory.mktemp("keys"), OPENBAO
    lost = lose_cluster(tmp_path_factory.mktemp("lost"), name, authority, static_seal(keys, "a"))
    reasons = {
        "": "OtherSeal",
        static_seal(keys, "b"): "RestoreSealed",
        static_seal(keys, "a"): "RestoreSucceeded",
    }
    for seal, reason in reasons.items():
        with empty_servers(tmp_path_factory.mktemp("new"), name, authority, seal=seal) as cluster:
            ended = begin(site, lost, cluster).wait(120)
            assert ended.result["reason"] == reason, ended.err
            assert (cluster.nodes[0].health() == NOT_INITIALISED) == (reason == "OtherSeal")
            assert ("Redo revocations" in ended.out + ended.err) == (reason != "OtherSeal")
            assert "revocations" not in ended.result.get("nextStep", "")
            if reason == "RestoreSucceeded":
                assert_serves(cluster, lost)


def test_a_server_that_cannot_store_the_snapshot_fails_the_restore_as_sealed(authority, tmp_path_factory):
    """The server seals itself as it would with a wrong key, but after a restart it lacks the backup.

    The hint therefore gives the cluster ID to compare, and does not say "do not restore again".
    """

    def delay_the_upload(progress):
        # A new server tries its stored keys every 5 s. Wait, or its last attempt would unseal it again.
        if progress.message.startswith("sending the backup"):
            time.sleep(10)

    seal = static_seal(tmp_path_factory.mktemp("keys"), "a")
    lost = lose_cluster(tmp_path_factory.mktemp("lost"), OPENBAO, authority, seal)
    with empty_servers(tmp_path_factory.mktemp("new"), OPENBAO, authority, seal=seal) as cluster:
        (node,) = cluster.nodes
        backups = api.open_catalogue(lost.target, cluster="default/openbao")
        server = api.Server((node.url,), ca_file=cluster.ca_file)
        with without_room_for_snapshots(node), pytest.raises(api.BaoBackupError) as caught:
            backups.initialize("latest", server, confirm=lambda _: True, progress=delay_the_upload)
        assert (caught.value.exit_code, caught.value.reason) == (4, "RestoreSealed")
        assert re.search(f"log.*key.*audit.*disk.*restart.*{lost.cluster_id}", caught.value.hint)
        assert "do not restore again" not in caught.value.hint
        cluster.kill(node)
        node.start()
        wait_until("the server to lead", node.health, equals=ACTIVE, seconds=60)
        assert node.call_api("GET", "sys/health")["cluster_id"] != lost.cluster_id
