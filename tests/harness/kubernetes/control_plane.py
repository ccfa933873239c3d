"""A Kubernetes control plane on this machine: etcd, API server, controller manager and scheduler.

All clients use TLS, and authorization is by RBAC and Node. The API server issues ServiceAccount tokens and
publishes the keys that verify them (OpenID Connect discovery), so OpenBao and MinIO can trust it. There is no
kube-proxy and no DNS, so Services have neither a working address nor a name.
"""

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

from tests.harness import build, client, tuning
from tests.harness.certificates import LOOPBACK, Authority
from tests.harness.errors import HarnessError, RequestError
from tests.harness.kubernetes import control_plane_commands, kubeconfig
from tests.harness.kubernetes.control_plane_commands import Settings
from tests.harness.node.network import Network
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess, complete_lines, wait_until
from tests.harness.running import Running


class Part(StrEnum):
    """An optional component of the control plane. etcd and the API server always run."""

    CONTROLLER_MANAGER = "controller-manager"
    SCHEDULER = "scheduler"


#: How long tests wait for Kubernetes to act, in seconds. After several outages of the API server, the
#: controllers back off for 30 s or more before they retry.
TIMEOUT = 90.0
#: The names by which pods know the API server, and the first address of the Service range.
SERVICE_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "10.96.0.1")


class ControlPlane(Running):
    """One control plane, with its data, logs and certificates in one folder.

    `kubeconfig` is the administrator's. `service_account_kubeconfig` writes one with fewer permissions.
    """

    def __init__(
        self,
        folder: Path,
        *,
        authority: Authority | None = None,
        network: Network | None = None,
        parts: Sequence[Part] = tuple(Part),
        api_arguments: Sequence[str] = (),
        audit: bool = False,
        private_issuer: bool = False,
    ) -> None:
        """Configure the control plane without starting it.

        With `network`, it can have a node, which forwards its pods' connections to the API server. With
        `audit`, requests are recorded for `requests`, except anonymous ones and those of the administrator
        and of Kubernetes' own components. With `private_issuer`, only pods can fetch the issuer's keys, and
        they need a token, as with kubeadm.
        """
        self.folder = folder
        self.authority = authority or Authority(folder / "authority", "test cluster")
        self.network = network
        self.port, etcd_port, etcd_peer_port = free_ports(3)
        self.url = f"https://127.0.0.1:{self.port}"
        #: The issuer named in tokens, which is also where its keys are published.
        self.issuer = f"https://{network.address}:{self.port}" if private_issuer else self.url
        self._private_issuer = private_issuer
        self.audit_log = folder / "audit.log" if audit else None
        self._settings = Settings(
            folder=folder,
            authority=self.authority,
            port=self.port,
            issuer=self.issuer,
            etcd_port=etcd_port,
            etcd_peer_port=etcd_peer_port,
            hosts=(*LOOPBACK, *SERVICE_NAMES, *((network.address,) if network else ())),
            audit_log=self.audit_log,
        )
        admin = self.authority.issue("admin", (), group="system:masters")
        self.kubeconfig = kubeconfig.write(folder / "admin.kubeconfig", self.url, self.ca_file, admin)
        self._context = self.authority.client_context()
        self._admin_context = self.authority.client_context()
        self._admin_context.load_cert_chain(admin.certificate, admin.key)
        self._connections = client.Connections(self.url, self._admin_context)
        self.etcd = self._process("etcd", control_plane_commands.etcd(self._settings))
        self.api_server = self._process(
            "kube-apiserver", [*control_plane_commands.api_server(self._settings), *api_arguments]
        )
        self.parts = {part: self._part(part) for part in parts}

    @property
    def ca_file(self) -> Path:
        """The CA that verifies the API server."""
        return self.authority.ca_file

    def _process(self, name: str, arguments: Sequence[str]) -> ServerProcess:
        return ServerProcess(name, [build.binary(name), *arguments], log=self.folder / f"{name}.log")

    def _part(self, part: Part) -> ServerProcess:
        owner = self.authority.issue(part, (), user=f"system:kube-{part}")
        path = kubeconfig.write(self.folder / f"{part}.kubeconfig", self.url, self.ca_file, owner)
        command = (
            control_plane_commands.controller_manager(self._settings, path)
            if part is Part.CONTROLLER_MANAGER
            else control_plane_commands.scheduler(path)
        )
        if part is Part.CONTROLLER_MANAGER and self.network is None:
            # No test simulates a lost node here, and a busy machine must not make `StandInNode` look lost.
            command += ["--node-monitor-grace-period", "1h"]
        return self._process(f"kube-{part}", command)

    # --- starting and stopping -----------------------------------------------------------------

    def start(self) -> None:
        """Start all components, and wait until a pod can be created."""
        self.etcd.start()
        self.start_api_server()
        # These components exit if the API server does not respond soon after they start.
        for process in self.parts.values():
            process.start()
        if not self._private_issuer:
            self.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", _READ_BY_ANYONE)
            wait_until("OpenID Connect discovery", self._discoverable, seconds=30, log=self.api_server.log)
        if Part.CONTROLLER_MANAGER in self.parts:
            self._wait_for_account("default")

    def stop(self) -> None:
        """Stop all components."""
        self._connections.close()
        for process in reversed([self.etcd, self.api_server, *self.parts.values()]):
            process.stop(grace=3)

    def start_api_server(self) -> None:
        """Start the API server, and wait until it is ready."""
        self.api_server.start()
        # It abandons a request after 34 s, which no option extends, and applying our CRDs takes 2 s of CPU.
        tuning.prioritize(self.api_server.pid)
        self.api_server.wait_ready(self.answers, seconds=90)

    def kill_api_server(self) -> None:
        """Kill the API server to simulate a crash. etcd keeps the objects."""
        self.api_server.kill()

    def restart_api_server(self) -> None:
        """Restart the API server. A watch from before the restart gets an expiry event."""
        self.api_server.stop(grace=3)
        self.start_api_server()

    def heal(self) -> None:
        """Restart any component that a test left stopped."""
        if not self.etcd.running:
            self.etcd.start()
        if not self.api_server.running:
            self.start_api_server()
        for process in self.parts.values():
            if not process.running:
                process.start()

    def answers(self) -> bool:
        """Whether the API server reports that it is ready."""
        try:
            return self.request("GET", "/readyz", timeout=5).status == 200
        except HarnessError:
            return False

    def _discoverable(self) -> bool:
        path = "/.well-known/openid-configuration"
        return client.request("GET", f"{self.url}{path}", context=self._context).status == 200

    def _wait_for_account(self, namespace: str) -> None:
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
        wait_until(
            f"the ServiceAccount default of {namespace}",
            lambda: self.request("GET", path).status,
            equals=200,
            seconds=60,
            log=self.folder / "kube-controller-manager.log",
        )

    # --- requests ------------------------------------------------------------------------------

    def request(
        self, method: str, path: str, body: Any = None, *, timeout: float = client.TIMEOUT, user: str = ""
    ) -> client.Answer:
        """Send a request as the administrator or as `user`, and return the response, whatever its status.

        This is faster than kubectl.
        """
        return self._connections.request(
            method,
            path,
            body=json.dumps(body).encode() if body is not None else b"",
            headers={"Content-Type": "application/json"} | ({"Impersonate-User": user} if user else {}),
            timeout=timeout,
        )

    def create(self, path: str, what: Mapping[str, Any]) -> dict[str, Any]:
        """Create an object under an API path, and return it as stored. Raises HarnessError on failure."""
        answer = self.request("POST", path, what)
        if answer.status >= 300:
            error_text = answer.body.decode(errors="replace").strip()
            raise HarnessError(f"POST {path}: {answer.status} {error_text[:500]}")
        created: dict[str, Any] = answer.json()
        return created

    def replace(self, path: str, what: Mapping[str, Any]) -> None:
        """Create or replace an object under an API path, retrying if a controller changes it meanwhile."""
        place = f"{path}/{what['metadata']['name']}"

        def stored() -> bool:
            there = self.request("GET", place)
            if there.status == 404:
                return bool(self.create(path, what))
            version = {"resourceVersion": there.json()["metadata"]["resourceVersion"]}
            answer = self.request("PUT", place, {**what, "metadata": what["metadata"] | version})
            if answer.status not in (200, 409):
                raise HarnessError(f"PUT {place}: {answer.status} {answer.body[:500]!r}")
            return answer.status == 200

        wait_until(f"{place} to be replaced", stored, seconds=30)

    def kubectl(self, *arguments: str, stdin: str | None = None, kubeconfig: Path | None = None) -> str:
        """Run kubectl, by default as the administrator, and return its output.

        If kubectl fails, this raises a RequestError with its stderr.
        """
        variables = {"KUBECONFIG": str(kubeconfig or self.kubeconfig), "HOME": str(self.folder)}
        done = subprocess.run(
            [str(build.binary("kubectl")), *arguments],
            env=os.environ | variables,
            input=stdin or "",
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            raise RequestError(f"kubectl {' '.join(arguments)}: {done.stderr.strip()}")
        return done.stdout

    def apply(self, what: Mapping[str, Any] | Sequence[Mapping[str, Any]] | str) -> None:
        """Create or update objects, given as one mapping, a sequence of mappings, or YAML.

        This uses server-side apply, because otherwise an annotation would have to hold all of a large object.
        """
        if isinstance(what, Mapping):
            what = json.dumps(what)
        elif not isinstance(what, str):
            what = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(what)})
        self.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=what)

    def _ensure(self, path: str, what: Mapping[str, Any]) -> None:
        """Like `apply`, but avoids starting kubectl if the object is new."""
        if self.request("POST", path, what).status != 201:
            self.apply(what)

    def get(self, kind: str, name: str, namespace: str = "default") -> dict[str, Any]:
        """Return an object. Raises RequestError if it does not exist."""
        found = self.find(kind, name, namespace)
        if found is None:
            raise RequestError(f"{kind} {namespace}/{name}: not found")
        return found

    def find(self, kind: str, name: str, namespace: str = "default") -> dict[str, Any] | None:
        """Return an object, or None if it does not exist."""
        if kind in _POLLED:
            answer = self.request("GET", f"{_POLLED[kind]}/namespaces/{namespace}/{kind}s/{name}")
            return None if answer.status == 404 else json.loads(_body_of(answer, f"get {kind} {name}"))
        output = self.kubectl("get", kind, name, "-n", namespace, "-o", "json", "--ignore-not-found")
        return json.loads(output) if output else None

    def objects(self, kind: str, namespace: str = "default", labels: str = "") -> list[dict[str, Any]]:
        """Return the objects of a kind in a namespace that match the label selector `labels`."""
        output = self.kubectl("get", kind, "-n", namespace, "-o", "json", "-l", labels)
        items: list[dict[str, Any]] = json.loads(output)["items"]
        return items

    def pods(self, namespace: str, labels: str = "") -> list[dict[str, Any]]:
        """Like `objects` for pods, but without starting kubectl, because tests poll them."""
        answer = self.request("GET", f"/api/v1/namespaces/{namespace}/pods?labelSelector={quote(labels)}")
        items: list[dict[str, Any]] = answer.json()["items"]
        return items

    def log(self, pod: str, namespace: str, *, timestamps: bool = False) -> str:
        """Return the log of a single-container pod, without starting kubectl."""
        path = f"/api/v1/namespaces/{namespace}/pods/{pod}/log?timestamps={json.dumps(timestamps)}"
        return _body_of(self.request("GET", path), f"the log of {pod}")

    def delete(self, kind: str, name: str, namespace: str = "default") -> None:
        """Delete an object and wait until it is gone; a missing one is not an error."""
        self.kubectl("delete", kind, name, "-n", namespace, "--ignore-not-found", "--wait")

    def create_namespace(self, name: str, labels: Mapping[str, str] | None = None) -> str:
        """Create a namespace that is ready for pods; return its name."""
        metadata = {"name": name, "labels": dict(labels or {})}
        self._ensure("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        if Part.CONTROLLER_MANAGER in self.parts:
            self._wait_for_account(name)
        return name

    # --- identities and permissions ------------------------------------------------------------

    def create_service_account(self, name: str, namespace: str = "default") -> str:
        """Create a ServiceAccount, and return the subject that its tokens carry."""
        metadata = {"name": name, "namespace": namespace}
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}
        self._ensure(f"/api/v1/namespaces/{namespace}/serviceaccounts", account)
        return f"system:serviceaccount:{namespace}:{name}"

    def token(
        self, account: str, namespace: str = "default", *, audience: str = "", seconds: int = 3600
    ) -> str:
        """Return a ServiceAccount token, whose default audience is the API server itself.

        `seconds` is the token's lifetime. The API server requires at least 600.
        """
        spec = {"audiences": [audience] if audience else [], "expirationSeconds": seconds}
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec}
        answer = self.create(f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", request)
        token: str = answer["status"]["token"]
        return token

    def service_account_kubeconfig(self, account: str, namespace: str = "default") -> Path:
        """Write a kubeconfig with exactly this ServiceAccount's permissions, valid for 12 hours."""
        token = self.token(account, namespace, seconds=12 * 3600)
        path = self.folder / f"{namespace}-{account}.kubeconfig"
        return kubeconfig.write(path, self.url, self.ca_file, token, namespace)

    def until_allowed(self, user: str, right: tuple[str, str, str], namespace: str, name: str = "") -> None:
        """Wait until a permission (group, resource, verb) takes effect, shortly after its binding is made."""
        group, resource, verb = right
        resource, _, part = resource.partition("/")
        attributes = {"group": group, "resource": resource, "subresource": part, "verb": verb}
        spec = {"user": user, "resourceAttributes": attributes | {"namespace": namespace, "name": name}}
        review = partial(self.create, "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec})
        wait_until(f"the right {right} of {user}", lambda: review()["status"]["allowed"], seconds=30)

    def requests(self, user: str = "") -> list[dict[str, Any]]:
        """Return the requests so far as audit events (audit.k8s.io/v1), optionally only those of one user.

        Each request appears once: a watch when it starts, and any other request when it completes.
        """
        if self.audit_log is None:
            raise HarnessError("this control plane writes no audit log: audit=True")
        events = [json.loads(line) for line in complete_lines(self.audit_log)]
        return [
            event
            for event in events
            if not user or event["user"].get("username") == user
            if (event["stage"] == "ResponseStarted") == (event["verb"] == "watch")
        ]


def _body_of(answer: client.Answer, what: str) -> str:
    text = answer.body.decode(errors="replace")
    if answer.status != 200:
        raise RequestError(f"{what}: {answer.status} {text[:500]}")
    return text


#: The kinds that tests poll, and their API paths. Each start of kubectl would cost 0.1 s of CPU time.
_POLLED = {
    "configmap": "/api/v1",
    "pod": "/api/v1",
    "deployment": "/apis/apps/v1",
    "lease": "/apis/coordination.k8s.io/v1",
}
#: Opens issuer discovery to anyone, because the token verifiers (Vault, MinIO) have no Kubernetes account.
_READ_BY_ANYONE = {
    "apiVersion": "rbac.authorization.k8s.io/v1",
    "kind": "ClusterRoleBinding",
    "metadata": {"name": "issuer-is-read-by-anyone"},
    "roleRef": {
        "apiGroup": "rbac.authorization.k8s.io",
        "kind": "ClusterRole",
        "name": "system:service-account-issuer-discovery",
    },
    "subjects": [
        {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": "system:unauthenticated"}
    ],
}
