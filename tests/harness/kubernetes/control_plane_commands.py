"""The command-line arguments of the control plane's components.

The flags are documented at https://kubernetes.io/docs/reference/command-line-tools-reference/
"""

import json
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from tests.harness.certificates import Authority

#: The callers that are not audited, because no test inspects their requests: the administrator, anonymous
#: clients and Kubernetes' own components.
_OWN_PARTS = {
    "users": ["admin", "system:apiserver", "system:kube-controller-manager", "system:kube-scheduler"],
    "userGroups": ["system:nodes", "system:serviceaccounts:kube-system", "system:unauthenticated"],
}
#: Resources, by group, whose watches go straight to etcd. Each watch cache costs two messages a second.
_NOT_CACHED = {
    "": "endpoints limitranges namespaces persistentvolumeclaims persistentvolumes podtemplates"
    " replicationcontrollers resourcequotas serviceaccounts services",
    "admissionregistration.k8s.io": "mutatingwebhookconfigurations validatingadmissionpolicies"
    " validatingadmissionpolicybindings validatingwebhookconfigurations",
    "apiregistration.k8s.io": "apiservices",
    "apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    "autoscaling": "horizontalpodautoscalers",
    "batch": "cronjobs",
    "certificates.k8s.io": "certificatesigningrequests",
    "discovery.k8s.io": "endpointslices",
    "flowcontrol.apiserver.k8s.io": "flowschemas prioritylevelconfigurations",
    "networking.k8s.io": "ingressclasses ingresses ipaddresses networkpolicies servicecidrs",
    "node.k8s.io": "runtimeclasses",
    "policy": "poddisruptionbudgets",
    "rbac.authorization.k8s.io": "clusterrolebindings clusterroles rolebindings roles",
    "resource.k8s.io": "deviceclasses resourceclaims resourceclaimtemplates resourceslices",
    "scheduling.k8s.io": "priorityclasses",
    "storage.k8s.io": "csidrivers csinodes csistoragecapacities storageclasses volumeattachments"
    " volumeattributesclasses",
}


@dataclass(frozen=True)
class Settings:
    """The values that the components' command lines share."""

    folder: Path
    authority: Authority
    port: int
    issuer: str
    etcd_port: int
    etcd_peer_port: int
    #: All names and addresses at which the API server is reached.
    hosts: tuple[str, ...]
    audit_log: Path | None = None

    @property
    def url(self) -> str:
        """The API server's URL for clients on this machine."""
        return f"https://127.0.0.1:{self.port}"

    @property
    def ca_file(self) -> Path:
        """The CA that issues all certificates of the control plane."""
        return self.authority.ca_file

    @property
    def etcd_url(self) -> str:
        """The client URL of etcd, which only the API server uses."""
        return f"https://127.0.0.1:{self.etcd_port}"


def etcd(settings: Settings) -> list[str]:
    """Return etcd's arguments. It skips fsync, since a crash of the machine ends the tests anyway."""
    issued = settings.authority.issue("etcd", ("127.0.0.1",))
    peers = f"http://127.0.0.1:{settings.etcd_peer_port}"
    return [
        *("--data-dir", str(settings.folder / "etcd"), "--unsafe-no-fsync", "--log-level", "warn"),
        *("--listen-client-urls", settings.etcd_url, "--advertise-client-urls", settings.etcd_url),
        *("--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers),
        # The API server cannot request a watch's progress from this etcd. Without periodic progress
        # notifications, a new watch times out.
        *("--experimental-watch-progress-notify-interval", "500ms"),
        *("--initial-cluster", f"default={peers}"),
        *("--cert-file", str(issued.certificate), "--key-file", str(issued.key)),
        *("--client-cert-auth", "--trusted-ca-file", str(settings.ca_file)),
    ]


def api_server(settings: Settings) -> list[str]:
    """Return the API server's arguments."""
    authority = settings.authority
    serving = authority.issue("kube-apiserver", settings.hosts)
    storage = authority.issue("etcd-client", ())
    kubelet = authority.issue("kubelet-client", (), group="system:masters")
    uncached = [
        f"{name}.{group}".strip(".") for group, names in _NOT_CACHED.items() for name in names.split()
    ]
    return [
        *("--watch-cache-sizes", ",".join(f"{name}#0" for name in uncached)),
        *("--bind-address", "127.0.0.1", "--secure-port", str(settings.port)),
        *("--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none"),
        *("--etcd-servers", settings.etcd_url, "--etcd-cafile", str(settings.ca_file)),
        *("--etcd-certfile", str(storage.certificate), "--etcd-keyfile", str(storage.key)),
        *("--tls-cert-file", str(serving.certificate), "--tls-private-key-file", str(serving.key)),
        *("--client-ca-file", str(settings.ca_file), "--authorization-mode", "Node,RBAC"),
        *("--enable-admission-plugins", "NodeRestriction", "--service-cluster-ip-range", "10.96.0.0/16"),
        # Evict the pods of a lost node after 5 seconds instead of the default 5 minutes.
        *("--default-unreachable-toleration-seconds", "5", "--default-not-ready-toleration-seconds", "5"),
        *_tokens(settings),
        # How the API server reaches a kubelet, for logs and exec.
        *("--kubelet-preferred-address-types", "InternalIP"),
        *("--kubelet-certificate-authority", str(settings.ca_file)),
        *("--kubelet-client-certificate", str(kubelet.certificate)),
        *("--kubelet-client-key", str(kubelet.key)),
        *(_audit(settings.folder, settings.audit_log) if settings.audit_log else ()),
    ]


def controller_manager(settings: Settings, kubeconfig: Path) -> list[str]:
    """Return the controller manager's arguments. A node counts as lost after 12 s without a heartbeat."""
    return [
        *("--kubeconfig", str(kubeconfig), "--secure-port", "0", "--leader-elect=false"),
        *("--root-ca-file", str(settings.ca_file), "--use-service-account-credentials"),
        *("--service-account-private-key-file", str(_token_keys(settings.folder)[0])),
        # The default client-side rate limit would add 5 s to the start-up.
        *("--kube-api-qps", "500", "--kube-api-burst", "1000"),
        # This controller polls for volumes ten times a second, and there are none.
        *("--controllers", "*,-persistentvolume-attach-detach-controller"),
        *("--node-monitor-grace-period", "12s", "--node-monitor-period", "2s"),
    ]


def scheduler(kubeconfig: Path) -> list[str]:
    """Return the scheduler's arguments."""
    return [
        *("--kubeconfig", str(kubeconfig), "--secure-port", "0", "--leader-elect=false"),
        *("--kube-api-qps", "500", "--kube-api-burst", "1000"),
    ]


def _tokens(settings: Settings) -> list[str]:
    private, public = _token_keys(settings.folder)
    return [
        *("--service-account-issuer", settings.issuer),
        *("--service-account-jwks-uri", f"{settings.issuer}/openid/v1/jwks"),
        *("--service-account-key-file", str(public), "--service-account-signing-key-file", str(private)),
        *("--api-audiences", f"{settings.url},https://kubernetes.default.svc"),
    ]


def _token_keys(folder: Path) -> tuple[Path, Path]:
    """Return the key files for signing and verifying tokens. The first call creates them."""
    private, public = folder / "tokens.key", folder / "tokens.pub"
    if not private.exists():
        key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        private.touch(mode=0o600)
        private.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.TraditionalOpenSSL,
                serialization.NoEncryption(),
            )
        )
        public.write_bytes(
            key.public_key().public_bytes(
                serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
            )
        )
    return private, public


def _audit(folder: Path, log: Path) -> list[str]:
    policy = {
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": [
            {"level": "None", "users": _OWN_PARTS["users"]},
            {"level": "None", "userGroups": _OWN_PARTS["userGroups"]},
            {"level": "Metadata"},
        ],
    }
    file = folder / "audit-policy.yaml"
    file.write_text(json.dumps(policy), encoding="utf-8")
    return ["--audit-policy-file", str(file), "--audit-log-path", str(log)]
