"""A Raft cluster of Vault or OpenBao: TLS by a private authority, one key share, unsealed.

What a test does to it: kill, start, seal, step down, write secrets, take and restore snapshots.
"""

from __future__ import annotations

import base64
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.harness import pauses
from tests.harness.certificates import LOOPBACK, Authority
from tests.harness.errors import HarnessError, RequestError
from tests.harness.openbao import deadlock
from tests.harness.openbao.node import ACTIVE, NOT_INITIALISED, STANDBY, Place, RaftNode
from tests.harness.openbao.server_program import ServerProgram, of_binary
from tests.harness.ports import free_ports
from tests.harness.process import tail, wait_until
from tests.harness.running import Running

#: A name in every certificate that no resolver knows: for clients that are told the server's name.
SERVER_NAME = "openbao.test"
#: The Service `pods` of the namespace `default`, and the pods of its StatefulSet, as Kubernetes names them.
SERVICE_NAMES = ("pods.default.svc", "*.pods.default.svc")
#: Below Raft's limit of 1 MiB an entry.
FILLING = 512 << 10


class RaftCluster(Running):
    """`count` nodes of a program, OpenBao or Vault, on loopback, in one folder.

    `root_token` and `unseal_key` exist after `start`.
    """

    def __init__(
        self,
        folder: Path,
        program: ServerProgram | Path,
        *,
        count: int = 1,
        tls: bool = True,
        authority: Authority | None = None,
        address: str = "127.0.0.1",
        without_token: bool = False,
        seal: str = "",
        sockets: Path | None = None,
        demands_certificates: bool = False,
        raft_multiplier: int | None = None,
    ) -> None:
        """Without `authority` and with `tls` it creates its own authority.

        Its nodes listen only on `address`: for example a Kubernetes node's, which pods reach.
        `without_token`: its nodes answer generate-root and rekey without a token.
        `seal` is the configuration of an automatic seal (see `seals`). `sockets`: a folder in which each node
        also listens on a Unix socket. `demands_certificates`: clients must present a certificate of its
        authority.

        Several nodes get the servers' default `raft_multiplier`, so that a stall causes no election. A single
        node cannot lose one, and gets 1: it leads after a second.
        """
        if raft_multiplier is None and count == 1:
            raft_multiplier = 1
        self.folder = folder
        self.program = of_binary(program) if isinstance(program, Path) else program
        self.binary = self.program.binary
        self.authority = (authority or Authority(folder / "authority")) if tls else None
        ports = free_ports(2 * count)
        names = [f"node{index}" for index in range(count)]
        places = [
            Place(
                name,
                port,
                cluster_port,
                tls,
                address,
                without_token,
                seal,
                demands_certificates,
                sockets / name if sockets else None,
                raft_multiplier,
            )
            for name, port, cluster_port in zip(names, ports[:count], ports[count:], strict=True)
        ]
        self.nodes = [RaftNode(folder / place.name, self.program, place, self.authority) for place in places]
        for node, place in zip(self.nodes, places, strict=True):
            hosts = (*LOOPBACK, address, node.name, SERVER_NAME, *SERVICE_NAMES)
            node.configure([other for other in places if other is not place], hosts)
        if count > 1:
            pauses.expose(node.process for node in self.nodes)
        if self.program.autopilot_can_hang:
            deadlock.watch(node.process for node in self.nodes)
        self.unseals_itself = bool(seal)
        self.root_token = ""
        #: With an automatic seal the one recovery key, which opens nothing.
        self.unseal_key = ""

    @property
    def addresses(self) -> list[str]:
        """The nodes' URLs."""
        return [node.url for node in self.nodes]

    @property
    def ca_file(self) -> Path | None:
        """The CA for clients; None without TLS."""
        return self.authority.ca_file if self.authority else None

    # --- up and down ---------------------------------------------------------------------------

    def start(self) -> None:
        """Bring all nodes up: initialised, unsealed, all voters."""
        first, *rest = self.nodes
        if self.program.autopilot_can_hang and not rest:
            first.disable_autopilot()
        first.start()
        wait_until("the first node", first.health, equals=NOT_INITIALISED, seconds=30, log=first.process.log)
        of = "recovery" if self.unseals_itself else "secret"
        shares = {f"{of}_shares": 1, f"{of}_threshold": 1}
        keys = first.call_api("PUT", "sys/init", shares)
        self.root_token = keys["root_token"]
        [self.unseal_key] = keys["recovery_keys_base64" if self.unseals_itself else "keys_base64"]
        self.unseal(first)
        self.wait_for_leader()
        self.call_api("PUT", "sys/mounts/secret", {"type": "kv"})
        if rest:
            self._join(rest)

    def _join(self, followers: list[RaftNode]) -> None:
        # A follower may vote once it was stable for so long; the default is 10 s.
        self.call_api(
            "PUT", "sys/storage/raft/autopilot/configuration", {"server_stabilization_time": "100ms"}
        )
        # They join now, so that their first try finds a leader: the next try is 2 s later.
        for node in followers:
            node.start()
        self._unseal_all()
        wait_until("all nodes to vote", self.voters, equals=len(self.nodes), seconds=60, every=0.2)
        if self.program.autopilot_can_hang:
            # Not earlier: without autopilot a node counts for the quorum before it can answer.
            for node in self.nodes:
                node.disable_autopilot()
            self._restart(self.nodes)
        self.settle()

    def stop(self) -> None:
        """End all nodes."""
        for node in reversed(self.nodes):
            node.process.stop(grace=3)

    def rest(self) -> None:
        """End all nodes at once, until the next `heal`."""
        for node in self.nodes:
            if node.process.running:
                node.process.kill()

    def heal(self) -> None:
        """Start and unseal whatever is dead or sealed. It needs no token and writes nothing."""
        for node in self.nodes:
            if not node.process.running:
                node.start()
        self._unseal_all()
        self.wait_for_leader()

    def settle(self) -> None:
        """Heal it, and wait until a write has reached every node: then it can lose any one of them.

        An unsealed node does not count for the quorum yet. Raft's leader backs off from a node that was
        gone, and steps down if it loses the other standby before it tries again.
        """
        self.heal()
        if len(self.nodes) == 1:
            return
        wait_until("a write", self._takes_write, seconds=60, every=0.2, log=self.nodes[0].process.log)
        written = max(node.applied_index() for node in self.nodes)
        wait_until(
            f"every node to apply entry {written}",
            lambda: all(node.applied_index() >= written for node in self.nodes),
            seconds=60,
            log=self.nodes[0].process.log,
        )
        wait_until(
            "every node's heartbeat", self._leader_lists_all, seconds=60, log=self.nodes[0].process.log
        )

    def _leader_lists_all(self) -> bool:
        # A standby's heartbeats are separate from Raft, and 5 s apart. Until one arrives, it looks down.
        leader = self.find_leader()
        if leader is None:
            return False
        answer = leader.request("GET", "sys/ha-status", token=self.root_token)
        if answer.status != 200:
            return False
        return len(leader.content(answer, "GET sys/ha-status")["data"]["nodes"]) >= len(self.nodes)

    def _takes_write(self) -> bool:
        # The leader of a moment ago may still step down for the quorum that the last test took from it.
        leader = self.find_leader()
        if leader is None:
            return False
        return leader.request("PUT", "cubbyhole/settled", {"a": "b"}, token=self.root_token).status == 204

    # --- who leads -----------------------------------------------------------------------------

    def find_leader(self) -> RaftNode | None:
        """The active node, if there is one now."""
        return next((node for node in self.nodes if node.process.running and node.health() == ACTIVE), None)

    def leader(self) -> RaftNode:
        """The active node, after an election if need be; raises HarnessError if too few nodes can vote."""
        found = None

        def is_decided() -> bool:
            nonlocal found
            found = self.find_leader()
            return found is not None or not self._has_quorum()

        wait_until("a leader", is_decided, seconds=30, log=self.nodes[0].process.log)
        if found is None:
            logs = "".join(tail(node.process.log) for node in self.nodes)
            raise RequestError(f"no node of {self.addresses} leads{logs}")
        return found

    def _has_quorum(self) -> bool:
        # A node that does not answer may be applying a snapshot.
        states = [node.health() for node in self.nodes if node.process.running]
        return 2 * sum(state in (ACTIVE, STANDBY, None) for state in states) > len(self.nodes)

    def wait_for_leader(self, seconds: float = 30) -> RaftNode:
        """Wait for an active node, and return it."""
        found = None

        def leads() -> bool:
            nonlocal found
            found = self.find_leader()
            return found is not None

        wait_until("a leader", leads, seconds=seconds, log=self.nodes[0].process.log)
        assert found is not None
        return found

    def standbys(self) -> list[RaftNode]:
        """The nodes that run and do not lead."""
        leader = self.leader()
        return [node for node in self.nodes if node is not leader and node.process.running]

    def voters(self) -> int:
        """How many nodes vote."""
        servers = self.call_api("GET", "sys/storage/raft/configuration")["data"]["config"]["servers"]
        return sum(server["voter"] for server in servers)

    # --- what befalls a node -------------------------------------------------------------------

    def kill(self, node: RaftNode) -> None:
        """End a node as a crash does."""
        node.process.kill()

    def revive(self, node: RaftNode) -> None:
        """Start a node again and unseal it."""
        node.start()
        self.unseal(node)

    def seal(self, node: RaftNode) -> None:
        """Seal a node; a standby is restarted instead, because only a leader accepts the call.

        A leader needs its quorum for that: see `seal_all`.
        """
        if node.health() == ACTIVE:
            node.call_api("PUT", "sys/seal", token=self.root_token)
        else:
            self._restart([node])

    def seal_all(self) -> None:
        """Seal every node, the leader first: without its standbys it steps down, and fails the call."""
        leader = self.wait_for_leader()
        self.seal(leader)
        self._restart([node for node in self.nodes if node is not leader and node.process.running])

    def _restart(self, nodes: list[RaftNode]) -> None:
        # Killed, since one that has just stepped down takes 10 s to end by itself.
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.start()

    def unseal(self, node: RaftNode) -> None:
        """Unseal a node.

        A follower accepts the key only after it has joined, so another attempt may be necessary; but not at
        once: a node that gets the key twice starts to serve twice, and then ignores a step-down.
        """
        taken = 0.0

        def unsealed() -> bool:
            nonlocal taken
            if node.unsealed:
                return True
            if not self.unseals_itself and time.monotonic() - taken > 5 and self._offer_key(node):
                taken = time.monotonic()
            return node.unsealed

        wait_until(f"{node.name} to unseal", unsealed, seconds=60, log=node.process.log)

    def _unseal_all(self) -> None:
        # At the same time: each waits for its own join.
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            list(pool.map(self.unseal, self.nodes))

    def _offer_key(self, node: RaftNode) -> bool:
        return node.request("PUT", "sys/unseal", {"key": self.unseal_key}).status == 200

    def step_down(self) -> None:
        """Make the leader give up."""
        self.call_api("PUT", "sys/step-down")

    # --- content -------------------------------------------------------------------------------

    def call_api(self, method: str, path: str, body: Any = None, *, token: str | None = None) -> Any:
        """Send one request to the leader, by default as root; return the answer's JSON.

        Raises HarnessError if it fails.
        """
        token = self.root_token if token is None else token
        return self.leader().call_api(method, path, body, token=token)

    def write_secret(self, name: str, data: dict[str, str]) -> None:
        """Write a secret (engine kv version 1, mounted at `secret/`)."""
        self.call_api("PUT", f"secret/{name}", data)

    def read_secret(self, name: str) -> dict[str, str] | None:
        """Read a secret; None if there is none."""
        leader = self.leader()
        answer = leader.request("GET", f"secret/{name}", token=self.root_token)
        if answer.status == 404:
            return None
        secret: dict[str, str] = leader.content(answer, f"GET secret/{name}")["data"]
        return secret

    def fill(self, size: int) -> None:
        """Write this many incompressible bytes, for snapshots of at least that size."""
        for index in range(-(-size // FILLING)):
            content = base64.b64encode(os.urandom(FILLING * 3 // 4)).decode()
            self.write_secret(f"filling/{index}", {"content": content})

    def policy(self, name: str, rules: str) -> None:
        """Write a policy."""
        self.call_api("PUT", f"sys/policies/acl/{name}", {"policy": rules})

    # --- its own command line ------------------------------------------------------------------

    def command(self, *arguments: str) -> str:
        """Run the server's own command line against the leader, as root; return its output."""
        settings = {"ADDR": self.leader().url, "TOKEN": self.root_token}
        if self.ca_file:
            settings["CACERT"] = str(self.ca_file)
        done = subprocess.run(
            [str(self.binary), *arguments],
            env=os.environ | self.program.variables(settings) | {"HOME": str(self.folder)},
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            log = tail(self.leader().process.log)
            raise HarnessError(f"{self.binary.name} {' '.join(arguments)}: {done.stdout}{done.stderr}{log}")
        return done.stdout

    def restore(self, snapshot: Path, source: RaftCluster | None = None) -> None:
        """Restore a snapshot file with the server's own command line.

        `source` is the cluster that it was taken from, if it is another one: then -force is used, and the
        unseal key and root token of that cluster are valid from now on.
        """
        force = ["-force"] if source and source is not self else []
        self.command("operator", "raft", "snapshot", "restore", *force, str(snapshot))
        if source:
            self.unseal_key, self.root_token = source.unseal_key, source.root_token
        wait_until("the restored cluster to serve", self._serves_root, seconds=60, every=0.2)

    def _serves_root(self) -> bool:
        # Some seconds after it took a snapshot a server reloads all, or seals itself.
        self._unseal_all()
        leader = self.find_leader()
        if leader is None:
            return False
        return leader.request("GET", "auth/token/lookup-self", token=self.root_token).status == 200
