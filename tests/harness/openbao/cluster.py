"""An unsealed Raft cluster of Vault or OpenBao, with one key share and TLS from a private CA.

Tests can kill, start and seal nodes, make the leader step down, write secrets, and take and restore
snapshots.
"""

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

#: A name that is in every certificate but does not resolve, for clients configured with a TLS server name.
SERVER_NAME = "openbao.test"
#: The Kubernetes DNS names of the Service `pods` in the namespace `default`, and of its StatefulSet's pods.
SERVICE_NAMES = ("pods.default.svc", "*.pods.default.svc")
#: The size of each secret that `fill` writes. It is below Raft's limit of 1 MiB per entry.
FILLING = 512 << 10


class RaftCluster(Running):
    """`count` nodes of OpenBao or Vault on loopback, with their files in one folder.

    `root_token` and `unseal_key` are set by `start`.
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
        """Configure the nodes without starting them.

        With `tls` but no `authority`, the cluster creates its own CA. The nodes listen only on `address`,
        which may be that of a Kubernetes node so that pods can reach them. With `without_token`, they accept
        generate-root and rekey requests without a token.

        `seal` is the configuration of an automatic seal (see `seals`). `sockets` is a folder in which each
        node also listens on a Unix socket. With `demands_certificates`, clients must present a certificate
        from the cluster's CA.

        A multi-node cluster keeps the servers' default `raft_multiplier`, so that a stall does not cause an
        election. A single node cannot lose an election, so it gets 1 and becomes the leader after a second.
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
        #: With an automatic seal, this is the single recovery key, which cannot decrypt anything.
        self.unseal_key = ""

    @property
    def addresses(self) -> list[str]:
        """The nodes' URLs."""
        return [node.url for node in self.nodes]

    @property
    def ca_file(self) -> Path | None:
        """The CA for clients; None without TLS."""
        return self.authority.ca_file if self.authority else None

    # --- starting and stopping -----------------------------------------------------------------

    def start(self) -> None:
        """Start all nodes, and wait until they are initialised, unsealed and voters."""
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
        # A follower becomes a voter once it has been stable for this long. The default is 10 s.
        self.call_api(
            "PUT", "sys/storage/raft/autopilot/configuration", {"server_stabilization_time": "100ms"}
        )
        # Start the followers only now, so that their first attempt to join finds a leader. The next attempt
        # would come 2 s later.
        for node in followers:
            node.start()
        self._unseal_all()
        wait_until("all nodes to vote", self.voters, equals=len(self.nodes), seconds=60, every=0.2)
        if self.program.autopilot_can_hang:
            # Disable autopilot only now: without it, a node counts towards the quorum before it can respond.
            for node in self.nodes:
                node.disable_autopilot()
            self._restart(self.nodes)
        self.settle()

    def stop(self) -> None:
        """Stop all nodes."""
        for node in reversed(self.nodes):
            node.process.stop(grace=3)

    def rest(self) -> None:
        """Kill all nodes. They stay down until the next `heal`."""
        for node in self.nodes:
            if node.process.running:
                node.process.kill()

    def heal(self) -> None:
        """Start the stopped nodes, and unseal the sealed ones. This needs no token and writes nothing."""
        for node in self.nodes:
            if not node.process.running:
                node.start()
        self._unseal_all()
        self.wait_for_leader()

    def settle(self) -> None:
        """Heal the cluster, and wait until a write has reached every node, so that it can lose any one.

        A node that has just been unsealed does not count towards the quorum yet. The Raft leader backs off
        from a node that was down, and steps down if it loses the other standby before it retries.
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
        # A standby's heartbeats are separate from Raft, and 5 s apart. Until the first one arrives, the
        # standby appears to be down.
        leader = self.find_leader()
        if leader is None:
            return False
        answer = leader.request("GET", "sys/ha-status", token=self.root_token)
        if answer.status != 200:
            return False
        return len(leader.content(answer, "GET sys/ha-status")["data"]["nodes"]) >= len(self.nodes)

    def _takes_write(self) -> bool:
        # The current leader may still step down because the previous test cost it the quorum.
        leader = self.find_leader()
        if leader is None:
            return False
        return leader.request("PUT", "cubbyhole/settled", {"a": "b"}, token=self.root_token).status == 204

    # --- leadership ----------------------------------------------------------------------------

    def find_leader(self) -> RaftNode | None:
        """Return the active node, or None if there is none right now."""
        return next((node for node in self.nodes if node.process.running and node.health() == ACTIVE), None)

    def leader(self) -> RaftNode:
        """Return the active node, after waiting for any election. Raises HarnessError without a quorum."""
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
        # An unresponsive node counts, because it may be applying a snapshot.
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
        """Return the running nodes other than the leader."""
        leader = self.leader()
        return [node for node in self.nodes if node is not leader and node.process.running]

    def voters(self) -> int:
        """Return the number of voting nodes."""
        servers = self.call_api("GET", "sys/storage/raft/configuration")["data"]["config"]["servers"]
        return sum(server["voter"] for server in servers)

    # --- disrupting nodes ----------------------------------------------------------------------

    def kill(self, node: RaftNode) -> None:
        """Kill a node to simulate a crash."""
        node.process.kill()

    def revive(self, node: RaftNode) -> None:
        """Start a node again and unseal it."""
        node.start()
        self.unseal(node)

    def seal(self, node: RaftNode) -> None:
        """Seal a node. A standby is restarted instead, because only the leader accepts the seal request.

        The leader needs a quorum to seal itself: see `seal_all`.
        """
        if node.health() == ACTIVE:
            node.call_api("PUT", "sys/seal", token=self.root_token)
        else:
            self._restart([node])

    def seal_all(self) -> None:
        """Seal every node, the leader first: without its standbys it would step down and fail the request."""
        leader = self.wait_for_leader()
        self.seal(leader)
        self._restart([node for node in self.nodes if node is not leader and node.process.running])

    def _restart(self, nodes: list[RaftNode]) -> None:
        # Kill the nodes, since a node that has just stepped down takes 10 s to shut down gracefully.
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.start()

    def unseal(self, node: RaftNode) -> None:
        """Unseal a node.

        A follower accepts the key only after it has joined, so a retry may be necessary. An accepted key is
        not resent immediately: a node that gets the key twice starts serving twice, and then ignores a
        step-down.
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
        # Unseal in parallel, because each node waits for its own join.
        with ThreadPoolExecutor(len(self.nodes)) as pool:
            list(pool.map(self.unseal, self.nodes))

    def _offer_key(self, node: RaftNode) -> bool:
        return node.request("PUT", "sys/unseal", {"key": self.unseal_key}).status == 200

    def step_down(self) -> None:
        """Make the leader step down."""
        self.call_api("PUT", "sys/step-down")

    # --- content -------------------------------------------------------------------------------

    def call_api(self, method: str, path: str, body: Any = None, *, token: str | None = None) -> Any:
        """Send a request to the leader, by default with the root token, and return the response's JSON.

        Raises HarnessError if the request fails.
        """
        token = self.root_token if token is None else token
        return self.leader().call_api(method, path, body, token=token)

    def write_secret(self, name: str, data: dict[str, str]) -> None:
        """Write a secret to the KV v1 engine at `secret/`."""
        self.call_api("PUT", f"secret/{name}", data)

    def read_secret(self, name: str) -> dict[str, str] | None:
        """Return a secret, or None if it does not exist."""
        leader = self.leader()
        answer = leader.request("GET", f"secret/{name}", token=self.root_token)
        if answer.status == 404:
            return None
        secret: dict[str, str] = leader.content(answer, f"GET secret/{name}")["data"]
        return secret

    def fill(self, size: int) -> None:
        """Write `size` incompressible bytes, so that snapshots have at least that size."""
        for index in range(-(-size // FILLING)):
            content = base64.b64encode(os.urandom(FILLING * 3 // 4)).decode()
            self.write_secret(f"filling/{index}", {"content": content})

    def policy(self, name: str, rules: str) -> None:
        """Write a policy."""
        self.call_api("PUT", f"sys/policies/acl/{name}", {"policy": rules})

    # --- the server's CLI ----------------------------------------------------------------------

    def command(self, *arguments: str) -> str:
        """Run the server's own CLI against the leader with the root token, and return its output."""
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
        """Restore a snapshot file with the server's own CLI.

        If the snapshot comes from another cluster, pass that cluster as `source`. The restore then uses
        -force, and the unseal key and root token of `source` are valid from then on.
        """
        force = ["-force"] if source and source is not self else []
        self.command("operator", "raft", "snapshot", "restore", *force, str(snapshot))
        if source:
            self.unseal_key, self.root_token = source.unseal_key, source.root_token
        wait_until("the restored cluster to serve", self._serves_root, seconds=60, every=0.2)

    def _serves_root(self) -> bool:
        # A few seconds after accepting a snapshot, a server reloads its state or seals itself.
        self._unseal_all()
        leader = self.find_leader()
        if leader is None:
            return False
        return leader.request("GET", "auth/token/lookup-self", token=self.root_token).status == 200
