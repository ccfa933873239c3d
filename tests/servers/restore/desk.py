"""Runs the restore flow against a real cluster, with the backups in an in-memory store."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.fakes.store import MemoryStore
from tests.flows.runs import run_to
from tests.flows.site import Listener
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import AppRole, create_token, enable_approle
from tests.harness.process import wait_until

from bao_backup.adapters.openbao import HttpBao
from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.restore import RestoreNotAppliedError
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.flows.backup.run import BackupFlow
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.find_out import find_out
from bao_backup.flows.restore.run import RestoreFlow
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext

RULES = """
path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }
path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }
path "sys/storage/raft/configuration" { capabilities = ["read"] }
"""
PREFIX = "default/prod"
PLACE = BackupLocation(target=Target(bucket="bucket"), prefix=PREFIX)
#: No test should reach this timeout. On a busy machine, each of up to 30 samples of a standby takes 5 s.
RETRY = RestoreRetryPolicy(pause=0.4, settle_wait=400)


class RestoreSite:
    """A cluster with a backup in which a value is "old". It is restored when the value is "new"."""

    def __init__(self, folder: Path, cluster: RaftCluster) -> None:
        self.folder = folder
        self.cluster = cluster
        self.store = MemoryStore()
        self.reporter = Listener()
        self.key = f"{PREFIX}/2020-11-22T02-00-00Z-00000001.snap"
        self.safety_key = ""
        self.retry = RETRY
        self._slots = 0
        #: The proposal of the latest restore.
        self.proposal: Proposal | None = None
        #: Called when the server has accepted the snapshot.
        self.accepted: Callable[[], None] = lambda: None
        #: Whether the AppRole's tokens are revoked right after that.
        self.ends_tokens = False

    # --- logins --------------------------------------------------------------------------------

    def root(self) -> Auth:
        """Return a login with the root token, which is older than any backup."""
        return self._token_file(self.cluster.root_token)

    def token(self, **parameters: Any) -> Auth:
        """Return a login with a fixed token that has the restore policy."""
        self.cluster.policy("restore", RULES)
        return self._token_file(create_token(self.cluster, ["restore"], **parameters))

    def approle(self, **parameters: Any) -> Auth:
        """Return an AppRole login, so each restore gets a new token. `parameters` configure the role."""
        self.cluster.policy("restore", RULES)
        role = enable_approle(self.cluster, ["restore"], role="restore")
        usual = {"token_ttl": 0, "token_num_uses": 0, "token_type": "default"}
        self.cluster.call_api("POST", "auth/approle/role/restore", usual | parameters)
        return self._role_files(role)

    def short_approle(self) -> Auth:
        """Return an AppRole login whose token is revoked once the server has the snapshot.

        This simulates expiry. On a busy machine, a short TTL would run out before the snapshot is sent.
        """
        self.ends_tokens = True
        return self.approle()

    def end_tokens(self) -> None:
        """Revoke all tokens of the AppRole, as soon as there is a leader."""

        def revoke() -> None:
            self.cluster.call_api("PUT", "sys/leases/revoke-prefix/auth/approle/login")

        wait_until("the revocation", lambda: quietly(revoke), seconds=60, every=0.2)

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

    # --- actions ---

    def prepare(self, login: Callable[[RestoreSite], Auth], *, login_first: bool = True) -> Auth:
        """Back up the value "old", then write "new". Return the login, created before or after the backup."""
        auth = login(self) if login_first else self.root()
        self.cluster.write_secret("value", {"value": "old"})
        self.cluster.call_api("DELETE", "secret/since")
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

    def back_up_next(self) -> str:
        """Take a backup for a later slot, make it the current `key`, and return that key."""
        self._slots += 1
        self.key = f"{PREFIX}/2020-11-22T03-{self._slots:02}-00Z-00000001.snap"
        self.back_up(self.root())
        return self.key

    def restore(self, auth: Auth, **changes: Any) -> CompletedRestore:
        """Restore the current backup into the cluster."""
        with self._flow(auth, **changes) as flow:
            try:
                self.proposal = flow.prepare()
                return flow.execute(self.proposal)
            finally:
                self.safety_key = flow.safety_key

    def propose(self, auth: Auth) -> Proposal:
        """Return the proposal that a restore would ask the user to confirm."""
        with self._flow(auth) as flow:
            return flow.prepare()

    def _flow(self, auth: Auth, **changes: Any) -> RestoreFlow:
        addresses = changes.pop("addresses", None)
        safety = changes.pop("safety", PLACE)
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
        return RestoreFlow(
            settings,
            bao=bao,
            source=self.store,
            safety=self.store if safety else None,
            context=RunContext(SystemClock(), Cancellation(SystemClock(), 600), self.reporter),
            retry=self.retry,
        )

    def find_out(self, auth: Auth) -> str:
        """Return "old" or "new": the data that `find_out` concludes the cluster has after a restore."""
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
                context=RunContext(SystemClock(), Cancellation(SystemClock(), 600), self.reporter),
            )
        except RestoreNotAppliedError:
            return "new"
        return "old"

    def data(self) -> str:
        """Return the stored value, as soon as an unsealed leader serves it."""
        found: list[str] = []

        def read() -> bool:
            try:
                self.cluster.heal()
                value = self.cluster.read_secret("value") or {}
                found.append(value["value"])
            except HarnessError, KeyError:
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
    """A client that notifies the `RestoreSite` when the server has accepted the snapshot."""

    def __init__(self, restore_site: RestoreSite, settings: ServerAccess) -> None:
        super().__init__(settings)
        self._restore_site = restore_site

    def restore(self, *arguments: Any, **more: Any) -> None:
        super().restore(*arguments, **more)
        self._restore_site.accepted()
        if self._restore_site.ends_tokens:
            self._restore_site.end_tokens()


def quietly(act: Callable[[], object]) -> bool:
    """Call `act`, and return whether it succeeded. An unavailable server does not fail the test."""
    try:
        act()
    except HarnessError, BaoBackupError, OSError:
        return False
    return True
