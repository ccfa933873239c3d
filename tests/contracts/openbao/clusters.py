"""The clusters against which the `Bao` contract is tested."""

from abc import ABC, abstractmethod
from enum import StrEnum
from functools import cache
from hashlib import sha256
from pathlib import Path
from random import Random

from tests.fakes.server import BaoFault, MemoryBao, MemoryCluster, MemorySnapshot, NodeState
from tests.fakes.server.cluster import FORCE_PATH, MARKER_PATH, RESTORE_PATH
from tests.harness.certificates import Authority
from tests.harness.client import request
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import (
    TokenIssuer,
    allow_snapshots,
    create_token,
    enable_approle,
    enable_jwt,
    enable_userpass,
)
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.devserver.archive import take_snapshot
from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.ports import Bao, SnapshotStream

#: The auth methods whose credential is a single file, and that file's name.
FILES = {AuthMethod.TOKEN: "token", AuthMethod.JWT: "jwt", AuthMethod.KUBERNETES: "jwt"}
#: A byte offset beyond the TLS handshake and HTTP headers, but before the end of any snapshot.
INTO_THE_ARCHIVE = 10_000


class Rights(StrEnum):
    """What the credentials permit."""

    GOOD = "good"
    WRONG = "wrong"
    #: Valid, but without permission to read snapshots.
    WEAK = "weak"
    #: Valid, with permission to restore as well.
    RESTORE = "restore"
    #: Valid, but without any permission, not even to look up their own token.
    BARE = "bare"


class Cluster(ABC):
    """A cluster with a leader, and the controls that a test needs besides the `Bao` port."""

    addresses: tuple[str, ...]

    @abstractmethod
    def open(self, method: AuthMethod = AuthMethod.USERPASS, rights: Rights = Rights.GOOD) -> Bao:
        """Return a `Bao` that logs in with this auth method and these permissions."""

    def open_batch(self) -> Bao | None:
        """Return a `Bao` whose login obtains a batch token, or None if the server has no batch tokens."""
        return None

    @abstractmethod
    def open_stalling(self, stall_seconds: float) -> Bao:
        """Return a `Bao` with a valid login, whose snapshots stall after the first bytes."""

    @abstractmethod
    def wait_until_stalled(self, stream: SnapshotStream) -> None:
        """Wait until the snapshot stream has stalled."""

    @abstractmethod
    def tokens(self) -> int:
        """Return the number of tokens in the cluster."""

    @abstractmethod
    def write(self, value: str) -> None:
        """Store the test value, so that every later snapshot contains it."""

    @abstractmethod
    def read(self) -> str | None:
        """Return the stored test value, or None if it cannot be read at the moment."""

    @abstractmethod
    def foreign(self, value: str) -> bytes:
        """Return a snapshot that contains `value`, from a cluster with different unseal keys."""

    @abstractmethod
    def unseal_foreign(self) -> None:
        """Unseal all nodes with the foreign cluster's key, and wait for a leader."""

    @abstractmethod
    def step_down(self) -> None:
        """Make the leader step down, and wait until another node leads."""

    @abstractmethod
    def seal(self) -> None:
        """Seal all nodes."""

    @abstractmethod
    def stop(self) -> None:
        """Stop all nodes, so that none responds."""


class InMemory(Cluster):
    """The in-memory fake of a cluster."""

    def __init__(self) -> None:
        self.addresses = ("https://bao-0.test:8200", "https://bao-1.test:8200")
        records = [(b"logical/1/%d" % number, bytes(1000)) for number in range(5000)]
        self.cluster = MemoryCluster(lambda: build_archive(records, level=0), self.addresses)
        self.cluster.forgets_tokens = True
        #: Maps an archive's SHA-256 to the test value in it.
        self._values: dict[str, str] = {}

    def open(self, method: AuthMethod = AuthMethod.USERPASS, rights: Rights = Rights.GOOD) -> Bao:
        self.cluster.accepts_login = rights is not Rights.WRONG
        self.cluster.allows_snapshot = rights not in (Rights.WEAK, Rights.BARE)
        given = {Rights.RESTORE: {"read", "update"}, Rights.GOOD: {"read"}}.get(rights, {"deny"})
        paths = {RESTORE_PATH: frozenset(given), FORCE_PATH: frozenset(given - {"read"} or {"deny"})}
        paths[MARKER_PATH] = frozenset({"update"})
        self.cluster.capabilities = None if rights is Rights.BARE else paths
        self.cluster.allows_lookup = rights is not Rights.BARE
        token = ""
        if method is AuthMethod.TOKEN:
            token = "s.wrong" if rights is Rights.WRONG else self.cluster.grant()
        return MemoryBao(self.cluster, token=token)

    def open_stalling(self, stall_seconds: float) -> Bao:
        fault = BaoFault(method="snapshot", after=INTO_THE_ARCHIVE, stall=True)
        return MemoryBao(self.cluster, [fault], stall_seconds=stall_seconds)

    def wait_until_stalled(self, stream: SnapshotStream) -> None:
        assert isinstance(stream, MemorySnapshot)
        assert stream.stalled.wait(60)

    def tokens(self) -> int:
        return len(self.cluster.tokens)

    def write(self, value: str) -> None:
        archive = self._archive(value)
        self.cluster.archive = lambda: [archive]

    def read(self) -> str | None:
        return self._values.get(sha256(b"".join(self.cluster.archive())).hexdigest())

    def foreign(self, value: str) -> bytes:
        self.cluster.keys_differ = True
        self.cluster.restored_cluster_id = "another"
        return self._archive(value)

    def unseal_foreign(self) -> None:
        self.cluster.set_all(NodeState.STANDBY)
        self.cluster.elect(self.addresses[0])

    def _archive(self, value: str) -> bytes:
        noise = Random(value).randbytes(300_000)
        archive = b"".join(build_archive([(b"logical/1/value", value.encode()), (b"logical/1/n", noise)]))
        self._values[sha256(archive).hexdigest()] = value
        return archive

    def step_down(self) -> None:
        self.cluster.elect(next(each for each in self.addresses if not self.cluster.leads(each)))

    def seal(self) -> None:
        self.cluster.set_all(NodeState.SEALED)

    def stop(self) -> None:
        self.cluster.set_all(NodeState.UNREACHABLE)


class OverHttp(Cluster):
    """A cluster that HttpBao reaches over TLS."""

    def __init__(self, folder: Path, ca_file: Path | None, addresses: tuple[str, ...]) -> None:
        self.addresses = addresses
        self._folder = folder
        self._ca_file = ca_file
        self._proxies: list[TcpProxy] = []

    @abstractmethod
    def credentials(self, method: AuthMethod, rights: Rights) -> dict[str, str]:
        """Return the credential files that the auth method needs, as a mapping of name to content."""

    def open(self, method: AuthMethod = AuthMethod.USERPASS, rights: Rights = Rights.GOOD) -> Bao:
        return HttpBao(self._settings(method, rights, self.addresses))

    def open_stalling(self, stall_seconds: float) -> Bao:
        self._proxies = [TcpProxy(address) for address in self.addresses]
        for proxy in self._proxies:
            proxy.set(ByteFault(ByteFaultKind.STALL, at=INTO_THE_ARCHIVE))
        addresses = tuple(proxy.url for proxy in self._proxies)
        return HttpBao(
            self._settings(AuthMethod.USERPASS, Rights.GOOD, addresses, stall_seconds=stall_seconds)
        )

    def wait_until_stalled(self, stream: SnapshotStream) -> None:
        del stream
        proxies = self._proxies
        wait_until("the stall", lambda: any(proxy.reached.is_set() for proxy in proxies), seconds=10)

    def end(self) -> None:
        """Stop the proxies that the test started."""
        for proxy in self._proxies:
            proxy.stop()

    def _settings(
        self, method: AuthMethod, rights: Rights, addresses: tuple[str, ...], stall_seconds: float = 60.0
    ) -> ServerAccess:
        for name, content in self.credentials(method, rights).items():
            (self._folder / name).write_text(f"{content}\n", encoding="utf-8")
        auth = Auth(method=method, role="backup", file=str(self._folder / FILES.get(method, "")))
        return ServerAccess(
            connection=ConnectionSpec(addresses=addresses, ca_file=str(self._ca_file or "")),
            auth=auth,
            stall_seconds=stall_seconds,
        )


class InDevelopment(OverHttp):
    """Three development servers."""

    def __init__(self, folder: Path, authority: Authority | None) -> None:
        """Start the servers. Without an `authority`, they use plain HTTP."""
        self.cluster = DevelopmentCluster(3, padding=3 << 20)
        self.cluster.apply_seconds = 0.3
        self._other = DevelopmentCluster(padding=1 << 20)
        issued = authority.issue("development") if authority else None
        certificate, key = (issued.certificate, issued.key) if issued else (None, None)
        self.servers = [
            DevelopmentServer(self.cluster, number, port=port, certificate=certificate, key=key)
            for number, port in enumerate(free_ports(3))
        ]
        for server in self.servers:
            server.start()
        ca_file = authority.ca_file if authority else None
        super().__init__(folder, ca_file, tuple(server.address for server in self.servers))
        for mount in ("jwt-operator", "kubernetes"):
            self.cluster.logins.jwts[mount]["backup"] = {"good.json.token"}

    def credentials(self, method: AuthMethod, rights: Rights) -> dict[str, str]:
        good = rights is not Rights.WRONG
        match method:
            case AuthMethod.TOKEN:
                policies = {Rights.GOOD: ("default", "snapshot"), Rights.BARE: ()}.get(rights, ("default",))
                return {"token": self.cluster.grant(policies) if good else "s.wrong"}
            case AuthMethod.USERPASS if rights is Rights.RESTORE:
                return {"username": "restore", "password": self.cluster.logins.users["restore"]}
            case AuthMethod.USERPASS:
                password = self.cluster.logins.users["backup"]
                return {"username": "backup", "password": password if good else "wrong"}
            case AuthMethod.APPROLE:
                role_id, secret_id = next(iter(self.cluster.logins.app_roles.items()))
                return {"role_id": role_id, "secret_id": secret_id if good else "wrong"}
            case _:
                return {"jwt": "good.json.token" if good else "wrong.json.token"}

    def tokens(self) -> int:
        return len(self.cluster.tokens)

    def write(self, value: str) -> None:
        self.cluster.write("value", {"value": value})

    def read(self) -> str | None:
        secret = self.cluster.secrets.get("value")
        return str(secret.data["value"]) if secret else None

    def foreign(self, value: str) -> bytes:
        self._other.write("value", {"value": value})
        return b"".join(take_snapshot(self._other))

    def unseal_foreign(self) -> None:
        for node in self.cluster.nodes:
            assert not self.cluster.unseal(node, self.cluster.unseal_key + "x")
            assert self.cluster.unseal(node, self._other.unseal_key)

    def step_down(self) -> None:
        self.cluster.step_down()

    def seal(self) -> None:
        for node in self.cluster.nodes:
            self.cluster.seal(node)

    def stop(self) -> None:
        for server in self.servers:
            server.stop()

    def end(self) -> None:
        super().end()
        self.stop()


class OnSockets(InDevelopment):
    """Three development servers, each behind a Unix socket."""

    def __init__(self, folder: Path, sockets: Path) -> None:
        super().__init__(folder, None)
        self._proxies = [
            TcpProxy(server.address, path=sockets / f"bao-{number}")
            for number, server in enumerate(self.servers)
        ]
        self.addresses = tuple(proxy.url for proxy in self._proxies)

    def open_stalling(self, stall_seconds: float) -> Bao:
        for proxy in self._proxies:
            proxy.set(ByteFault(ByteFaultKind.STALL, at=INTO_THE_ARCHIVE))
        return HttpBao(
            self._settings(AuthMethod.USERPASS, Rights.GOOD, self.addresses, stall_seconds=stall_seconds)
        )

    def stop(self) -> None:
        super().stop()
        for proxy in self._proxies:
            proxy.go_away()


#: Shared, because generating a key takes longer than most of these tests.
_shared_issuer = cache(TokenIssuer)


class InOpenBao(OverHttp):
    """A real OpenBao or Vault cluster."""

    def __init__(self, folder: Path, cluster: RaftCluster, other: RaftCluster | None = None) -> None:
        """Wrap `cluster`. `other` is a second cluster with different unseal keys."""
        assert cluster.ca_file is not None
        super().__init__(folder, cluster.ca_file, tuple(cluster.addresses))
        self.cluster = cluster
        self._other = other
        self._issuer = _shared_issuer()

    def credentials(self, method: AuthMethod, rights: Rights) -> dict[str, str]:
        good = rights is not Rights.WRONG
        policies = [allow_snapshots(self.cluster)] if rights is Rights.GOOD else ["default"]
        if rights is Rights.RESTORE:
            policies = [allow_restores(self.cluster)]
        match method:
            case AuthMethod.TOKEN if rights is Rights.BARE:
                body = {"policies": ["none"], "no_default_policy": True}
                answer = self.cluster.call_api("PUT", "auth/token/create", body)
                return {"token": answer["auth"]["client_token"]}
            case AuthMethod.TOKEN:
                return {"token": create_token(self.cluster, policies) if good else "hvs.wrong"}
            case AuthMethod.USERPASS:
                enable_userpass(self.cluster, policies, name="backup", password="right-password")
                return {"username": "backup", "password": "right-password" if good else "wrong"}
            case AuthMethod.APPROLE:
                role = enable_approle(self.cluster, policies)
                return {"role_id": role.role_id, "secret_id": role.secret_id if good else "wrong"}
            case _:
                mount = "jwt-operator" if method is AuthMethod.JWT else "kubernetes"
                enable_jwt(self.cluster, policies, self._issuer, mount=mount)
                return {"jwt": self._issuer.issue() if good else TokenIssuer().issue()}

    def open_batch(self) -> Bao:
        bao = self.open()
        policies = [allow_snapshots(self.cluster)]
        enable_userpass(self.cluster, policies, name="backup", password="right-password", token_type="batch")
        return bao

    def tokens(self) -> int:
        return len(self.cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"])

    def write(self, value: str) -> None:
        self.cluster.write_secret("value", {"value": value})

    def read(self) -> str | None:
        try:
            return (self.cluster.read_secret("value") or {}).get("value")
        except HarnessError:
            return None

    def foreign(self, value: str) -> bytes:
        assert self._other is not None
        self._other.write_secret("value", {"value": value})
        path = f"{self._other.leader().url}/v1/sys/storage/raft/snapshot"
        token = {"X-Vault-Token": self._other.root_token}
        return request("GET", path, headers=token, context=self._other.leader().context).body

    def unseal_foreign(self) -> None:
        assert self._other is not None
        refused = self.cluster.nodes[0].request("PUT", "sys/unseal", {"key": self.cluster.unseal_key})
        assert refused.status == 400
        self.cluster.unseal_key, self.cluster.root_token = self._other.unseal_key, self._other.root_token
        self.cluster.heal()

    def step_down(self) -> None:
        before = self.cluster.leader()
        self.cluster.step_down()
        wait_until("another leader", lambda: self.cluster.find_leader() not in (None, before), seconds=30)

    def seal(self) -> None:
        self.cluster.seal_all()

    def stop(self) -> None:
        for node in self.cluster.nodes:
            self.cluster.kill(node)


def allow_restores(cluster: RaftCluster) -> str:
    """Write a policy that permits taking and restoring snapshots; return its name."""
    rules = (
        'path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }\n'
        'path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }\n'
        'path "sys/storage/raft/configuration" { capabilities = ["read"] }'
    )
    cluster.policy("restores", rules)
    return "restores"
