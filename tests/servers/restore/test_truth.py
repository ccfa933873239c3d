"""A restore's report, compared with the data that real servers have afterwards.

The simulation has the complete matrix (tests/flows/restore/test_truth.py); here real servers run, OpenBao
2.7.2 and Vault: a leader that dies at any moment after it accepted the snapshot, and logins of all kinds.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from tests.flows.runs import run_to
from tests.flows.site import Listener
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import AppRole, create_token, enable_approle
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT, program
from tests.harness.process import wait_until
from tests.harness.proxies.tcp_proxy import TcpProxy

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.restore import OtherKeysError, RestoreNotAppliedError, RestoreUnknownError
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.flows.backup.run import BackupFlow
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.find_out import find_out
from bao_backup.flows.restore.run import RestoreFlow
from bao_backup.flows.restore.server import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.testing.store import MemoryStore

pytestmark = pytest.mark.servers

RULES = """
path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }
path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }
path "sys/storage/raft/configuration" { capabilities = ["read"] }
"""
PREFIX = "default/prod"
PLACE = BackupLocation(target=Target(bucket="bucket"), prefix=PREFIX)
#: How long a restore may go on looking; every case here is known sooner.
RETRY = RestoreRetryPolicy(settle_wait=90)


class Desk:
    """A cluster, its backup of the value "old", and restores of it while the value is "new"."""

    def __init__(self, folder: Path, cluster: RaftCluster) -> None:
        self.folder = folder
        self.cluster = cluster
        self.store = MemoryStore()
        self.reporter = Listener()
        self.key = f"{PREFIX}/2026-11-22T02-00-00Z-00000001.snap"
        self.safety_key = ""
        #: What the newest restore was going to do.
        self.proposal: Proposal | None = None
        #: Done when the server has answered that it takes the snapshot.
        self.accepted: Callable[[], None] = lambda: None

    # --- logins --------------------------------------------------------------------------------

    def root(self) -> Auth:
        """The root token, which is configured, and older than any backup."""
        return self._token_file(self.cluster.root_token)

    def token(self, **parameters: Any) -> Auth:
        """A configured token of the policy."""
        self.cluster.policy("restore", RULES)
        return self._token_file(create_token(self.cluster, ["restore"], **parameters))

    def approle(self, **parameters: Any) -> Auth:
        """A login that each restore obtains again; `parameters` are the role's."""
        self.cluster.policy("restore", RULES)
        role = enable_approle(self.cluster, ["restore"], role="restore")
        usual = {"token_ttl": 0, "token_num_uses": 0, "token_type": "default"}
        self.cluster.ask("POST", "auth/approle/role/restore", usual | parameters)
        return self._role_files(role)

    def _token_file(self, token: str) -> Auth:
        file = self.folder / "token"
        file.write_text(token)
        return Auth(method=AuthMethod.TOKEN, file=str(file))

    def _role_files(self, role: AppRole) -> Auth:
        folder = self.folder / "approle"
        folder.mkdir(exist_ok=True)
        (folder / "role_id").write_text(role.role_id)
        (folder / "secret_id").write_text(role.secret_id)
        return Auth(method=AuthMethod.APPROLE, file=str(folder))

    # --- what is done --------------------------------------------------------------------------

    def prepare(self, login: Callable[[Desk], Auth], *, login_first: bool = True) -> Auth:
        """A backup of "old"; then the value is "new"."""
        auth = login(self) if login_first else self.root()
        self.cluster.write_secret("value", {"value": "old"})
        self.back_up(auth)
        self.cluster.write_secret("value", {"value": "new"})
        self.cluster.write_secret("since", {"value": "new"})
        return auth if login_first else login(self)

    def back_up(self, auth: Auth) -> None:
        """Make a backup of the cluster's current data."""
        order = run_to(self.key)
        BackupFlow(
            order,
            bao=self._bao(auth),
            store=self.store,
            context=RunContext(SystemClock(), Cancellation(SystemClock()), self.reporter),
        ).take()

    def restore(self, auth: Auth, **changes: Any) -> CompletedRestore:
        """The backup into the cluster."""
        addresses = changes.pop("addresses", None)
        safety = changes.pop("safety", PLACE)
        retry = changes.pop("retry", RETRY)
        settings = RestoreSettings(
            namespace="default",
            name="prod",
            bao=self._settings(auth, addresses),
            choice=BackupChoice(key=self.key),
            source=PLACE,
            safety=safety,
            **changes,
        )
        bao = _Watched(self, settings.bao)
        with RestoreFlow(
            settings,
            bao=bao,
            source=self.store,
            safety=self.store if safety else None,
            context=RunContext(SystemClock(), Cancellation(SystemClock(), 240), self.reporter),
            retry=retry,
        ) as flow:
            try:
                self.proposal = flow.prove()
                return flow.carry_out(self.proposal)
            finally:
                self.safety_key = flow.safety_key

    def find_out(self, auth: Auth) -> str:
        """Which data the cluster has, as the command reports afterwards."""
        settings = RestoreSettings(
            namespace="default",
            name="prod",
            bao=self._settings(auth),
            choice=BackupChoice(key=self.key),
            source=PLACE,
            safety=PLACE,
        )
        try:
            find_out(
                settings,
                self.safety_key,
                bao=self._bao(auth),
                source=self.store,
                safety=self.store,
                context=RunContext(SystemClock(), Cancellation(SystemClock(), 120), self.reporter),
            )
        except RestoreNotAppliedError:
            return "new"
        return "old"

    def data(self) -> str:
        """The stored value, as soon as an unsealed leader returns it."""
        found: list[str] = []

        def read() -> bool:
            try:
                self.cluster.heal()
                value = self.cluster.read_secret("value") or {}
                found.append(value["value"])
            except (HarnessError, KeyError):
                return False
            return True

        wait_until("the value", read, seconds=60, every=0.5)
        return found[-1]

    def _bao(self, auth: Auth) -> HttpBao:
        return HttpBao(self._settings(auth))

    def _settings(self, auth: Auth, addresses: tuple[str, ...] | None = None) -> ServerAccess:
        return ServerAccess(
            connection=ConnectionSpec(
                addresses=addresses or tuple(self.cluster.addresses), ca_file=str(self.cluster.ca_file or "")
            ),
            auth=auth,
        )


class _Watched(HttpBao):
    """A client that notifies the desk when the server has accepted the snapshot."""

    def __init__(self, desk: Desk, settings: ServerAccess) -> None:
        super().__init__(settings)
        self._desk = desk

    def restore(self, *arguments: Any, **more: Any) -> None:
        super().restore(*arguments, **more)
        self._desk.accepted()


LOGINS: dict[str, Callable[[Desk], Auth]] = {
    "root": lambda desk: desk.root(),
    "periodic": lambda desk: desk.token(period="1h"),
    "approle": lambda desk: desk.approle(),
    "short": lambda desk: desk.approle(token_ttl="5s"),
    "few uses": lambda desk: desk.approle(token_num_uses=6),
    "batch": lambda desk: desk.approle(token_type="batch", token_num_uses=0),
    "no default policy": lambda desk: desk.approle(token_no_default_policy=True),
}


@pytest.fixture
def desk_of(
    tmp_path: Path, servers_folder: Path, authority: Authority, _own: dict[tuple[str, int], RaftCluster]
) -> Callable[[str, int], Desk]:
    """A desk at a cluster of that program with this many healthy nodes."""

    def give(name: str, count: int) -> Desk:
        if (name, count) not in _own:
            folder = servers_folder / f"truth-{name.replace(' ', '-')}-of-{count}"
            cluster = RaftCluster(folder, program(name), count=count, authority=authority)
            cluster.__enter__()
            _own[name, count] = cluster
        _own[name, count].settle()
        return Desk(tmp_path, _own[name, count])

    return give


@pytest.fixture(scope="module")
def _own() -> Iterator[dict[tuple[str, int], RaftCluster]]:
    """Clusters that only these tests restore into."""
    running: dict[tuple[str, int], RaftCluster] = {}
    try:
        yield running
    finally:
        for cluster in running.values():
            cluster.stop()


@pytest.mark.parametrize(
    ("name", "count", "login"),
    [
        *((OPENBAO, 1, login) for login in LOGINS),
        (OPENBAO, 3, "few uses"),
        (OPENBAO_BEFORE, 1, "few uses"),
        (VAULT, 1, "root"),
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
    assert not [warning for warning in restored.warnings if "compared" in warning]
    assert desk.find_out(desk.root()) == "old"


@pytest.mark.parametrize(
    ("name", "login", "seconds"),
    [
        (OPENBAO, "short", 0),
        (OPENBAO, "few uses", 0),
        (OPENBAO, "root", 0.3),
        (OPENBAO, "short", 0.3),
        (OPENBAO, "batch", 2.5),
        (VAULT, "few uses", 0),
        (VAULT, "short", 0.3),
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


@pytest.mark.parametrize(
    ("name", "seconds"), [(OPENBAO, 0), (OPENBAO, 0.3), (OPENBAO, 2), (VAULT, 0), (VAULT, 2)]
)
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
    assert "unseal it, then find out" in caught.value.hint
    data = desk.data()
    assert desk.find_out(desk.root()) == data


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_the_leader_is_sealed_by_a_person(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """Another one leads then."""
    desk = desk_of(name, 3)
    auth = desk.prepare(LOGINS["approle"])
    leader = desk.cluster.leader()

    def seal() -> None:
        threading.Thread(target=lambda: _quietly(lambda: desk.cluster.seal(leader)), daemon=True).start()

    desk.accepted = seal
    assert _said(desk, auth) == desk.data()


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_somebody_writes_meanwhile(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """Records that were written since do not hide the backup's."""
    desk = desk_of(name, 1)
    auth = desk.prepare(LOGINS["root"])
    ended = threading.Event()

    def write() -> None:
        number = 0
        while not ended.wait(0.05):
            number += 1
            _quietly(lambda: desk.cluster.write_secret(f"meanwhile/{number}", {"value": "x"}))  # noqa: B023

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        desk.restore(auth)
    finally:
        ended.set()
        thread.join()
    assert desk.data() == "old"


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
    with pytest.raises(OtherKeysError, match="a rekey since"):
        desk.restore(auth, force=True)
    assert desk.data() == "new"
    restored = desk.restore(auth, force=True, accept_other_keys=True)
    assert "from the next start on only the unseal keys of the time of the backup" in restored.next_steps[0]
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


@pytest.mark.parametrize("name", [OPENBAO])
def test_one_address_of_three(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """The summary says how many nodes are overwritten, even if only one address is given."""
    desk = desk_of(name, 3)
    auth = desk.prepare(LOGINS["root"])
    restored = desk.restore(auth, addresses=(desk.cluster.leader().url,))
    assert desk.data() == "old"
    assert restored.leader.address
    assert desk.proposal is not None
    assert desk.proposal.nodes_in_words == "3 nodes, of which 1 given"


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_load_balancer(desk_of: Callable[[str, int], Desk], name: str) -> None:
    """One address leads to three nodes in turn: each time the leader gets the snapshot, and no standby."""
    desk = desk_of(name, 3)
    for _ in range(3):  # the turn begins at another node each time
        auth = desk.prepare(LOGINS["root"])
        with TcpProxy(*desk.cluster.addresses) as balancer:
            desk.restore(auth, addresses=(balancer.url,))
        assert desk.data() == "old"
        assert all(node.unsealed for node in desk.cluster.nodes)


def test_one_address_of_three_whose_node_steps_down(desk_of: Callable[[str, int], Desk]) -> None:
    """The new leader's address is not given: a standby of OpenBao forwards the requests."""
    desk = desk_of(OPENBAO, 3)
    auth = desk.prepare(LOGINS["approle"])
    address = desk.cluster.leader().url
    with _steps_down_when_restored(desk):
        restored = desk.restore(auth, addresses=(address,))
    assert desk.data() == "old"
    assert restored.leader.address == address
    assert "records of the backup" in restored.evidence


def test_a_standby_of_vault_redirects_to_an_address_that_was_not_given(
    desk_of: Callable[[str, int], Desk],
) -> None:
    """No token is sent there, so the outcome is unknown. With all addresses it is found out."""
    desk = desk_of(VAULT, 3)
    auth = desk.prepare(LOGINS["approle"])
    given = (desk.cluster.leader().url,)
    with (
        _steps_down_when_restored(desk),
        pytest.raises(RestoreUnknownError, match=r"read the snapshot of .* 307 Temporary Redirect"),
    ):
        desk.restore(auth, addresses=given, retry=RestoreRetryPolicy(settle_wait=45))
    assert desk.data() == "old"
    assert desk.find_out(desk.root()) == "old"


@contextmanager
def _steps_down_when_restored(desk: Desk) -> Iterator[None]:
    """The leader steps down as soon as it has the backup's data."""

    def step_down() -> None:
        wait_until("the old value", lambda: desk.data() == "old", seconds=60, every=0.1)
        desk.cluster.step_down()

    stepping = threading.Thread(target=step_down)
    desk.accepted = stepping.start
    yield
    stepping.join()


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


def _quietly(act: Callable[[], object]) -> None:
    """Do it; a server that does not answer at the moment is not a failure of the test."""
    try:
        act()
    except (HarnessError, BaoBackupError, OSError):
        return
