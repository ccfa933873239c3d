"""The disaster page for machines, pasted on three empty TLS nodes by a user who knows only the page.

The roll-back page is then pasted against the recovered cluster. `test_standbys` pastes the page on a lost
quorum, and `cluster/node/test_disaster` the page for Kubernetes.
"""

import re
import shutil
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import SEALED
from tests.harness.openbao.seals import TRANSIT_KEY, static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Block, blocks_of, not_printed
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.servers.places import BucketPlace
from tests.servers.program import Site
from tests.servers.restore.disaster_pages import (
    AUDIT_SEARCH,
    BLOCKS,
    COMPARE_SURVIVOR,
    FILL_IN,
    FOR_MACHINES,
    KEY_PROMPT,
    PIN_LAST_BACKUP,
    REDO_BLOCKS,
    ROLL_BACK_PAGE,
    SURVIVOR,
    SURVIVOR_PAGE,
    TOKEN_PROMPT,
    blocks_below,
)
from tests.servers.restore.disaster_person import CLUSTER, CONFIRMATION, User, next_steps
from tests.servers.restore.disaster_site import (
    BAD,
    KNOWN,
    OLD,
    OldCluster,
    a_second_later,
    empty_servers,
    wait_for_old_data,
)

CHOOSE, RESTORE, LOOK, BACK_UP = (
    "2. Choose the backup",
    "3. Restore",
    "4. Log in, and look",
    "5. Back up again",
)
AUTOMATIC, NO_CONFIGURATION, NO_LOGIN = (
    "Automatic seals",
    "The configuration is lost",
    "No login of that time",
)
NO_BUCKET, BY_HAND = "The servers do not reach the bucket", "Without bao-backup"
ROLL_BACK_CHOOSE, ROLL_BACK = "Choose the backup", "Restore"
WITH_KEYS = " --unseal-keys -"
OWN_SEAL = 'seal "shamir" {\n  shares = 3\n  threshold = 2\n}'

Disaster = Callable[..., User]


@pytest.fixture
def disaster(tmp_path: Path, site: Site, in_bucket: BucketPlace) -> Iterator[Disaster]:
    """A function that destroys a cluster, starts three empty servers, and returns a user after step 1."""
    with ExitStack() as stack:

        def strike(server: str, *, seal: str = "", new_seal: str = "", **options) -> User:
            old = OldCluster(tmp_path, program(server).binary, site, in_bucket, seal=seal, **options)
            cluster = stack.enter_context(empty_servers(tmp_path / "new", old, new_seal or seal))
            user = User(tmp_path / "person", old, cluster)
            stack.callback(user.console.stop)
            user.fill_in()
            return user

        yield strike


@pytest.fixture
def keeper(tmp_path: Path) -> Iterator[RaftCluster]:
    """The server that holds the key of a transit seal."""
    with RaftCluster(tmp_path / "keeper", program(OPENBAO)) as cluster:
        yield cluster


@pytest.mark.servers
@pytest.mark.parametrize("server", [OPENBAO, VAULT])
def test_the_pages_restore_command_with_unseal_keys_recovers_all_three_nodes(
    disaster: Disaster, server: str
) -> None:
    """The command is on the disaster recovery page, and prints no further steps for the user.

    The user then makes a root token, rolls back and replaces the unseal keys. With OpenBao, only
    an encrypted off-site target has survived.
    """
    user = disaster(server, off_site=server == OPENBAO)
    assert user.old.key in user.paste(CHOOSE)
    printed = user.paste(RESTORE, 1, [*user.keys, CONFIRMATION])
    assert next_steps(printed) == []
    make_root_token(user)
    finish(user)
    restart_a_standby(user)
    roll_back(user)
    change_keys(user, "rekey" if server == VAULT else "rotate-keys")


@pytest.mark.servers
def test_a_restore_without_keys_is_completed_by_the_printed_unseal_commands(disaster: Disaster) -> None:
    """The audit log's folder is missing too, and there is no leader until it is created.

    The user follows the disaster recovery page, which mentions this.
    """
    user = disaster(VAULT)
    first, audit_folder = user.cluster.nodes[0], user.old.audit_folder
    shutil.rmtree(audit_folder)
    audit_folder.touch()  # even root cannot create the folder now
    printed = restore_without_keys(user)
    assert "waits for its unseal keys" in printed
    unseal_first, *unseal_others = (step for step in next_steps(printed) if "operator unseal" in step)
    unseal_as_advised(user, unseal_first)

    wait_until("the error", lambda: str(audit_folder) in first.process.log.read_text(), seconds=60)
    assert user.cluster.find_leader() is None
    audit_folder.unlink()
    audit_folder.mkdir()
    user.cluster.wait_for_leader(60)

    for step in unseal_others:
        unseal_as_advised(user, step)
    finish(user)


@pytest.mark.servers
def test_the_disaster_page_recovers_a_static_seal_cluster_with_a_sealed_namespace(
    disaster: Disaster, tmp_path: Path
) -> None:
    """The recovery key generates a root token, and the namespace is unsealed with its own key shares."""
    shares: list[str] = []

    def add_tenant(cluster: RaftCluster) -> None:
        shares.extend(
            cluster.call_api("PUT", "sys/namespaces/tenant", {"seal": OWN_SEAL})["data"]["key_shares"]
        )

    user = disaster(OPENBAO, seal=static_seal(tmp_path / "keys", "prod-2026"), fill=add_tenant)
    shown = user.run(blocks_below(CHOOSE)[0].text)
    assert not_printed("own seals 1", shown) == [], shown
    restart_as_advised(user, restore_without_keys(user))
    user.console.go_to(user.cluster.wait_for_leader(60))  # any voter may win the election
    make_root_token(user)
    finish(user)
    restart_a_standby(user)
    for share in shares[:2]:
        printed = user.run("bao namespace unseal tenant", [(KEY_PROMPT, share)])
    assert not_printed("Sealed false", printed) == [], printed


@pytest.mark.servers
def test_the_disaster_page_recovers_a_transit_seal_cluster_after_advised_restarts(
    disaster: Disaster, keeper: RaftCluster
) -> None:
    """Without these restarts, a node would keep the Raft key of the throwaway cluster."""
    user = disaster(VAULT, seal=transit_seal(keeper))
    restart_as_advised(user, restore_without_keys(user))
    finish(user)
    restart_a_standby(user)


@pytest.mark.servers
def test_a_wrong_transit_key_leaves_servers_sealed_until_corrected_and_restarted(
    disaster: Disaster, keeper: RaftCluster
) -> None:
    """The restore fails as RestoreSealed, but does not have to be repeated."""
    seal = transit_seal(keeper)
    keeper.call_api("PUT", "transit/keys/wrong")
    wrong = seal.replace(f'"{TRANSIT_KEY}"', '"wrong"')
    user = disaster(OPENBAO, seal=seal, new_seal=wrong)
    printed = restore_without_keys(user, failed="4:bao-backup")
    assert "RestoreSealed" in printed
    assert "lacks the backup's key" in " ".join(printed.split())
    for node in user.cluster.nodes:
        configuration = node.folder / "server.hcl"
        configuration.write_text(configuration.read_text().replace(wrong, seal))
        user.console.go_to(node)
        user.paste(AUTOMATIC)
    finish(user)


@pytest.mark.servers
@pytest.mark.parametrize("server", [OPENBAO, VAULT])
def test_the_disaster_page_restores_a_downloaded_file_into_a_newly_configured_server(
    disaster: Disaster, server: str
) -> None:
    """The old configuration, certificate and logins are lost, and the restore has no keys to the bucket."""
    user = disaster(server)
    user.cluster.rest()
    port, cluster_port = map(str, free_ports(2))
    place = {"HOST": "127.0.0.1", "LISTEN": "127.0.0.1", "PORT": port, "CLUSTER_PORT": cluster_port}
    user.paste(NO_CONFIGURATION, 1, NAMES="IP:127.0.0.1", DATA=str(user.folder / "data"), **place)
    # A single server needs no autopilot, and the harness cannot watch this server for autopilot's deadlock.
    user.run("export VAULT_RAFT_AUTOPILOT_DISABLE=true")
    for number in (2, 3, 4):
        user.paste(NO_CONFIGURATION, number)
    user.fill_in(FIRST=f"https://127.0.0.1:{port}", CA=str(user.folder / "tls.crt"))
    user.run("until bao status; [ $? != 1 ]; do sleep 0.2; done")
    user.paste(NO_BUCKET, 1)
    user.run("unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY")
    to_one_server = blocks_below(NO_BUCKET)[1].text.removesuffix(' --to "$SECOND" --to "$THIRD"')
    assert " is restored: " in user.run(to_one_server, [*user.keys, CONFIRMATION])
    make_root_token(user)


@pytest.mark.servers
def test_the_disaster_page_restores_an_encrypted_backup_with_only_age_and_bao(disaster: Disaster) -> None:
    user = disaster(OPENBAO, off_site=True)
    old, nodes = user.old, user.cluster.nodes
    decrypt = 'age --decrypt --identity "$BAO_BACKUP_IDENTITY" --output vault.snap FILE'
    assert f"`{decrypt}`" in FOR_MACHINES
    (user.folder / "FILE").write_bytes(old.place.read(old.key))
    user.run(decrypt)
    user.run("export BAO_FORMAT=json BAO_NAMESPACE=team")
    for number in (1, 2, 3):
        user.paste(BY_HAND, number)
    for node in nodes:
        user.console.go_to(node)
        user.paste(BY_HAND, 4)
    for node in nodes:
        user.console.go_to(node)
        wait_until("a node that takes keys", node.health, equals=SEALED, seconds=60)
        for key in old.keys:
            user.paste(BY_HAND, 5, [(KEY_PROMPT, key)])
        user.cluster.wait_for_leader(60)
    user.run("unset BAO_FORMAT BAO_NAMESPACE")
    finish(user)


def restore_without_keys(user: User, failed: str = "") -> str:
    """Run step 3 without its option for unseal keys, as the page allows, and return the output."""
    command = blocks_below(RESTORE)[0].text
    assert WITH_KEYS in command
    return user.run(command.replace(WITH_KEYS, ""), [CONFIRMATION], failed=failed)


def unseal_as_advised(user: User, step: str) -> None:
    """Run the printed unseal command with each key, once `retry_join` has made the node accept keys."""
    [command] = re.findall(r"`(\w+ operator unseal [^`]*)`", step)
    [node] = user.nodes_in(command)
    wait_until("a node that takes keys", node.health, equals=SEALED, seconds=60)
    for key in user.old.keys:
        user.run(command, [(KEY_PROMPT, key)])


def restart_as_advised(user: User, printed: str) -> None:
    """Restart the servers that the advice names, and no others, with the page's block."""
    restart, *others = next_steps(printed)
    assert restart.startswith("restart every unsealed server once"), printed
    # A node that unsealed itself just before the snapshot was applied fails until its restart.
    named = [step for step in others if "is one of the servers to restart" in step]
    unnamed = [step for step in others if step not in named]
    assert [step for step in unnamed if not step.startswith("leave ") and "namespace" not in step] == []
    [last] = user.nodes_in(restart)
    failing = user.nodes_in("\n".join(named))
    due = [node for node in user.cluster.nodes if (node.unsealed or node in failing) and node is not last]
    for node in (*due, last):
        user.console.go_to(node)
        user.paste(AUTOMATIC)


def make_root_token(user: User) -> None:
    """Generate a root token from the keys, read the old secret with it, and revoke it but not its child."""
    user.run("until bao status | grep 'HA Mode *active'; do sleep 0.2; done")
    user.paste(NO_LOGIN, 1, user.keys)
    user.paste(NO_LOGIN, 2)
    assert OLD["whose"] in user.run('bao kv get "$KNOWN" && child=$(bao token create -field=token)')
    if user.cluster.program.is_openbao:
        # In another namespace, the server reports success and revokes nothing.
        user.run("bao namespace create team && export BAO_NAMESPACE=team")
    user.paste(NO_LOGIN, 3)
    user.run("unset BAO_NAMESPACE")
    user.run('! bao token lookup && printf %s "$child" | bao login -no-print -')


def finish(user: User) -> None:
    """Assert that every node serves the old data, then paste steps 4 (audit) and 5 (a new backup)."""
    old, cluster = user.old, user.cluster
    wait_for_old_data(cluster)
    user.fill_in()
    user.paste(LOOK, 1, [(TOKEN_PROMPT, old.token)])
    logged = (old.audit_folder / "audit.log").stat().st_size
    printed = user.paste(LOOK, 2)
    assert not_printed(f"whose {OLD['whose']}\nmain/ file", printed) == [], printed
    members = re.findall(r"^node\d +(\S+)", printed, re.MULTILINE)
    assert {f"https://{member}" for member in members} == {node.place.cluster_url for node in cluster.nodes}
    assert (old.audit_folder / "audit.log").stat().st_size > logged

    old.correct_document(cluster)
    assert len(old.backups()) == 1
    assert "share this folder" not in user.paste(BACK_UP)
    assert len(old.backups()) == 2
    listed = user.run('bao-backup list --target "$TARGET" --cluster "$CLUSTER"')
    assert listed.count(" stored ") == 2, listed


def restart_a_standby(user: User) -> None:
    """Restart a standby and check that it rejoins. It cannot if the leader still uses the former Raft key."""
    cluster = user.cluster
    standby = cluster.standbys()[0]
    cluster.kill(standby)
    standby.start()
    if not cluster.unseals_itself:
        for key in user.old.keys:
            standby.call_api("PUT", "sys/unseal", {"key": key})
    wait_for_old_data(cluster)


def roll_back(user: User) -> None:
    """Undo a bad change with the roll-back page. The advice on standbys is left to `test_standbys`."""
    cluster = user.cluster
    values = {"DOCUMENT": str(user.old.document), "CLUSTER": CLUSTER, "BEFORE": a_second_later()}
    cluster.call_api("PUT", KNOWN, BAD)
    identity = str(user.old.owner.identity) if user.old.owner else ""
    user.paste(ROLL_BACK_CHOOSE, IDENTITY=identity, **values)
    user.paste(ROLL_BACK, 1, [(TOKEN_PROMPT, user.old.token)])
    printed = user.paste(ROLL_BACK, 2, [CONFIRMATION])
    restored = re.search(r"-(\w{8})\.snap\S* is restored", printed)[1]
    assert f"pinned {restored}" in printed, printed
    assert (", then restart the standbys " in printed) == cluster.program.is_openbao, printed
    assert cluster.call_api("GET", KNOWN)["data"] == OLD


def change_keys(user: User, command: str) -> None:
    """Replace the unseal keys, as the page advises if they were exposed."""
    rotate = f"bao operator {command} -namespace=/"
    assert "`bao operator rotate-keys -namespace=/ -init -key-shares=3" in FOR_MACHINES
    assert f"`{rotate}`" in FOR_MACHINES
    user.run(f"{rotate} -init -key-shares=3 -key-threshold=2")
    for key in user.old.keys:
        printed = user.run(rotate, [(KEY_PROMPT, key)])
    assert "\nKey 3: " in printed, "no new keys"


def test_the_disaster_pages_have_the_expected_number_of_command_blocks_per_section() -> None:
    """If you add a block to a page, paste it in a test and count it here.

    The lost-quorum page's sections "With systemd" and "On Kubernetes" are not counted.
    """
    pasted = {FILL_IN: 1, CHOOSE: 1, RESTORE: 1, LOOK: 2, BACK_UP: 1, AUTOMATIC: 1, NO_CONFIGURATION: 4}
    pasted |= {NO_LOGIN: 3, NO_BUCKET: 2, BY_HAND: 5, ROLL_BACK_CHOOSE: 1, ROLL_BACK: 2}
    pasted |= {PIN_LAST_BACKUP: 1, COMPARE_SURVIVOR: 1}  # by `test_standbys`
    pasted |= {"A lost host": 1}  # by `servers/manual`
    pasted |= Counter(block.heading for block in REDO_BLOCKS) + Counter(
        {AUDIT_SEARCH: 2}
    )  # by `test_redo_page`
    assert Counter(block.heading for block in BLOCKS if block.heading != SURVIVOR) == pasted


def test_the_disaster_pages_server_config_raises_the_read_timeout_for_large_backups() -> None:
    """By default, a server stops reading a request after 30 s."""
    listener = re.search(r'listener "tcp" \{.*?\n\}', blocks_below(NO_CONFIGURATION)[2].text, re.DOTALL)
    assert re.search(r'http_read_timeout = "\dh"', listener[0])


@pytest.mark.parametrize(
    "page", [FOR_MACHINES, ROLL_BACK_PAGE, SURVIVOR_PAGE], ids=["init", "back", "quorum"]
)
def test_the_disaster_pages_have_only_sh_and_text_fences_and_no_indented_blocks(page: str) -> None:
    """The tests would not see, and so not run, commands in any other kind of block."""
    kinds = {line for line in page.splitlines() if line.startswith("```")}
    assert kinds == {"```", "```sh", "```text"}
    outside = "".join(page.split("```")[::2])
    assert [line for line in outside.splitlines() if line.startswith("    ")] == []


def test_blocks_of_pairs_each_command_block_with_its_output_under_the_same_heading() -> None:
    first = "# A\n```sh\na\n```\nwords\n```text\nb\n```\n```sh\nc\n```\n"
    page = f"{first}## B\n```text\nd\n```\n```yaml\ne: 1\n```\n"
    assert blocks_of(page) == [Block("A", 1, "a", "b"), Block("A", 2, "c")]


@pytest.mark.parametrize(
    ("says", "printed", "missing"),
    [
        ("size 14 KiB", "the size    9 KiB", []),
        ("size 14 KiB", "size 9 MiB", ["size 14 KiB"]),
        ("it ... ends", "it always, always ends", []),
        ("Sealed true", "Sealed false", ["Sealed true"]),
        ("opened 12s ago by", "opened now by", []),
        ("opened 12s ago by", "opened 1m 5s ago by", []),
        ("opened 12s ago", "opened never", ["opened 12s ago"]),
    ],
)
def test_a_line_that_a_page_shows_must_match_the_output_except_for_numbers_and_ages(
    says: str, printed: str, missing: list[str]
) -> None:
    """For example, "14 KiB" matches "9 KiB", "12s ago" matches "now", and "..." matches any text."""
    assert not_printed(says, printed) == missing
