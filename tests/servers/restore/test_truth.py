"""A restore's report, compared with the data that real servers have afterwards.

The simulation has the complete matrix (tests/flows/restore/test_truth.py); here real servers run, OpenBao
2.7.2 and Vault: a leader that dies at any moment after it accepted the snapshot, and logins of all kinds.
Servers in use are in test_truth_in_use.py.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.fixtures import repeated
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT, program
from tests.harness.process import wait_until
from tests.servers.restore.desk import RULES, Desk, quietly

from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.restore import OtherKeysError, RestoreNotAppliedError, RestoreUnknownError
from bao_backup.flows.restore.session import RestoreRetryPolicy

pytestmark = pytest.mark.servers

LOGINS: dict[str, Callable[[Desk], Auth]] = {
    "root": lambda desk: desk.root(),
    "periodic": lambda desk: desk.token(period="1h"),
    "approle": lambda desk: desk.approle(),
    "short": lambda desk: desk.short_approle(),
    "few uses": lambda desk: desk.approle(token_num_uses=6),
    "batch": lambda desk: desk.approle(token_type="batch", token_num_uses=0),
    "no default policy": lambda desk: desk.approle(token_no_default_policy=True),
}


@pytest.mark.parametrize(
    ("name", "count", "login"),
    [
        *((OPENBAO, 1, login) for login in ("short", "batch", "no default policy")),
        (OPENBAO, 3, "periodic"),
        repeated(OPENBAO_BEFORE, 1, "few uses"),
        (VAULT, 1, "few uses"),
    ],
)
def test_restored(desk_of: Callable[[str, int], Desk], name: str, count: int, login: str) -> None:
    """Without faults: known with every login, by the records, and without a doubt."""
    desk = desk_of(name, count)
    auth = desk.prepare(LOGINS[login])
    restored = desk.restore(auth)
    assert desk.data() == "old"
    assert "records of the backup; the server itself changed the other" in restored.evidence
    assert desk.cluster.read_secret("since") is None
    unable = ("cannot look up", "was not revoked") if login == "no default policy" else ()
    assert [warning for warning in restored.warnings if not any(each in warning for each in unable)] == []
    assert desk.find_out(desk.root()) == "old"


@pytest.mark.parametrize(
    ("name", "login", "seconds"),
    [
        (OPENBAO, "short", 0),
        (OPENBAO, "root", 0.3),
        (OPENBAO, "batch", 2.5),
        (VAULT, "few uses", 0),
        (VAULT, "approle", 2.5),
    ],
)
def test_the_leader_dies(desk_of: Callable[[str, int], Desk], name: str, login: str, seconds: float) -> None:
    """The report matches the next leader's data, even if it is requested later."""
    desk = desk_of(name, 3)
    auth = desk.prepare(LOGINS[login])
    leader = desk.cluster.leader()

    def die() -> None:
        time.sleep(seconds)
        desk.cluster.kill(leader)

    desk.accepted = die
    said = _said(desk, auth)
    assert said == desk.data()
    assert desk.find_out(desk.root()) == desk.data()


@pytest.mark.parametrize(("name", "seconds"), [(OPENBAO, 0), (OPENBAO, 2), (VAULT, 0.3)])
def test_a_single_node_dies_and_is_started_again(
    desk_of: Callable[[str, int], Desk], name: str, seconds: float
) -> None:
    """Sealed after the start, with the same keys: its data is unknown at first, and is found out."""
    desk = desk_of(name, 1)
    auth = desk.prepare(LOGINS["approle"])
    node = desk.cluster.nodes[0]

    def die() -> None:
        time.sleep(seconds)
        desk.cluster.kill(node)
        node.start()

    desk.accepted = die
    with pytest.raises(RestoreUnknownError, match="is sealed") as caught:
        desk.restore(auth)
    assert "unseal it, then check which data the server has" in caught.value.hint
    data = desk.data()
    assert desk.find_out(desk.root()) == data


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_the_leader_is_sealed_by_a_person(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """Another one leads then."""
    desk = desk_of(name, 3)
    auth = desk.prepare(LOGINS["approle"])
    leader = desk.cluster.leader()

    def seal() -> None:
        threading.Thread(target=lambda: quietly(lambda: desk.cluster.seal(leader)), daemon=True).start()

    desk.accepted = seal
    desk.retry = RestoreRetryPolicy()  # the usual pauses, which leave time for an election
    assert _said(desk, auth) == desk.data()


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_no_login_survives(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """A role created after the backup: the missing login shows the restore, with a doubt."""
    desk = desk_of(name, 1)

    def later(desk: Desk) -> Auth:
        desk.cluster.policy("restore", RULES + 'path "auth/token/lookup-self" { capabilities = ["read"] }')
        return desk._token_file(create_token(desk.cluster, ["restore"]))

    auth = desk.prepare(later, login_first=False)
    restored = desk.restore(auth)
    assert desk.data() == "old"
    assert [warning for warning in restored.warnings if "were not compared" in warning]


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_backup_of_before_a_rekey(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """It needs an explicit option; then the old key shares are valid, and the message says so."""
    desk = desk_of(name, 1)
    cluster = desk.cluster
    auth = desk.prepare(LOGINS["root"])
    old_key = cluster.unseal_key
    cluster.unseal_key = rekey(cluster)
    with pytest.raises(OtherKeysError, match="a rekey"):
        desk.restore(auth, force=True)
    assert desk.data() == "new"
    restored = desk.restore(auth, force=True, accept_other_keys=True)
    assert (
        "after the next restart, only the unseal keys from the time of the backup" in restored.next_steps[0]
    )
    cluster.kill(cluster.nodes[0])
    cluster.unseal_key = old_key
    assert desk.data() == "old"


def rekey(cluster: RaftCluster) -> str:
    """Create a new unseal key; return it."""
    shares = {"secret_shares": 1, "secret_threshold": 1}
    kind = "rotate/root" if cluster.program.is_openbao else "rekey"
    begun = cluster.ask("POST", f"sys/{kind}/init", shares)
    nonce = (begun.get("data") or begun)["nonce"]
    done = cluster.ask("POST", f"sys/{kind}/update", {"key": cluster.unseal_key, "nonce": nonce})
    key: str = (done.get("data") or done)["keys_base64"][0]
    return key


def test_one_address_of_three_whose_node_steps_down(desk_of: Callable[[str, int], Desk]) -> None:
    """The new leader's address is not given: a standby of OpenBao forwards the requests."""
    desk = desk_of(OPENBAO, 3)
    auth = desk.prepare(LOGINS["approle"])
    address = desk.cluster.leader().url
    desk.accepted = lambda: _step_down_when_restored(desk, address)
    restored = desk.restore(auth, addresses=(address,))
    assert desk.data() == "old"
    assert restored.leader.address == address
    assert "records of the backup" in restored.evidence
    assert desk.proposal.nodes_in_words == "3 nodes, of which 1 given"


def test_a_standby_of_vault_redirects_to_an_address_that_was_not_given(
    desk_of: Callable[[str, int], Desk],
) -> None:
    """No token is sent there, so the outcome is unknown. With all addresses it is found out."""
    desk = desk_of(VAULT, 3)
    auth = desk.prepare(LOGINS["approle"])
    given = (desk.cluster.leader().url,)
    desk.accepted = lambda: _step_down_when_restored(desk, *given)
    why = "although the server has settled .* take a snapshot of .* 307 Temporary Redirect"
    with pytest.raises(RestoreUnknownError, match=why):
        desk.restore(auth, addresses=given)
    assert desk.data() == "old"
    assert desk.find_out(desk.root()) == "old"


def _step_down_when_restored(desk: Desk, address: str) -> None:
    """The leader steps down as soon as it has the backup's data. The restore waits, or it might end first."""
    wait_until("the old value", desk.data, equals="old", seconds=60, every=0.1)
    old = desk.cluster.leader()
    if old.url == address:  # on a busy machine, the restore itself may have caused an election
        desk.cluster.step_down()
        wait_until("another leader", lambda: desk.cluster.find_leader() not in (None, old), seconds=60)


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A separate file system of 96 MiB."""
    folder = tmp_path / "disk"
    folder.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={96 << 20}", "none", str(folder)]
    if os.geteuid() != 0 or subprocess.run(mount, check=False, capture_output=True).returncode != 0:
        pytest.skip("no right to mount a small disk; the fake stands for it, sealed by its own failure")
    yield folder
    subprocess.run(["umount", str(folder)], check=True)


@pytest.mark.parametrize("name", [OPENBAO])
def test_the_disk_is_full(small_disk: Path, tmp_path: Path, authority: Authority, name: str) -> None:
    """The server seals itself while it applies the snapshot: that does not count as a restore."""
    with RaftCluster(small_disk, program(name), authority=authority) as cluster:
        desk = Desk(tmp_path, cluster)
        cluster.fill(12 << 20)
        auth = desk.prepare(LOGINS["approle"])
        filler = small_disk / "filler"
        filler.write_bytes(bytes(shutil.disk_usage(small_disk).free - (4 << 20)))
        with pytest.raises(RestoreUnknownError, match="it failed while it applied the snapshot") as caught:
            desk.restore(auth)
        assert "its log says why" in caught.value.hint
        filler.unlink()
        cluster.kill(cluster.nodes[0])
        assert desk.data() == "new"
        assert desk.find_out(desk.root()) == "new"


def _said(desk: Desk, auth: Auth) -> str:
    """Which data the server has, according to the restore."""
    try:
        desk.restore(auth)
    except RestoreNotAppliedError:
        return "new"
    return "old"
