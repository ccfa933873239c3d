"""OpenBao in pods of a real node, with the names, labels, probe and Services of its own Helm chart.

As with the chart's defaults, a pod starts only when the one before it is ready, and none has `retry_join`.
"""

from __future__ import annotations

import json
from typing import Any

from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.errors import RequestError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

Json = dict[str, Any]

IMAGE = "localhost/openbao:test"
PODS = ("openbao-0", "openbao-1", "openbao-2")
#: The headless Service, which also lists pods that are not ready.
INTERNAL = "openbao-internal"
CA_IN_POD = "/openbao/config/ca.crt"
LABELS = {"app.kubernetes.io/name": "openbao", "app.kubernetes.io/instance": "openbao", "component": "server"}
_RBAC = "rbac.authorization.k8s.io"
_CONFIGURATION = """
listener "tcp" {
  address         = "0.0.0.0:8200"
  cluster_address = "0.0.0.0:8201"
  tls_cert_file   = "/openbao/config/tls.crt"
  tls_key_file    = "/openbao/config/tls.key"
}
storage "raft" {
  path = "/openbao/data"
}
service_registration "kubernetes" {}
"""


class PodServers:
    """The StatefulSet `openbao` of one namespace. Its data ends with its pods."""

    def __init__(self, plane: ControlPlane, namespace: str, authority: Authority, subnet: str) -> None:
        self._plane, self._namespace, self._authority = plane, namespace, authority
        names = (f"{INTERNAL}.{namespace}.svc", *(f"{pod}.{INTERNAL}" for pod in PODS), "127.0.0.1")
        # The test itself has no cluster DNS, and asks the pods by their addresses.
        addresses = (f"{subnet.rpartition('.')[0]}.{number}" for number in range(2, 255))
        self._certificate = authority.issue(f"{namespace}-servers", (*names, *addresses))

    def install(self, replicas: int) -> None:
        """Create empty servers. They may not run yet."""
        files = {
            "server.hcl": _CONFIGURATION,
            "tls.crt": self._certificate.certificate.read_text(),
            "tls.key": self._certificate.key.read_text(),
            "ca.crt": self._authority.ca_file.read_text(),
        }
        service = {"clusterIP": "None", "selector": LABELS, "ports": [{"name": "https", "port": 8200}]}
        servers = {
            "serviceName": INTERNAL,
            "replicas": replicas,
            "podManagementPolicy": "OrderedReady",
            "updateStrategy": {"type": "OnDelete"},
            "selector": {"matchLabels": LABELS},
            "template": {"metadata": {"labels": LABELS}, "spec": _pod(self._plane)},
        }
        # The servers label their own pods, by which this Service finds the leader.
        active = {"selector": LABELS | {"openbao-active": "true"}, "ports": service["ports"]}
        rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "update", "patch"]}]
        binding = {
            "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": "openbao"},
            "subjects": [{"kind": "ServiceAccount", "name": "openbao", "namespace": self._namespace}],
        }
        self._plane.apply(
            [
                self._object("v1", "ServiceAccount", "openbao"),
                self._object(f"{_RBAC}/v1", "Role", "openbao", rules=rules),
                self._object(f"{_RBAC}/v1", "RoleBinding", "openbao", **binding),
                self._object("v1", "Service", "openbao-active", spec=active),
                self._object("v1", "Secret", "openbao-config", stringData=files),
                self._object("v1", "Service", INTERNAL, spec=service | {"publishNotReadyAddresses": True}),
                self._object("apps/v1", "StatefulSet", "openbao", spec=servers),
            ]
        )

    def _object(self, version: str, kind: str, name: str, **content: Any) -> Json:
        metadata = {"name": name, "namespace": self._namespace}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **content}

    def ask(self, pod: str, method: str, path: str, body: Any = None, *, token: str = "") -> Any:
        """The JSON of one server's response. Raises RequestError if it refuses, or does not run."""
        found = self._plane.request("GET", f"/api/v1/namespaces/{self._namespace}/pods/{pod}")
        address = found.json()["status"].get("podIP") if found.status == 200 else None
        if not address:
            raise RequestError(f"{pod} has no address")
        response = client.request(
            method,
            f"https://{address}:8200/v1/{path}",
            body=json.dumps(body).encode() if body is not None else b"",
            headers={"X-Vault-Token": token} if token else {},
            context=self._authority.client_context(),
        )
        if response.status >= 300:
            raise RequestError(f"{pod}: {method} {path}: {response.status} {response.body.decode()[:500]}")
        return response.json()

    def until_answers(self, pod: str, path: str, *, token: str = "") -> Any:
        """Wait until a GET succeeds, and return its JSON."""
        responses = []

        def answers() -> bool:
            responses.append(self.ask(pod, "GET", path, token=token))
            return True

        wait_until(f"{pod} to answer {path}", answers, seconds=120, every=0.2)
        return responses[0]


def api_variables(plane: ControlPlane) -> list[Json]:
    """Without kube-proxy, a pod needs the API server's own address."""
    return [
        {"name": "KUBERNETES_SERVICE_HOST", "value": plane.network.address},
        {"name": "KUBERNETES_SERVICE_PORT", "value": str(plane.port)},
    ]


def _pod(plane: ControlPlane) -> Json:
    fields = {
        "POD_IP": "status.podIP",
        "HOSTNAME": "metadata.name",
        "BAO_RAFT_NODE_ID": "metadata.name",
        "BAO_K8S_POD_NAME": "metadata.name",
        "BAO_K8S_NAMESPACE": "metadata.namespace",
    }
    variables = {
        "BAO_ADDR": "https://127.0.0.1:8200",
        "BAO_CACERT": CA_IN_POD,
        "BAO_API_ADDR": "https://$(POD_IP):8200",
        "BAO_CLUSTER_ADDR": f"https://$(HOSTNAME).{INTERNAL}:8201",
        "HOME": "/openbao/data",
        "GOMAXPROCS": "1",
    }
    container = {
        "name": "openbao",
        "image": IMAGE,
        "imagePullPolicy": "Never",
        "args": ["server", "-config=/openbao/config/server.hcl"],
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
            {"name": "config", "mountPath": "/openbao/config"},
            {"name": "data", "mountPath": "/openbao/data"},
            {"name": "tmp", "mountPath": "/tmp"},  # a server spools a snapshot there
        ],
    }
    user = {"runAsNonRoot": True, "runAsUser": 100, "runAsGroup": 1000, "fsGroup": 1000}
    return {
        "serviceAccountName": "openbao",
        "terminationGracePeriodSeconds": 1,
        "securityContext": user | {"seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [
            {"name": "config", "secret": {"secretName": "openbao-config"}},
            {"name": "data", "emptyDir": {}},
            {"name": "tmp", "emptyDir": {}},
        ],
    }
