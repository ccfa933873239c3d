"""The configuration files of a node's programs."""

import json
from dataclasses import dataclass
from pathlib import Path

from tests.harness.certificates import Certificate
from tests.harness.node.machine import PLUGINS
from tests.harness.node.network import Network

PAUSE = "localhost/pause:1"
CLUSTER_DOMAIN = "cluster.local"
#: The duration of the node's lease. The kubelet sends a heartbeat every quarter of this time.
LEASE_SECONDS = 8


@dataclass(frozen=True)
class Places:
    """The paths of a node's files. Sockets and mounts are in `state`, because their paths must be short."""

    folder: Path
    network: Network

    @property
    def state(self) -> Path:
        """The folder for files that exist only while the node runs."""
        return self.network.state

    @property
    def socket(self) -> Path:
        """The path of containerd's socket."""
        return self.state / "containerd.sock"

    @property
    def kubelet(self) -> Path:
        """The kubelet's folder, which holds the volumes."""
        return self.folder / "kubelet"

    @property
    def containerd(self) -> Path:
        """The folder for images and the containers' file systems."""
        return self.folder / "containerd"

    @property
    def logs(self) -> Path:
        """The folder for the containers' logs."""
        return self.folder / "pod-logs"

    @property
    def plugins(self) -> Path:
        """The folder for the CNI configuration of the pod network."""
        return self.folder / "network"


def write_network(places: Places) -> None:
    """Write the CNI configuration: a bridge without masquerading, so pod traffic stays on this machine.

    https://www.cni.dev/plugins/current/main/bridge/
    """
    places.plugins.mkdir(parents=True, exist_ok=True)
    addresses = {
        "type": "host-local",
        "dataDir": str(places.state / "addresses"),
        "ranges": [[{"subnet": places.network.subnet}]],
    }
    bridge = {
        "type": "bridge",
        "bridge": places.network.bridge,
        "isGateway": True,
        "ipMasq": False,
        "ipam": addresses,
    }
    document = {"cniVersion": "0.4.0", "name": places.network.bridge, "plugins": [bridge]}
    (places.plugins / "10-bridge.conflist").write_text(json.dumps(document), encoding="utf-8")


def write_containerd(places: Places, runc: str, snapshotter: str) -> Path:
    """Write a containerd configuration that uses only this node's own folders, and return its path.

    https://github.com/containerd/containerd/blob/main/docs/cri/config.md
    """
    path = places.folder / "containerd.toml"
    quoted = {
        name: json.dumps(str(value))
        for name, value in {
            "root": places.containerd,
            "state": places.state / "containerd",
            "socket": places.socket,
            "plugins": PLUGINS,
            "network": places.plugins,
            "runc": runc,
            "snapshotter": snapshotter,
            "pause": PAUSE,
        }.items()
    }
    path.write_text(_CONTAINERD.format(**quoted), encoding="utf-8")
    return path


_CONTAINERD = """
version = 2
root = {root}
state = {state}
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.internal.v1.tracing"]
[grpc]
address = {socket}
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = {pause}
# Where lowering oom_score_adj is refused no container would start without it.
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = {plugins}
conf_dir = {network}
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = {snapshotter}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
SystemdCgroup = false
BinaryName = {runc}
"""


def write_kubelet(places: Places, issued: Certificate, ca_file: Path, ports: tuple[int, int]) -> Path:
    """Write the kubelet's configuration. `ports` are its port for the API server and its health port.

    https://kubernetes.io/docs/reference/config-api/kubelet-config.v1beta1/
    """
    document = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": places.network.address,
        "port": ports[0],
        "healthzBindAddress": "127.0.0.1",
        "healthzPort": ports[1],
        "tlsCertFile": str(issued.certificate),
        "tlsPrivateKeyFile": str(issued.key),
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": str(ca_file)},
        },
        "authorization": {"mode": "Webhook"},
        "containerRuntimeEndpoint": f"unix://{places.socket}",
        "podLogsDir": str(places.logs),
        "volumePluginDir": str(places.folder / "volume-plugins"),
        # A DNS server listens there only if a test starts `ClusterDns`.
        "clusterDNS": [places.network.address],
        "clusterDomain": CLUSTER_DOMAIN,
        "nodeLeaseDurationSeconds": LEASE_SECONDS,
        "syncFrequency": "10s",
        # These settings keep the kubelet from managing the machine's cgroups, memory, disk and firewall.
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [],
        "failCgroupV1": False,
        "failSwapOn": False,
        "enableControllerAttachDetach": False,
        "localStorageCapacityIsolation": False,
        "makeIPTablesUtilChains": False,
        "evictionHard": {},
        "imageGCHighThresholdPercent": 100,
    }
    path = places.folder / "kubelet.yaml"
    path.write_text(json.dumps(document), encoding="utf-8")
    return path
