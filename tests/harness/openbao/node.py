"""One node of a Vault or OpenBao cluster: its configuration, its process, its HTTP interface."""

from __future__ import annotations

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

#: What `sys/health` answers. https://developer.hashicorp.com/vault/api-docs/system/health
ACTIVE = 200
STANDBY = 429
NOT_INITIALISED = 501
SEALED = 503

#: A node that joined may vote sooner than after the default of 10 s. Where autopilot can hang, each round
#: risks a deadlock with a restore, so those servers keep their defaults.
_FAST_AUTOPILOT = ('autopilot_reconcile_interval = "500ms"', 'autopilot_update_interval = "250ms"')


@dataclass(frozen=True)
class Place:
    """Where a node listens."""

    name: str
    port: int
    cluster_port: int
    tls: bool
    address: str = "127.0.0.1"
    #: Whether it answers generate-root and rekey without a token.
    without_token: bool = False
    #: The `seal` stanza of its configuration; empty for Shamir.
    seal: str = ""
    #: Whether clients must show a certificate of its authority.
    demands_certificate: bool = False
    #: A Unix socket on which it listens as well.
    socket: Path | None = None
    #: Multiplies Raft's timeouts: a leader's lease of 0.5 s, and 1 to 2 s for an election. None leaves the
    #: servers' default, 5.
    raft_multiplier: int | None = None

    @property
    def url(self) -> str:
        """Where clients reach it."""
        return f"{'https' if self.tls else 'http'}://{self.address}:{self.port}"

    @property
    def cluster_url(self) -> str:
        """The address for the other nodes."""
        return f"https://{self.address}:{self.cluster_port}"


class RaftNode:
    """A node; its data, log and configuration are in one folder."""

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
            # Without a HOME of its own it would read the token helper of the user who runs this.
            variables={"HOME": str(folder), **program.variables({"API_ADDR": place.url})},
        )

    def configure(self, others: Sequence[Place], hosts: tuple[str, ...]) -> None:
        """Write its configuration and certificate; `others` are the nodes that it may join."""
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
            # With one thread, `sys/init` can deadlock with the node's own `retry_join`: see decision 11.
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
        # Clusters share an authority and their nodes' names, and a node reads these files at each start.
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
        """From its next start on, it makes no node a voter and tracks no node's health."""
        self.process.variables |= self._program.variables({"RAFT_AUTOPILOT_DISABLE": "true"})

    def start(self) -> None:
        """Start it, and wait until it answers anything."""
        self.process.start()
        self.process.wait_ready(lambda: self.health() is not None)

    def health(self) -> int | None:
        """The status of `sys/health`; None when it does not answer."""
        try:
            return self.request("GET", "sys/health", timeout=8).status
        except HarnessError:
            return None

    @property
    def unsealed(self) -> bool:
        """Whether it is active or a standby."""
        return self.health() in (ACTIVE, STANDBY)

    def applied_index(self) -> int:
        """The number of the last Raft entry that it has applied; 0 while it cannot say."""
        answer = self.request("GET", "sys/leader")
        return int(answer.json().get("raft_applied_index", 0)) if answer.status == 200 else 0

    def serves(self, path: str, data: object, *, token: str) -> bool:
        """Whether it answers a read with this data.

        A standby that cannot forward to the leader yet answers with a redirect, which has no body.
        """
        answer = self.request("GET", path, token=token)
        return answer.status == 200 and answer.json()["data"] == data

    def call_api(self, method: str, path: str, body: Any = None, *, token: str = "") -> Any:
        """One request that must succeed; see `content`."""
        return self.content(self.request(method, path, body, token=token), f"{method} {path}")

    def content(self, answer: client.Answer, doing: str) -> Any:
        """The JSON of one of its answers; raises HarnessError with the end of its log for a refusal."""
        if answer.status >= 300:
            error_text = answer.body.decode(errors="replace").strip()[:500]
            raise RequestError(f"{doing}: {answer.status} {error_text}{tail(self.process.log)}")
        return answer.json()

    def request(
        self, method: str, path: str, body: Any = None, *, token: str = "", timeout: float = client.TIMEOUT
    ) -> client.Answer:
        """One request to this very node, whatever its answer's status."""
        return self._connections.request(
            method,
            f"/v1/{path}",
            body=json.dumps(body).encode() if body is not None else b"",
            headers={"X-Vault-Token": token} if token else {},
            timeout=timeout,
        )

    @property
    def context(self) -> ssl.SSLContext | None:
        """Trusts its certificate; None without TLS."""
        return self._context


def _text(value: object) -> str:
    return json.dumps(str(value))
