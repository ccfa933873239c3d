"""One node of a Vault or OpenBao cluster: its configuration, its process and its HTTP API."""

import json
import os
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError, RequestError
from tests.harness.openbao.server_program import ServerProgram
from tests.harness.process import ServerProcess, tail

#: The status codes of `sys/health`. https://developer.hashicorp.com/vault/api-docs/system/health
ACTIVE = 200
STANDBY = 429
NOT_INITIALISED = 501
SEALED = 503

#: Lets a new node become a voter sooner than after the default 10 s. Where autopilot can hang, each of its
#: rounds risks a deadlock with a restore, so those servers keep their defaults.
_FAST_AUTOPILOT = ('autopilot_reconcile_interval = "500ms"', 'autopilot_update_interval = "250ms"')


@dataclass(frozen=True)
class Place:
    """A node's addresses, with its listener, seal and Raft settings."""

    name: str
    port: int
    cluster_port: int
    tls: bool
    address: str = "127.0.0.1"
    #: Whether the node accepts generate-root and rekey requests without a token.
    without_token: bool = False
    #: The `seal` stanza of the configuration. Empty for Shamir.
    seal: str = ""
    #: Whether clients must present a certificate from the cluster's CA.
    demands_certificate: bool = False
    #: A Unix socket on which the node also listens.
    socket: Path | None = None
    #: Multiplies Raft's timeouts: 0.5 s for the leader's lease, and 1 to 2 s for an election. None keeps the
    #: servers' default of 5.
    raft_multiplier: int | None = None

    @property
    def url(self) -> str:
        """The URL for clients."""
        return f"{'https' if self.tls else 'http'}://{self.address}:{self.port}"

    @property
    def cluster_url(self) -> str:
        """The address for the other nodes."""
        return f"https://{self.address}:{self.cluster_port}"


class RaftNode:
    """One server, with its data, log and configuration in one folder."""

    def __init__(
        self, folder: Path, program: ServerProgram, place: Place, authority: Authority | None
    ) -> None:
        self.folder = folder
        self.place = place
        self.name = place.name
        self.url = place.url
        self._program = program
        self._authority = authority
        self._context = authority.client_context() if authority else None
        if authority and self._context and place.demands_certificate:
            issued = authority.issue(f"{place.name}-client", ())
            self._context.load_cert_chain(issued.certificate, issued.key)
        self._connections = client.Connections(self.url, self._context)
        configuration = folder / "server.hcl"
        self.process = ServerProcess(
            f"{program.binary.name} {self.name}",
            [program.binary, "server", "-config", configuration],
            log=folder / "server.log",
            # Without its own HOME, the server would read the token helper of the user who runs the tests.
            variables={"HOME": str(folder), **program.variables({"API_ADDR": place.url})},
        )

    def configure(self, others: Sequence[Place], hosts: tuple[str, ...]) -> None:
        """Write the node's configuration and certificate. `others` are the nodes that it may join."""
        (self.folder / "data").mkdir(parents=True, exist_ok=True)
        multiplier = self.place.raft_multiplier
        lines = [
            "ui = false",
            *self._program.settings,
            *self._program.access_settings(without_token=self.place.without_token),
            'log_level = "info"',
            f"api_addr = {_text(self.url)}",
            f"cluster_addr = {_text(self.place.cluster_url)}",
            *([self.place.seal] if self.place.seal else []),
            *('listener "tcp" {', *self._listener(hosts), "}"),
            *([f'listener "unix" {{ address = {_text(self.place.socket)} }}'] if self.place.socket else []),
            *('storage "raft" {', f"path = {_text(self.folder / 'data')}", f"node_id = {_text(self.name)}"),
            *([f"performance_multiplier = {multiplier}"] if multiplier else []),
            *(_FAST_AUTOPILOT if others and not self._program.autopilot_can_hang else ()),
            *(line for other in others for line in self._join(other)),
            "}",
        ]
        (self.folder / "server.hcl").write_text("\n".join(lines) + "\n", encoding="utf-8")
        if others and self._program.is_openbao:
            # With one thread, `sys/init` can deadlock with the node's own `retry_join`: see
            # docs/decisions/0011-how-a-restore-ends.md.
            threads = int(os.environ.get("GOMAXPROCS") or os.cpu_count() or 1)
            self.process.variables["GOMAXPROCS"] = str(max(threads, 2))

    def _listener(self, hosts: tuple[str, ...]) -> list[str]:
        address = [
            f'address = "{self.place.address}:{self.place.port}"',
            f'cluster_address = "{self.place.address}:{self.place.cluster_port}"',
            *self._program.listener_settings(without_token=self.place.without_token),
        ]
        if self._authority is None:
            return [*address, "tls_disable = true"]
        # The port makes the file name unique: clusters share a CA and node names, and a node rereads these
        # files at each start.
        issued = self._authority.issue(f"{self.name}-{self.place.port}", hosts, user=self.name)
        if self.place.demands_certificate:
            address += ["tls_require_and_verify_client_cert = true"]
            address += [f"tls_client_ca_file = {_text(self._authority.ca_file)}"]
        return [
            *address,
            f"tls_cert_file = {_text(issued.certificate)}",
            f"tls_key_file = {_text(issued.key)}",
        ]

    def _join(self, other: Place) -> list[str]:
        trust = [f"leader_ca_cert_file = {_text(self._authority.ca_file)}"] if self._authority else []
        return ["retry_join {", f"leader_api_addr = {_text(other.url)}", *trust, "}"]

    def disable_autopilot(self) -> None:
        """Disable autopilot from the next start on: the node then promotes no voters and tracks no health."""
        self.process.variables |= self._program.variables({"RAFT_AUTOPILOT_DISABLE": "true"})

    def start(self) -> None:
        """Start the node, and wait until it responds with any status."""
        self.process.start()
        self.process.wait_ready(lambda: self.health() is not None)

    def health(self) -> int | None:
        """Return the status code of `sys/health`, or None if the node does not respond."""
        try:
            return self.request("GET", "sys/health", timeout=8).status
        except HarnessError:
            return None

    @property
    def unsealed(self) -> bool:
        """Whether the node is active or a standby."""
        return self.health() in (ACTIVE, STANDBY)

    def applied_index(self) -> int:
        """Return the index of the last applied Raft entry, or 0 while the node cannot report it."""
        answer = self.request("GET", "sys/leader")
        return int(answer.json().get("raft_applied_index", 0)) if answer.status == 200 else 0

    def serves(self, path: str, data: object, *, token: str) -> bool:
        """Whether reading `path` from this node returns `data`.

        A standby that cannot forward to the leader yet responds with a redirect, which has no body.
        """
        answer = self.request("GET", path, token=token)
        return answer.status == 200 and answer.json()["data"] == data

    def call_api(self, method: str, path: str, body: Any = None, *, token: str = "") -> Any:
        """Send a request that must succeed, and return the response's JSON. See `content`."""
        return self.content(self.request(method, path, body, token=token), f"{method} {path}")

    def content(self, answer: client.Answer, doing: str) -> Any:
        """Return a response's JSON. For a status of 300 or more, raise RequestError with the log's tail."""
        if answer.status >= 300:
            error_text = answer.body.decode(errors="replace").strip()[:500]
            raise RequestError(f"{doing}: {answer.status} {error_text}{tail(self.process.log)}")
        return answer.json()

    def request(
        self, method: str, path: str, body: Any = None, *, token: str = "", timeout: float = client.TIMEOUT
    ) -> client.Answer:
        """Send a request to this particular node, and return the response, whatever its status."""
        return self._connections.request(
            method,
            f"/v1/{path}",
            body=json.dumps(body).encode() if body is not None else b"",
            headers={"X-Vault-Token": token} if token else {},
            timeout=timeout,
        )

    @property
    def context(self) -> ssl.SSLContext | None:
        """A client TLS context that trusts the node's certificate. None without TLS."""
        return self._context


def _text(value: object) -> str:
    return json.dumps(str(value))
