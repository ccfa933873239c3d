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
from tests.servers.restore.desk import RULES, RestoreSite, quietly

from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.restore import OtherKeysError, RestoreNotAppliedError, RestoreUnknownError
from bao_backup.flows.restore.session import RestoreRetryPolicy

pytestmark = pytest.mark.servers

LOGINS: dict[str, Callable[[RestoreSite], Auth]] = {
    "root": lambda restore_site: restore_site.root(),
    "periodic": lambda restore_site: restore_site.token(period="1h"),
    "approle": lambda restore_site: restore_site.approle(),
    "short": lambda restore_site: restore_site.short_approle(),
    "few uses": lambda restore_site: restore_site.approle(token_num_uses=6),
    "batch": lambda restore_site: restore_site.approle(token_type="batch", token_num_uses=0),
    "no default policy": lambda restore_site: restore_site.approle(token_no_default_policy=True),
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
def test_restored(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, count: int, login: str
) -> None:
    """Without faults: known with every login, by the records, and without a doubt."""
    restore_site = restore_site_of(name, count)
    auth = restore_site.prepare(LOGINS[login])
    restored = restore_site.restore(auth)
    assert restore_site.data() == "old"
    assert "records of the backup; the server itself changed the other" in restored.evidence
    assert restore_site.cluster.read_secret("since") is None
    unable = ("cannot look up", "was not revoked") if login == "no default policy" else ()
    assert [warning for warning in restored.warnings if not any(each in warning for each in unable)] == []
    assert restore_site.find_out(restore_site.root()) == "old"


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
def test_the_leader_dies(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, login: str, seconds: float
) -> None:
    """The report matches the next leader's data, even if it is requested later."""
    restore_site = restore_site_of(name, 3)
    auth = restore_site.prepare(LOGINS[login])
    leader = restore_site.cluster.leader()

    def die() -> None:
        time.sleep(seconds)
        restore_site.cluster.kill(leader)

    restore_site.accepted = die
    reported = _reported_data(restore_site, auth)
    assert reported == restore_site.data()
    assert restore_site.find_out(restore_site.root()) == restore_site.data()


@pytest.mark.parametrize(("name", "seconds"), [(OPENBAO, 0), (OPENBAO, 2), (VAULT, 0.3)])
def test_a_single_node_dies_and_is_started_again(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, seconds: float
) -> None:
    """Sealed after the start, with the same keys: its data is unknown at first, and is found out."""
    restore_site = restore_site_of(name, 1)
    auth = restore_site.prepare(LOGINS["approle"])
    node = restore_site.cluster.nodes[0]

    def die() -> None:
        time.sleep(seconds)
        restore_site.cluster.kill(node)
        node.start()

    restore_site.accepted = die
    with pytest.raises(RestoreUnknownError, match="is sealed") as caught:
        restore_site.restore(auth)
    assert "unseal it, then check which data the server has" in caught.value.hint
    data = restore_site.data()
    assert restore_site.find_out(restore_site.root()) == data


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_the_leader_is_sealed_by_a_person(
    restore_site_of: Callable[[str, int], RestoreSite], name: str
) -> None:
    """Another one leads then."""
    restore_site = restore_site_of(name, 3)
    auth = restore_site.prepare(LOGINS["approle"])
    leader = restore_site.cluster.leader()

    def seal() -> None:
        threading.Thread(
            target=lambda: quietly(lambda: restore_site.cluster.seal(leader)), daemon=True
        ).start()

    restore_site.accepted = seal
    restore_site.retry = RestoreRetryPolicy()  # the usual pauses, which leave time for an election
    assert _reported_data(restore_site, auth) == restore_site.data()


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_no_login_survives(restore_site_of: Callable[[str, int], RestoreSite], name: str) -> None:
    """A role created after the backup: the missing login shows the restore, with a doubt."""
    restore_site = restore_site_of(name, 1)

    def later(restore_site: RestoreSite) -> Auth:
        restore_site.cluster.policy(
            "restore", RULES + 'path "auth/token/lookup-self" { capabilities = ["read"] }'
        )
        return restore_site._token_file(create_token(restore_site.cluster, ["restore"]))

    auth = restore_site.prepare(later, login_first=False)
    restored = restore_site.restore(auth)
    assert restore_site.data() == "old"
    assert [warning for warning in restored.warnings if "were not compared" in warning]


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_backup_of_before_a_rekey(restore_site_of: Callable[[str, int], RestoreSite], name: str) -> None:
    """It needs an explicit option; then the old key shares are valid, and the message says so."""
    restore_site = restore_site_of(name, 1)
    cluster = restore_site.cluster
    auth = restore_site.prepare(LOGINS["root"])
    old_key = cluster.unseal_key
    cluster.unseal_key = rekey(cluster)
    with pytest.raises(OtherKeysError, match="a rekey"):
        restore_site.restore(auth, force=True)
    assert restore_site.data() == "new"
    restored = restore_site.restore(auth, force=True, accept_other_keys=True)
    assert (
        "after the next restart, only the unseal keys from the time of the backup" in restored.next_steps[0]
    )
    cluster.kill(cluster.nodes[0])
    cluster.unseal_key = old_key
    assert restore_site.data() == "old"


def rekey(cluster: RaftCluster) -> str:
    """Create a new unseal key; return it."""
    shares = {"secret_shares": 1, "secret_threshold": 1}
    kind = "rotate/root" if cluster.program.is_openbao else "rekey"
    begun = cluster.call_api("POST", f"sys/{kind}/init", shares)
    nonce = (begun.get("data") or begun)["nonce"]
    done = cluster.call_api("POST", f"sys/{kind}/update", {"key": cluster.unseal_key, "nonce": nonce})
    key: str = (done.get("data") or done)["keys_base64"][0]
    return key


def test_one_address_of_three_whose_node_steps_down(
    restore_site_of: Callable[[str, int], RestoreSite],
) -> None:
    """The new leader's address is not given: a standby of OpenBao forwards the requests."""
    restore_site = restore_site_of(OPENBAO, 3)
    auth = restore_site.prepare(LOGINS["approle"])
    address = restore_site.cluster.leader().url
    restore_site.accepted = lambda: _step_down_when_restored(restore_site, address)
    restored = restore_site.restore(auth, addresses=(address,))
    assert restore_site.data() == "old"
    assert restored.leader.address == address
    assert "records of the backup" in restored.evidence
    assert restore_site.proposal.nodes_in_words == "3 nodes, of which 1 given"


def test_a_standby_of_vault_redirects_to_an_address_that_was_not_given(
    restore_site_of: Callable[[str, int], RestoreSite],
) -> None:
    """No token is sent there, so the outcome is unknown. With all addresses it is found out."""
    restore_site = restore_site_of(VAULT, 3)
    auth = restore_site.prepare(LOGINS["approle"])
    given = (restore_site.cluster.leader().url,)
    restore_site.accepted = lambda: _step_down_when_restored(restore_site, *given)
    why = "although the server has settled .* take a snapshot of .* 307 Temporary Redirect"
    with pytest.raises(RestoreUnknownError, match=why):
        restore_site.restore(auth, addresses=given)
    assert restore_site.data() == "old"
    assert restore_site.find_out(restore_site.root()) == "old"


def _step_down_when_restored(restore_site: RestoreSite, address: str) -> None:
    """The leader steps down as soon as it has the backup's data. The restore waits, or it might end first."""
    wait_until("the old value", restore_site.data, equals="old", seconds=60, every=0.1)
    old = restore_site.cluster.leader()
    if old.url == address:  # on a busy machine, the restore itself may have caused an election
        restore_site.cluster.step_down()
        wait_until(
            "another leader", lambda: restore_site.cluster.find_leader() not in (None, old), seconds=60
        )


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
        restore_site = RestoreSite(tmp_path, cluster)
        cluster.fill(12 << 20)
        auth = restore_site.prepare(LOGINS["approle"])
        filler = small_disk / "filler"
        filler.write_bytes(bytes(shutil.disk_usage(small_disk).free - (4 << 20)))
        with pytest.raises(RestoreUnknownError, match="it failed while it applied the snapshot") as caught:
            restore_site.restore(auth)
        assert "its log says why" in caught.value.hint
        filler.unlink()
        cluster.kill(cluster.nodes[0])
        assert restore_site.data() == "new"
        assert restore_site.find_out(restore_site.root()) == "new"


def _reported_data(restore_site: RestoreSite, auth: Auth) -> str:
    """Which data the server has, according to the restore."""
    try:
        restore_site.restore(auth)
    except RestoreNotAppliedError:
        return "new"
    return "old"
