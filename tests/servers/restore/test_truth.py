"""A restore's reported outcome, compared with the data that real servers have afterwards.

The simulation in tests/flows/restore/test_truth.py covers the full matrix. These tests use real OpenBao and
Vault servers, with each kind of login, and with a leader that dies at various times after it has accepted the
snapshot. Servers under load are in test_truth_in_use.py.
"""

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
def test_a_restore_without_faults_is_confirmed_by_comparing_server_and_backup_records(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, count: int, login: str
) -> None:
    """This holds for periodic, batch and limited-use tokens, and for one that is revoked after the upload.

    The only warnings allowed are for a token without the default policy, which cannot look up or revoke
    itself.
    """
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
def test_if_the_leader_dies_after_the_upload_the_outcome_matches_the_next_leader(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, login: str, seconds: float
) -> None:
    """The restore reports success exactly if the next leader has the backup's data.

    A later `find_out` also reports the data that the cluster really has.
    """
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
def test_a_single_node_that_restarts_sealed_makes_the_outcome_unknown_until_unsealed(
    restore_site_of: Callable[[str, int], RestoreSite], name: str, seconds: float
) -> None:
    """The node is killed and restarted after it has accepted a restore's snapshot.

    Once it is unsealed, `find_out` reports the data that it really has.
    """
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
def test_if_the_leader_is_sealed_after_the_upload_the_outcome_matches_the_data(
    restore_site_of: Callable[[str, int], RestoreSite], name: str
) -> None:
    """The restore reports success if the cluster ends up with the backup's data, and "not applied" if not."""
    restore_site = restore_site_of(name, 3)
    auth = restore_site.prepare(LOGINS["approle"])
    leader = restore_site.cluster.leader()

    def seal() -> None:
        threading.Thread(
            target=lambda: quietly(lambda: restore_site.cluster.seal(leader)), daemon=True
        ).start()

    restore_site.accepted = seal
    restore_site.retry = RestoreRetryPolicy()  # the default pauses leave time for an election
    assert _reported_data(restore_site, auth) == restore_site.data()


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_restore_that_erases_its_own_login_succeeds_with_a_not_compared_warning(
    restore_site_of: Callable[[str, int], RestoreSite], name: str
) -> None:
    """The restore's token is newer than the backup, so afterwards it cannot read records to compare them."""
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
def test_a_backup_from_before_a_rekey_needs_accept_other_keys_and_the_old_key(
    restore_site_of: Callable[[str, int], RestoreSite], name: str
) -> None:
    """The result says that only the old unseal keys work after the next restart."""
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
    """Rekey the cluster, and return the new unseal key."""
    shares = {"secret_shares": 1, "secret_threshold": 1}
    kind = "rotate/root" if cluster.program.is_openbao else "rekey"
    begun = cluster.call_api("POST", f"sys/{kind}/init", shares)
    nonce = (begun.get("data") or begun)["nonce"]
    done = cluster.call_api("POST", f"sys/{kind}/update", {"key": cluster.unseal_key, "nonce": nonce})
    key: str = (done.get("data") or done)["keys_base64"][0]
    return key


def test_a_restore_via_one_openbao_address_succeeds_after_that_leader_steps_down(
    restore_site_of: Callable[[str, int], RestoreSite],
) -> None:
    """The new leader's address is not given, but an OpenBao standby forwards the requests."""
    restore_site = restore_site_of(OPENBAO, 3)
    auth = restore_site.prepare(LOGINS["approle"])
    address = restore_site.cluster.leader().url
    restore_site.accepted = lambda: _step_down_when_restored(restore_site, address)
    restored = restore_site.restore(auth, addresses=(address,))
    assert restore_site.data() == "old"
    assert restored.leader.address == address
    assert "records of the backup" in restored.evidence
    assert restore_site.proposal.nodes_in_words == "3 nodes, of which 1 given"


def test_the_outcome_is_unknown_if_a_vault_standby_redirects_to_an_unlisted_address(
    restore_site_of: Callable[[str, int], RestoreSite],
) -> None:
    """The only node whose address was given to the restore steps down after the upload.

    The client does not follow the redirect, since that would send the token to another address. With all
    addresses, `find_out` confirms the restore.
    """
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
    """Make the leader step down once it has the backup's data.

    This blocks the restore, which might otherwise finish first.
    """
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
def test_a_server_that_seals_itself_on_a_full_disk_gives_an_unknown_outcome(
    small_disk: Path, tmp_path: Path, authority: Authority, name: str
) -> None:
    """The disk fills up during a restore.

    Once restarted, the server has its former data, as `find_out` says.
    """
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
    """Run a restore, and return the data that it reports the server to have: "old" or "new"."""
    try:
        restore_site.restore(auth)
    except RestoreNotAppliedError:
        return "new"
    return "old"
