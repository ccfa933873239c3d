"""OpenBao or Vault in pods of a real node, with the names, labels, probe and Services of its Helm chart."""

import json
from dataclasses import dataclass
from typing import Any

from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.errors import RequestError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

Json = dict[str, Any]

CA_IN_POD = "/server/config/ca.crt"
_RBAC = "rbac.authorization.k8s.io"
_CONFIGURATION = """
listener "tcp" {
  address         = "0.0.0.0:8200"
  cluster_address = "0.0.0.0:8201"
  tls_cert_file   = "/server/config/tls.crt"
  tls_key_file    = "/server/config/tls.key"
}
storage "raft" {
  path = "/server/data"
}
service_registration "kubernetes" {}
"""


@dataclass(frozen=True)
class Chart:
    """The defaults in which the two products' charts differ. Neither chart sets `retry_join`."""

    #: The name of the release, its namespace, and the StatefulSet.
    name: str
    command: str
    pod_management: str
    configuration: str = _CONFIGURATION

    @property
    def image(self) -> str:
        """The name of the servers' image on the node."""
        return f"localhost/{self.name}:test"

    @property
    def internal(self) -> str:
        """The headless Service, which also lists pods that are not ready."""
        return f"{self.name}-internal"

    def pod(self, number: int) -> str:
        """The name of a server's pod."""
        return f"{self.name}-{number}"


CHARTS = {
    "openbao": Chart("openbao", "bao", "OrderedReady"),
    "vault": Chart("vault", "vault", "Parallel", f"{_CONFIGURATION}disable_mlock = true\n"),
}


class PodServers:
    """The StatefulSet of a chart. Its data is lost when its pods are deleted."""

    def __init__(self, plane: ControlPlane, chart: Chart, authority: Authority) -> None:
        self._plane, self._chart, self._namespace, self._authority = plane, chart, chart.name, authority
        # The same names as on the certificate in the charts' tutorials.
        names = (f"*.{chart.internal}", f"*.{chart.internal}.{chart.name}.svc.cluster.local", "127.0.0.1")
        self._certificate = authority.issue(f"{chart.name}-servers", names)
        # The test process has no cluster DNS, so it reaches the pods by their IP addresses.
        self._context = authority.client_context()
        self._context.check_hostname = False

    def install(self, replicas: int) -> None:
        """Create empty servers, without waiting for them to run."""
        chart, name = self._chart, self._chart.name
        files = {
            "server.hcl": chart.configuration,
            "tls.crt": self._certificate.certificate.read_text(),
            "tls.key": self._certificate.key.read_text(),
            "ca.crt": self._authority.ca_file.read_text(),
        }
        labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/instance": name, "component": "server"}
        ports = [{"name": "https", "port": 8200}]
        headless = {"clusterIP": "None", "selector": labels, "ports": ports, "publishNotReadyAddresses": True}
        servers = {
            "serviceName": chart.internal,
            "replicas": replicas,
            "podManagementPolicy": chart.pod_management,
            "updateStrategy": {"type": "OnDelete"},
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": _pod(self._plane, chart)},
        }
        # The servers label their own pods, and this Service uses the label to find the leader.
        active = {"selector": labels | {f"{name}-active": "true"}, "ports": ports}
        rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "update", "patch"]}]
        self._plane.apply(
            [
                self._object("v1", "ServiceAccount", name),
                self._object(f"{_RBAC}/v1", "Role", name, rules=rules),
                self._binding("Role", name),
                self._binding("ClusterRole", "system:auth-delegator"),
                self._object("v1", "Service", f"{name}-active", spec=active),
                self._object("v1", "Secret", f"{name}-config", stringData=files),
                self._object("v1", "Service", chart.internal, spec=headless),
                self._object("apps/v1", "StatefulSet", name, spec=servers),
            ]
        )

    def _binding(self, kind: str, role: str) -> Json:
        name = self._chart.name
        account = {"kind": "ServiceAccount", "name": name, "namespace": self._namespace}
        reference = {"apiGroup": _RBAC, "kind": kind, "name": role}
        return self._object(f"{_RBAC}/v1", f"{kind}Binding", name, roleRef=reference, subjects=[account])

    def _object(self, version: str, kind: str, name: str, **content: Any) -> Json:
        metadata = {"name": name, "namespace": self._namespace}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **content}

    def call_api(self, pod: str, method: str, path: str, body: Any = None, *, token: str = "") -> Any:
        """Return the JSON response of one server. Raises RequestError if it refuses, or is not running."""
        found = self._plane.request("GET", f"/api/v1/namespaces/{self._namespace}/pods/{pod}")
        address = found.json()["status"].get("podIP") if found.status == 200 else None
        if not address:
            raise RequestError(f"{pod} has no address")
        response = client.request(
            method,
            f"https://{address}:8200/v1/{path}",
            body=json.dumps(body).encode() if body is not None else b"",
            headers={"X-Vault-Token": token} if token else {},
            context=self._context,
        )
        if response.status >= 300:
            raise RequestError(f"{pod}: {method} {path}: {response.status} {response.body.decode()[:500]}")
        return response.json()

    def until_answers(self, pod: str, path: str, *, token: str = "") -> Any:
        """Wait until a GET succeeds, and return its JSON."""
        responses = []

        def answers() -> bool:
            responses.append(self.call_api(pod, "GET", path, token=token))
            return True

        wait_until(f"{pod} to answer {path}", answers, seconds=120, every=0.2)
        return responses[0]


def api_variables(plane: ControlPlane) -> list[Json]:
    """Return the variables with the API server's own address, which a pod needs without kube-proxy."""
    return [
        {"name": "KUBERNETES_SERVICE_HOST", "value": plane.network.address},
        {"name": "KUBERNETES_SERVICE_PORT", "value": str(plane.port)},
    ]


def _pod(plane: ControlPlane, chart: Chart) -> Json:
    prefix = chart.command.upper()
    fields = {
        "POD_IP": "status.podIP",
        "HOSTNAME": "metadata.name",
        f"{prefix}_RAFT_NODE_ID": "metadata.name",
        f"{prefix}_K8S_POD_NAME": "metadata.name",
        f"{prefix}_K8S_NAMESPACE": "metadata.namespace",
    }
    variables = {
        f"{prefix}_ADDR": "https://127.0.0.1:8200",
        f"{prefix}_CACERT": CA_IN_POD,
        f"{prefix}_API_ADDR": "https://$(POD_IP):8200",
        f"{prefix}_CLUSTER_ADDR": f"https://$(HOSTNAME).{chart.internal}:8201",
        "HOME": "/server/data",
        # With one thread, a `retry_join` could deadlock OpenBao's `sys/init`: see decision 11.
        "GOMAXPROCS": "2",
    }
    container = {
        "name": chart.name,
        "image": chart.image,
        "imagePullPolicy": "Never",
        "args": ["server", "-config=/server/config/server.hcl"],
        "env": [
            *(
                {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}
                for name, path in fields.items()
            ),
            *({"name": name, "value": value} for name, value in variables.items()),
            *api_variables(plane),
        ],
        # Ready means unsealed, as with the chart's `bao status`, which costs more CPU time.
        "readinessProbe": {
            "httpGet": {"scheme": "HTTPS", "port": 8200, "path": "/v1/sys/health?standbyok=true"},
            "periodSeconds": 1,
        },
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [
            {"name": "config", "mountPath": "/server/config"},
            {"name": "data", "mountPath": "/server/data"},
            {"name": "tmp", "mountPath": "/tmp"},  # a server spools a snapshot there
        ],
    }
    user = {"runAsNonRoot": True, "runAsUser": 100, "runAsGroup": 1000, "fsGroup": 1000}
    return {
        "serviceAccountName": chart.name,
        "terminationGracePeriodSeconds": 1,
        "securityContext": user | {"seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [
            {"name": "config", "secret": {"secretName": f"{chart.name}-config"}},
            {"name": "data", "emptyDir": {}},
            {"name": "tmp", "emptyDir": {}},
        ],
    }
