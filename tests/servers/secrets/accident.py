"""A server with one test's engines, its backup, and `secrets restore` run as a user would run it."""

import json
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import wait_until

from bao_backup.cli.main import main

SETTINGS = {
    "custom_metadata": {"managed-by": "external-secrets"},
    "max_versions": 3,
    "cas_required": True,
    "delete_version_after": "720h0m0s",
}
NO_SETTINGS = {
    "custom_metadata": None,
    "max_versions": 0,
    "cas_required": False,
    "delete_version_after": "0s",
}


@dataclass
class Answer:
    """The exit code, stdout and stderr of a command."""

    code: int
    out: str
    err: str

    @property
    def plan(self) -> dict[str, str]:
        """Return path -> action, from the JSON plan."""
        return {step["path"]: step["action"] for step in json.loads(self.out)["plan"]}

    @property
    def notes(self) -> dict[str, str]:
        """Return path -> note, from the JSON plan."""
        return {step["path"]: step["note"] for step in json.loads(self.out)["plan"]}


def printed_command(answer: Answer) -> list[str]:
    """Return the arguments of the single `bao-backup` command that the output suggests."""
    (line,) = (line for line in answer.err.splitlines() if line.startswith("  bao-backup "))
    return shlex.split(line)[1:]


class SecretsSite:
    """A server and its backup. By convention, `two/` is a KV v2 engine and `one/` is a KV v1 engine."""

    def __init__(self, cluster: RaftCluster, folder: Path, capfd) -> None:
        self.cluster = cluster
        self.snapshot, self.keys, self.token = folder / "backup.snap", folder / "keys", folder / "token"
        self._node = cluster.leader()
        self._capfd = capfd
        self.keys.write_text(cluster.unseal_key)
        self.token.write_text(cluster.root_token)

    def call_api(self, method: str, path: str, body=None):
        """Send a request as root, and return its JSON."""
        return self._node.call_api(method, quote(path), body, token=self.cluster.root_token)

    def read(self, path: str):
        """Return the data at a path, or None for a 404."""
        answer = self._node.request("GET", quote(path), token=self.cluster.root_token)
        return None if answer.status == 404 else self._node.content(answer, path)["data"]

    def enable(self, name: str, version: int, namespace: str = "") -> None:
        """Enable a KV engine, and wait until it serves requests."""
        self.call_api(
            "PUT", f"{namespace}sys/mounts/{name}", {"type": "kv", "options": {"version": str(version)}}
        )
        path, token = f"{namespace}{name}/metadata/none", self.cluster.root_token
        wait_until(
            "the engine", lambda: self._node.request("GET", path, token=token).status, equals=404, seconds=30
        )

    def put(self, name: str, data: dict, settings: dict | None = None, engine: str = "two/") -> None:
        """Write a new version of a secret, and then its metadata settings if given."""
        version = (self.read(f"{engine}metadata/{name}") or {}).get("current_version", 0)
        self.call_api("PUT", f"{engine}data/{name}", {"data": data, "options": {"cas": version}})
        if settings:
            self.call_api("PUT", f"{engine}metadata/{name}", settings)

    def lose(self, *names: str) -> None:
        """Delete secrets with all their versions."""
        for name in names:
            self.call_api("DELETE", f"two/metadata/{name}")

    def secret(self, name: str, engine: str = "two/"):
        """Return a secret's value, settings and version from the API, or None if it has no metadata."""
        metadata = self.read(f"{engine}metadata/{name}")
        if metadata is None:
            return None
        settings = {key: metadata[key] for key in SETTINGS}
        return (self.read(f"{engine}data/{name}") or {}).get("data"), settings, metadata["current_version"]

    def status(self, method: str, path: str, body=None) -> int:
        """Send a request as root, and return its HTTP status."""
        return self._node.request(method, quote(path), body, token=self.cluster.root_token).status

    def use_token(self, rights: dict[str, list[str]]) -> None:
        """From now on, restore with a token that has only these capabilities."""
        rules = {path: {"capabilities": capabilities} for path, capabilities in rights.items()}
        self.cluster.policy("roles", json.dumps({"path": rules}))
        self.token.write_text(
            self.call_api("PUT", "auth/token/create", {"policies": "roles"})["auth"]["client_token"]
        )

    def back_up(self) -> None:
        """Save the server's snapshot."""
        answer = self._node.request("GET", "sys/storage/raft/snapshot", token=self.cluster.root_token)
        self.snapshot.write_bytes(answer.body)

    def restore(self, *arguments: str, to: str = "") -> Answer:
        """Run `secrets restore --yes`."""
        server = ("--to", to or self._node.url, "--ca-file", str(self.cluster.ca_file))
        files = ("--token-file", str(self.token), "--unseal-keys", str(self.keys))
        return self.run(["secrets", "restore", str(self.snapshot), *arguments, *server, *files, "--yes"])

    def run(self, arguments: list[str]) -> Answer:
        """Run any command."""
        self._capfd.readouterr()
        code = main(arguments)
        return Answer(code, *self._capfd.readouterr())

    def proxy(self, around: Callable[[HttpRequest, Callable[[], HttpResponse]], HttpResponse]) -> HttpServer:
        """Return a proxy to the server. `around` gets each write request, and a function that forwards it."""

        def answer(request: HttpRequest) -> HttpResponse:
            def forward() -> HttpResponse:
                body, token = json.loads(request.body or "null"), request.headers.get("x-vault-token", "")
                reply = self._node.request(request.method, request.target[len("/v1/") :], body, token=token)
                return HttpResponse(reply.status, reply.body)

            writes = request.method == "POST" and "capabilities" not in request.path
            return around(request, forward) if writes else forward()

        return HttpServer(answer)
