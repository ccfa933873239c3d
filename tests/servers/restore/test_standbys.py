"""Three real nodes of each product: rolling back on all of them, and recovering from a single survivor."""

import json
import re
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.openbao.node import RaftNode
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import not_printed, with_values
from tests.harness.process import wait_until
from tests.servers.restore.clients import clients
from tests.servers.restore.disaster_pages import (
    COMPARE_SURVIVOR,
    KEY_PROMPT,
    PIN_LAST_BACKUP,
    SURVIVOR,
    SURVIVOR_PAGE,
    blocks_below,
)
from tests.servers.restore.disaster_site import audited
from tests.servers.restore.full_disk import without_room_for_snapshots
from tests.servers.restore.services import Console

from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND

pytestmark = pytest.mark.servers

BACKUP_ID = re.compile(r"(\w{8})\.snap")
NARROW = 'path "secret/app" { capabilities = ["read"] }'
WIDE = 'path "secret/*" { capabilities = ["read"] }'


@pytest.fixture(scope="module", params=[OPENBAO, VAULT])
def cluster(request: pytest.FixtureRequest, tmp_path_factory) -> Iterator[RaftCluster]:
    """Three voters with an audit device."""
    folder = tmp_path_factory.mktemp("three")
    three = RaftCluster(folder, program(request.param), count=3)
    with audited(three, folder / "audit"):
        yield three


@pytest.fixture
def console(tmp_path, cluster: RaftCluster) -> Iterator[Console]:
    """A shell on the leader's host."""
    cluster.settle()
    made = Console(tmp_path, cluster)
    made.go_to(cluster.leader())
    yield made
    made.stop()


def run(console: Console, command: str, *answers: tuple[str, str]) -> str:
    """Run a command that must succeed, and return its output."""
    done = console.terminal.paste(command, answers, seconds=240)
    assert done.failed == "", done.printed
    return done.printed


def answers_of(node: RaftNode, cluster: RaftCluster, app: str) -> tuple[int, int]:
    """Return the node's HTTP statuses for reading the forbidden secret and the removed engine."""
    forbidden = node.request("GET", "secret/payroll", token=app)
    return forbidden.status, node.request("GET", "team/db", token=cluster.root_token).status


def test_after_a_restore_and_its_printed_steps_every_node_enforces_the_old_policy(
    cluster: RaftCluster, console: Console, tmp_path
) -> None:
    """OpenBao's standbys keep stale data in memory, while Vault's need no restart.

    With OpenBao the restore names the standbys, `--find-out` reports them as stale, and the printed restarts
    fix them.
    """
    openbao, standbys = cluster.program.is_openbao, cluster.standbys()
    cluster.write_secret("payroll", {"p": "x"})
    cluster.call_api("PUT", "sys/mounts/team", {"type": "kv"})
    cluster.call_api("PUT", "team/db", {"p": "x"})
    cluster.policy("app", NARROW)
    app = create_token(cluster, ["app", "later"])
    if openbao:
        fill_memory(cluster)
    target = f"--target file://{tmp_path}/backups"
    run(console, f"mkdir {tmp_path}/backups && bao-backup backup {target}")
    cluster.policy("app", WIDE)
    cluster.call_api("DELETE", "sys/mounts/team")
    if openbao:
        change_memory(cluster)
    for node in cluster.nodes:
        wait_until(
            "the bad change", lambda node=node: answers_of(node, cluster, app), equals=(200, 404), seconds=30
        )

    restore = f"bao-backup restore {target} --latest {' '.join(f'--to {each}' for each in cluster.addresses)}"
    printed = run(console, f"{restore} --yes 2> asked")
    plan = run(console, "cat asked").partition("backing up the old data")[0]
    safety = re.search(r"To undo .* --key (\w+)", printed)[1]
    former = f"bao-backup restore --find-out {target} --latest --former {safety}"
    if openbao:
        assert "need a restart, and must then be unsealed with the current unseal keys" in plan
        first = printed.splitlines()[0]
        assert re.match("next: wait until every node .* then restart the standbys", first)
        assert [node for node in cluster.nodes if f"{node.name} ({node.url})" in first] == standbys
        assert [answers_of(node, cluster, app) for node in standbys] == [(200, 404)] * 2
        wait_until("all nodes to vote", cluster.voters, equals=3, seconds=60, every=0.2)
        one_stale = run(console, f"{former} --to {cluster.leader().url} --to {standbys[0].url}")
        assert (one_stale.count("systemctl restart"), "two voters" in one_stale) == (1, False), one_stale
        find_each_difference(cluster, console, former)
        console.follow(printed)
        found = run(console, re.search(r"^To check .*?, run: (.*)$", printed, re.MULTILINE)[1])
        assert found.count(": fresh: ") == 3, found
        assert "restart" not in found
        alone = find_out(console, former, cluster.leader())
        assert [each["state"] for each in alone] == ["fresh", "not checked", "not checked"]
    else:
        assert "restart" not in plan + printed
        assert find_out(console, former, *cluster.nodes) == []
    for node in cluster.nodes:
        wait_until(
            "the old data", lambda node=node: answers_of(node, cluster, app), equals=(403, 200), seconds=60
        )


def fill_memory(cluster: RaftCluster) -> None:
    """Create more items that a standby caches: an entity, a transit key and a namespace's policy."""
    cluster.call_api("PUT", "identity/entity/name/bob", {"policies": ["few"]})
    cluster.call_api("PUT", "sys/mounts/transit", {"type": "transit"})
    cluster.call_api("PUT", "transit/keys/k")
    cluster.call_api("PUT", "sys/namespaces/tenant")
    cluster.call_api("PUT", "tenant/sys/policies/acl/own", {"policy": NARROW})


def change_memory(cluster: RaftCluster) -> None:
    """Change each cached item, add a policy, and wait until the standbys have loaded the changes."""
    cluster.policy("later", WIDE)
    cluster.call_api("PUT", "identity/entity/name/bob", {"policies": ["many"]})
    cluster.call_api("PUT", "transit/keys/k/rotate")
    cluster.call_api("PUT", "tenant/sys/policies/acl/own", {"policy": WIDE})
    cluster.settle()
    for path in ("sys/policies/acl/later", "transit/keys/k", "tenant/sys/policies/acl/own"):
        wanted = cluster.call_api("GET", path)["data"]
        for node in cluster.standbys():
            wait_until(path, partial(node.serves, path, wanted, token=cluster.root_token), seconds=30)


def find_out(console: Console, command: str, *nodes: RaftNode) -> list[dict]:
    """Run `--find-out` with these nodes' addresses, and return its verdict on each node."""
    addresses = " ".join(f"--to {node.url}" for node in nodes)
    found = json.loads(run(console, f"{command} {addresses} --output json 2> log || cat log"))
    assert "not checked" not in str(found.get("warnings"))
    return found.get("nodes", [])


def find_each_difference(cluster: RaftCluster, console: Console, command: str) -> None:
    """Assert that `--find-out` detects each kind of stale item on a standby.

    A write refreshes only the item written, so the standby stays stale and the next item is reported.
    """
    cures = {
        "sys/policies/acl/app": lambda: cluster.policy("app", NARROW),
        "sys/policies/acl/later": lambda: cluster.policy("later", NARROW),
        "sys/mounts": lambda: cluster.call_api("PUT", "sys/mounts/team/tune", {"description": "again"}),
        "identity/entity/id/": lambda: cluster.call_api(
            "PUT", "identity/entity/name/bob", {"policies": ["few"]}
        ),
        "transit/keys/k": lambda: cluster.call_api(
            "PUT", "transit/keys/k/config", {"deletion_allowed": True}
        ),
        "tenant/sys/policies/acl/own": lambda: None,
    }
    for path, cure in cures.items():
        _, standby, other = find_out(console, command, cluster.leader(), cluster.standbys()[0])
        assert (standby["state"], other["state"]) == ("stale", "not checked"), standby
        assert f"for {path}" in standby["why"]
        cure()


def test_a_roll_back_needs_confirmation_to_use_the_administrators_own_token(
    cluster: RaftCluster, console: Console, tmp_path
) -> None:
    """The document's login may only back up, and with --yes the restore is refused.

    The restore erases the administrator's token, which is newer than the backup, but still ends without a
    warning.
    """
    method = "approle" if cluster.program.is_openbao else "token"
    config = set_up_backups(tmp_path, cluster, console, method)
    cluster.write_secret("rolled", {"p": "good"})
    run(console, f"bao-backup backup {config}")
    cluster.write_secret("rolled", {"p": "bad"})
    (tmp_path / ".vault-token").write_text(create_token(cluster, ["root"]))
    run(console, "unset BAO_TOKEN VAULT_TOKEN")

    refused = console.terminal.paste(f"bao-backup restore {config} latest --yes")
    assert (refused.failed, "--token-file" in refused.printed) == ("4:bao-backup", True), refused.printed
    printed = run(console, f"bao-backup restore {config} latest", ("to continue", "yes"))
    assert cluster.read_secret("rolled") == {"p": "good"}
    assert "~/.vault-token" in printed.partition("This restore overwrites")[0]
    assert "warning" not in printed.partition("to continue")[2], printed
    if cluster.program.is_openbao:
        console.follow(printed)
        assert "holds the data" in run(
            console, re.search(r"^To check .*?, run: (.*)$", printed, re.MULTILINE)[1]
        )


def set_up_backups(folder, cluster, console, method="token"):
    """Write a document, create the login that `policy server` prints, and return the --config option."""
    config = write_document(folder, cluster, method)
    secret = folder / "secrets/login"
    run(console, f"(mkdir -p {secret} && cd {secret} && bao-backup policy server {config} | sh -e)")
    return config


def write_document(folder: Path, cluster: RaftCluster, method: str) -> str:
    """Write a document whose login is in the Secret `login`, and return the option that selects it."""
    (folder / "backups").mkdir()
    spec = {
        "connection": {"addresses": cluster.addresses, "caFile": str(cluster.ca_file)},
        "backup": {
            "schedule": "0 2 * * *",
            "auth": {"method": method, "secretRef": {"name": "login"}},
            "target": {"provider": "file", "path": str(folder / "backups")},
        },
    }
    document = {"apiVersion": API_VERSION, "kind": CLUSTER_KIND, "metadata": {"name": "c"}, "spec": spec}
    (folder / "clusters.json").write_text(json.dumps(document))
    return f"--config {folder}/clusters.json"


def test_a_command_sent_to_a_standby_exits_3_and_prints_a_working_one_for_the_leader(
    cluster: RaftCluster, console: Console, tmp_path
) -> None:
    """The commands are `backup`, `restore --dry-run` and `init`.

    The standby's address comes from --to for the restore, and from BAO_ADDR for the others.
    """
    leader, standby = cluster.leader(), cluster.standbys()[0]
    target = f"--target file://{tmp_path}/backups"
    run(console, f"mkdir {tmp_path}/backups")
    console.go_to(standby)
    for command in (
        f"backup {target} --wait 0s",
        f"restore {target} latest --dry-run --wait 0s --to {standby.url}",
        f"init {target} --non-interactive",
    ):
        refused = console.terminal.paste(f"bao-backup {command}")
        assert refused.failed == "3:bao-backup", refused.printed
        again = re.search(r"run: (.*)$", refused.printed, re.MULTILINE)[1]
        assert (leader.url in again, standby.url in again) == (True, False), again
        run(console, again)


def test_a_restore_reports_only_the_follower_that_failed_to_store_the_snapshot(cluster, console, tmp_path):
    """A client keeps writing, which must not make a healthy follower look behind.

    With OpenBao, whose standbys need a restart, the advice is to wait for the stuck follower first.
    """
    target = f"--target file://{tmp_path}/backups"
    everywhere = " ".join(f"--to {each}" for each in cluster.addresses)
    restore = f"bao-backup restore {target} --latest --yes {everywhere}"
    wait_until("all nodes to vote", cluster.voters, equals=3, seconds=60, every=0.2)
    cluster.write_secret("followed", {"p": "good"})
    healthy, stuck = cluster.standbys()
    behind = re.compile(r"(\S+) is behind the leader, and may still be receiving")
    with clients(cluster, [""]):
        run(console, f"mkdir {tmp_path}/backups && bao-backup backup {target}")
        printed = run(console, restore)
        assert not re.search("behind|not checked", printed), printed

        cluster.write_secret("followed", {"p": "bad"})
        with without_room_for_snapshots(stuck):
            printed = run(console, restore)
            assert behind.findall(printed) == [stuck.url], printed
            assert "read the warnings" in printed.splitlines()[-1]
            assert stuck.applied_index() < healthy.applied_index()
            restarts = re.findall(r"^next: (wait|restart|node\d)", printed, re.MULTILINE)
            assert restarts == (["wait", stuck.name, healthy.name] if cluster.program.is_openbao else [])
            check = re.search(r"^To check .*?, run: (.*)$", printed, re.MULTILINE)[1]
            found = run(console, check)
            assert behind.findall(found) == [stuck.url], found
            assert found.index("disk") < found.index("TLS")
            assert "systemctl" not in found

        index = cluster.leader().applied_index()
        wait_until("the follower to catch up", lambda: stuck.applied_index() >= index, seconds=60)
        assert behind.findall(run(console, check)) == []


def test_the_lost_quorum_page_recovers_a_cluster_from_one_survivor_without_loss(
    cluster: RaftCluster, console: Console, tmp_path
) -> None:
    """A restore that is tried first fails, and names the remedy. Afterwards the other nodes rejoin."""
    config = set_up_backups(tmp_path, cluster, console)
    run(console, f"bao-backup backup {config}")
    cluster.write_secret("since", {"written": "after the backup"})
    cluster.settle()
    survivor = cluster.standbys()[0]
    lose_all_but(survivor, cluster, console)
    tried = console.terminal.paste(f"bao-backup restore {config} --latest --yes --wait 2s")
    assert tried.failed == "3:bao-backup"
    assert "lost its quorum" in tried.printed
    assert "raft/peers.json" in tried.printed

    assert recover_and_compare(survivor, cluster, console, tmp_path) == [("added", "secret/since")]
    assert (tmp_path / "copy/data/vault.db").exists()
    assert not (tmp_path / "copy/data/raft/peers.json").exists()
    assert cluster.read_secret("since") == {"written": "after the backup"}
    assert "file" in run(console, "bao audit list")


@pytest.mark.parametrize("missed_writes", [1, 200])
def test_the_lost_quorum_page_finds_and_restores_a_secret_that_the_survivor_missed(
    cluster, console, tmp_path, missed_writes
):
    """After 200 missed writes, the survivor is behind the backup's Raft index, so a fork is marked.

    After one missed write the mark is optional, since the survivor usually overtakes that index.
    """
    config = set_up_backups(tmp_path, cluster, console)
    cluster.settle()
    survivor = cluster.standbys()[0]
    cluster.seal(survivor)
    name = f"missed-{missed_writes}"
    for _ in range(missed_writes):
        cluster.write_secret(name, {"written": "before the backup"})
    run(console, f"bao-backup backup {config}")
    lose_all_but(survivor, cluster, console)

    assert recover_and_compare(survivor, cluster, console, tmp_path) == [("removed", f"secret/{name}")]
    forked = any((tmp_path / "backups").rglob("*.forked-*"))
    assert forked or missed_writes == 1
    if forked:
        run(console, f'bao-backup accept {config} "$NEW"')
    run(console, f"bao-backup prune {config} --max-count 1")
    (tmp_path / "token").write_text(cluster.root_token)
    options = f"{config} --token-file {tmp_path}/token --unseal-keys - --yes"
    run(console, f'bao-backup secrets restore "$PINNED" secret/{name} {options}', unseal_answer(cluster))
    assert cluster.read_secret(name) == {"written": "before the backup"}


def lose_all_but(survivor, cluster, console):
    """Destroy the other nodes with their data, and move the console to the survivor."""
    for node in cluster.nodes:
        if node is not survivor:
            cluster.kill(node)
            shutil.rmtree(node.folder / "data")
            (node.folder / "data").mkdir()
    console.go_to(survivor)


def recover_and_compare(survivor, cluster, console, folder):
    """Follow the page on a lost quorum, and return the change and the path of each row in its diff."""

    def paste(block, *answers, **values):
        printed = run(console, with_values(block.text, values), *answers)
        assert not_printed(block.prints, printed) == [], printed
        return printed

    (pin,) = blocks_below(PIN_LAST_BACKUP)
    pinned = BACKUP_ID.search(paste(pin, DOCUMENT=str(folder / "clusters.json"), CLUSTER="default/c"))[1]

    fill_in, *blocks = blocks_below(SURVIVOR)
    raft = survivor.place.cluster_url.removeprefix("https://")
    paste(fill_in, DATA=str(survivor.folder / "data"), NODE=survivor.name, RAFT=raft, COPY=f"{folder}/copy")
    for block in blocks:
        key = [(KEY_PROMPT, cluster.unseal_key)] if block.text.startswith("bao operator unseal") else []
        paste(block, *key)
    back_up = re.search(r"`(bao-backup backup .*)`", SURVIVOR_PAGE)[1]
    new = BACKUP_ID.search(run(console, f"{back_up} 2> /dev/null"))[1]
    cluster.settle()
    wait_until("all nodes to vote", cluster.voters, equals=3, seconds=60, every=0.2)

    (compare,) = blocks_below(COMPARE_SURVIVOR)
    printed = paste(compare, unseal_answer(cluster), PINNED=pinned, NEW=new, IDENTITY="")
    return re.findall(r"^(added|removed|changed) +(\S+)", printed, re.MULTILINE)


def unseal_answer(cluster):
    """Return the prompt of `--unseal-keys -`, and its answer."""
    return "Unseal key 1", cluster.unseal_key
