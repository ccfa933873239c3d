"""A Kubernetes node with containerd, a kubelet and a bridge, so that pods really run on this machine.

Pods reach the host only at the network's address. They can resolve no name except localhost, unless a test
starts `ClusterDns`. NetworkPolicies have no effect, because the bridge does not implement them. The commands
`kubectl logs` and `kubectl exec` work.
"""

import shutil
import subprocess
from pathlib import Path

from tests.harness import build, debian
from tests.harness.errors import HarnessError
from tests.harness.kubernetes import kubeconfig
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.node import files as node_files
from tests.harness.node import image
from tests.harness.node import machine as node_machine
from tests.harness.node import remains as node_remains
from tests.harness.node.files import Places
from tests.harness.node.network import Network
from tests.harness.node.sandbox import Sandbox
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess, wait_until
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.harness.running import Running

#: The profiles that an administrator installs on each node.
SECCOMP_PROFILES = Path(__file__).parents[3] / "deploy" / "seccomp"


class Node(Running):
    """One node, on the network of its control plane, with its logs in one folder."""

    def __init__(self, control_plane: ControlPlane, folder: Path, *, images_in_memory: bool = False) -> None:
        """Use `images_in_memory` for a short-lived node: on disk, images are slow to load and delete."""
        if control_plane.network is None:
            raise HarnessError("a node needs a control plane with a network: ControlPlane(network=...)")
        self.control_plane = control_plane
        self.network: Network = control_plane.network
        self.folder = folder
        self._images_in_memory = images_in_memory
        self.name = f"{self.network.bridge}-node"
        #: The address at which pods reach the host.
        self.address = self.network.address
        self.places = Places(folder, self.network)
        self._api_for_pods: TcpProxy | None = None
        self.sandbox = Sandbox(folder, [self.places.state])
        # containerd finds its shim on the PATH, and the shim finds runc there.
        variables = {"PATH": debian.PATH}
        # The commands are set later, once the sandbox is running.
        self.containerd = ServerProcess("containerd", (), log=folder / "containerd.log", variables=variables)
        self.kubelet = ServerProcess("kubelet", (), log=folder / "kubelet.log", variables=variables)
        self.containerd.other_logs.append(self.places.logs)

    @staticmethod
    def missing() -> str:
        """Return the reason why this machine cannot run a node, or "" if it can."""
        return node_machine.missing()

    # --- starting and stopping -----------------------------------------------------------------

    def start(self) -> None:
        """Start the node, and wait until a pod can be scheduled on it."""
        lacks = self.missing()
        if lacks:
            raise HarnessError(lacks)
        node_remains.clear(self.network)
        self.places.state.mkdir(mode=0o700)
        (self.places.state / node_remains.OWNER).write_text(str(self.folder), encoding="utf-8")
        self.folder.mkdir(parents=True, exist_ok=True)
        self._make_bridge()
        # An API server listens on a single address, here loopback, so pods reach it through a proxy.
        self._api_for_pods = TcpProxy(self.control_plane.url, host=self.address, port=self.control_plane.port)
        node_files.write_network(self.places)
        node_files.write_containerd(self.places, debian.program("runc") or "runc", self._snapshotter())
        self._configure_kubelet()
        self._start_sandbox()
        self.containerd.start()
        self.containerd.wait_ready(self._containerd_answers)
        pause = self.folder / "pause.tar"
        image.program_image(pause, name=node_files.PAUSE, program=build.binary("pause"))
        self.image_import(pause)
        self.start_kubelet()

    def _start_sandbox(self) -> None:
        self.sandbox.start()
        folder, inside = self.folder, self.sandbox.inside
        if self._images_in_memory:
            self.places.containerd.mkdir(exist_ok=True)
            _run(inside(["mount", "-t", "tmpfs", "none", self.places.containerd]))
        self.containerd.command = inside(["containerd", "--config", folder / "containerd.toml"])
        self.kubelet.command = inside(
            [
                *(build.binary("kubelet"), "--config", folder / "kubelet.yaml"),
                *("--kubeconfig", folder / "kubelet.kubeconfig", "--root-dir", self.places.kubelet),
                *("--hostname-override", self.name, "--node-ip", self.address),
            ]
        )

    def _make_bridge(self) -> None:
        """Create the bridge before the kubelet, which refuses an address that no interface has."""
        bridge = self.network.bridge
        # Without its own MAC address, the bridge borrows a pod's. When that pod exits, the other pods cannot
        # reach the host for a minute.
        mac = f"02:00:0a:58:{self.network.number:02x}:01"
        self._ip("link", "add", bridge, "address", mac, "type", "bridge")
        self._ip("address", "add", f"{self.address}/24", "dev", bridge)
        self._ip("link", "set", bridge, "up")

    def _snapshotter(self) -> str:
        """Choose containerd's snapshotter. overlayfs cannot run on an overlay, such as a container's root."""
        command = ["stat", "--file-system", "--format", "%T", str(self.folder)]
        is_on_overlay = not self._images_in_memory and _run(command).strip() == "overlayfs"
        return "native" if is_on_overlay else "overlayfs"

    def _configure_kubelet(self) -> None:
        plane = self.control_plane
        # The same certificate authenticates the kubelet to the API server, and serves its log endpoint.
        hosts = (self.name, self.address)
        owner = plane.authority.issue("kubelet", hosts, user=f"system:node:{self.name}", group="system:nodes")
        kubeconfig.write(self.folder / "kubelet.kubeconfig", plane.url, plane.ca_file, owner)
        first, second = free_ports(2)
        node_files.write_kubelet(self.places, owner, plane.ca_file, (first, second))
        shutil.copytree(SECCOMP_PROFILES, self.places.kubelet / "seccomp", dirs_exist_ok=True)

    def stop(self) -> None:
        """Stop the node and its pods, and remove everything that it created outside its folder."""
        if self.kubelet.running and self.control_plane.answers():
            self._end_pods()
        self.kubelet.stop(grace=5)
        node_remains.kill_containers(self.network)
        self.containerd.stop()
        self.sandbox.stop()
        if self._api_for_pods:
            self._api_for_pods.stop()
        if (self.places.state / node_remains.OWNER).exists():
            node_remains.clear(self.network)

    def _end_pods(self) -> None:
        # The kubelet removes pods most cleanly. `stop` kills whatever it does not remove in time.
        try:
            self.control_plane.kubectl("cordon", self.name)
            every = ("pods", "--all", "--all-namespaces", "--grace-period=1", "--timeout=15s")
            self.control_plane.kubectl("delete", *every)
            wait_until("the sandboxes to end", lambda: not self._ctr("tasks", "list", "--quiet"), seconds=5)
            self.control_plane.kubectl("delete", "node", self.name, "--timeout=5s")
        except HarnessError:
            return

    # --- failure and recovery ------------------------------------------------------------------

    def start_kubelet(self) -> None:
        """Start the kubelet, and wait until the node is ready."""
        self.kubelet.start()
        self.kubelet.wait_ready(self.ready, seconds=60)

    def kill_kubelet(self) -> None:
        """Kill the kubelet to simulate a crash. Its containers keep running, but their state goes unreported.

        `lost_node.lost` also waits until the control plane treats the node as lost.
        """
        self.kubelet.kill()

    def heal(self) -> None:
        """Restart containerd and the kubelet if a test left them stopped."""
        if not self.containerd.running:
            self.containerd.start()
            self.containerd.wait_ready(self._containerd_answers)
        if not self.kubelet.running:
            self.start_kubelet()

    def ready(self) -> bool:
        """Whether the node is Ready and has no taints, so that pods can be scheduled on it."""
        answer = self.control_plane.request("GET", f"/api/v1/nodes/{self.name}")
        if answer.status != 200:
            return False
        node = answer.json()
        conditions = {each["type"]: each["status"] for each in node["status"].get("conditions", [])}
        return conditions.get("Ready") == "True" and not node["spec"].get("taints")

    # --- images --------------------------------------------------------------------------------

    def image_import(self, tar: Path) -> None:
        """Import an image into the node, under the name that it has in the tar file.

        Pods must not try to pull it: use `imagePullPolicy: Never` or `IfNotPresent`.
        """
        self._ctr("images", "import", str(tar))

    def images(self) -> list[str]:
        """Return the names of the images on the node."""
        return self._ctr("images", "list", "--quiet").split()

    def _containerd_answers(self) -> bool:
        try:
            self._ctr("version")
        except HarnessError:
            return False
        return True

    def _ctr(self, *arguments: str) -> str:
        options = ("--address", str(self.places.socket), "--namespace", "k8s.io")
        return _run([debian.program("ctr") or "ctr", *options, *arguments])

    def _ip(self, *arguments: str) -> None:
        _run([debian.program("ip") or "ip", *arguments])


def _run(command: list[str]) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise HarnessError(f"{' '.join(command)}: {(done.stdout + done.stderr).strip()[-500:]}")
    return done.stdout
