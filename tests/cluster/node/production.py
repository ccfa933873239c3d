"""The environment for following docs/start/production-on-kubernetes.md, on a replaceable Kubernetes."""

import os
import re
import sys
from contextlib import ExitStack
from datetime import UTC, datetime

import yaml
from tests.cli.world import NO_METADATA_SERVICES
from tests.cluster.node import servers
from tests.cluster.node.servers import CHARTS, PodServers
from tests.cluster.node.site import RESTRICTED
from tests.harness import build
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.node import image, network
from tests.harness.node.dns import ClusterDns
from tests.harness.node.node import Node
from tests.harness.page import Terminal
from tests.harness.ports import free_ports
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.harness.running import Running
from tests.harness.storage.minio import Minio
from tests.project.tree import ROOT
from tests.servers.manual.administrator import Administrator
from tests.servers.manual.output import alarms

BUCKET = "our-backups"


class ProductionSite(Running):
    """A store, a receiver and an administrator's shell, which outlive each Kubernetes cluster."""

    def __init__(self, folder, authority, image_archive, program):
        self._folder, self._authority, self._binary = folder, authority, program.binary
        self.chart = chart = CHARTS[program.product]
        self.namespace = chart.name
        server = image.server_image(
            folder / "server.tar", name=chart.image, program=program.binary, command=chart.command
        )
        self._images = (image_archive, server)
        self._lasting, self._kubernetes = ExitStack(), ExitStack()
        self.safe = folder / "safe"
        #: The output of all pasted commands.
        self.printed = ""

    def start(self):
        """Start everything but the servers."""
        keep = self._lasting.enter_context
        self._network = keep(network.claimed())
        keep(self._kubernetes)
        self._start_kubernetes("first")
        address = self._network.address
        self.store = keep(
            Minio(self._folder / "minio", build.binary("minio"), self._authority, address=address)
        )
        self.store.root.make_bucket(BUCKET)
        self.administrator = Administrator(self._folder, None, self.store)
        context = self._authority.server_context("receiver", (address,))
        self.receiver = keep(HttpServer(lambda _: HttpResponse(), context=context, host=address))
        self.terminal = keep(Terminal(self.safe, self._environment()))
        (self.safe / "ca.crt").write_bytes(self._authority.ca_file.read_bytes())
        self._own = self._own_words()

    def stop(self):
        """Stop everything."""
        self._lasting.close()

    def replace_kubernetes(self):
        """Replace Kubernetes with one that has another CA, issuer and signing key, and an empty node."""
        self._kubernetes.close()
        self._start_kubernetes("second")

    def _start_kubernetes(self, name):
        keep, folder = self._kubernetes.enter_context, self._folder / name
        self.plane = keep(ControlPlane(folder / "plane", network=self._network, private_issuer=True))
        node = keep(Node(self.plane, folder / "node", images_in_memory=True))
        self._kubernetes.callback(node.kill_kubelet)  # so that nothing waits for pods to stop
        self.dns = keep(ClusterDns(self.plane, node.address))
        keep(TcpProxy(self.plane.url, host=node.address, port=443))  # kubernetes.default.svc
        for tar in self._images:
            node.image_import(tar)
        self.plane.create_namespace(self.namespace, RESTRICTED)
        self.pods = PodServers(self.plane, self.chart, self._authority)
        kubeconfig = self._folder / "kubeconfig"
        kubeconfig.unlink(missing_ok=True)
        kubeconfig.symlink_to(self.plane.kubeconfig)

    def _environment(self):
        (self._folder / "bao-backup").symlink_to(ROOT)
        programs = self._folder / "bin"
        programs.mkdir()
        (programs / self.chart.command).symlink_to(self._binary)
        for name in ("kubectl", "helm"):
            (programs / name).symlink_to(build.binary(name))
        return {
            "PATH": f"{programs}:{sys.prefix}/bin:{os.environ['PATH']}",
            "KUBECONFIG": str(self._folder / "kubeconfig"),
            "HOME": str(self._folder),
            "STATE_DIRECTORY": str(self._folder / "state"),
            "TERM": "dumb",
            "AWS_CA_BUNDLE": str(self._authority.ca_file),
            **NO_METADATA_SERVICES,
        }

    def initialise(self):
        """Initialise and unseal the first server. Two of its three keys are the threshold."""
        self.first_pod = self.chart.pod(0)
        self.pods.until_answers(self.first_pod, "sys/seal-status")
        made = self.pods.call_api(
            self.first_pod, "PUT", "sys/init", {"secret_shares": 3, "secret_threshold": 2}
        )
        self.unseal_keys, self.root_token = made["keys_base64"][:2], made["root_token"]
        for key in self.unseal_keys:
            self.call_api("PUT", "sys/unseal", {"key": key})
        self.pods.until_answers(self.first_pod, "sys/health")

    def call_api(self, method, path, body=None):
        """Send a request to the first server with the root token."""
        return self.pods.call_api(self.first_pod, method, path, body, token=self.root_token)

    def status(self):
        """The cluster's `status.backup`."""
        path = f"/apis/openbao.org/v1alpha1/namespaces/{self.namespace}/openbaoclusters/{self.chart.name}"
        return self.plane.request("GET", path).json()["status"]["backup"]

    # --- following the page as a reader would --------------------------------------------------

    def _own_words(self):
        (port,) = free_ports(1)
        words = {
            "https://s3.example.com": self.store.url,
            "endpoints: []": f"endpoints: [{self._network.address}]",
            "quay.io/openbao/openbao:2.7.2": self.chart.image,
            "openbao-backups": BUCKET,
            "quay.io/openbao/": "localhost/",
            "registry.example/bao-backup": image.NAME.replace(":", "\n  tag: "),
            ' * * *"': ' 29 2 *"',  # so no scheduled backup starts during the test
            "<output of date -u +%FT%TZ>": f"{datetime.now(UTC):%FT%TZ}",
            "8200:8200": f"{port}:8200",
            "127.0.0.1:8200": f"127.0.0.1:{port}",
            "<URL of a dead man's switch>": f"{self.receiver.url}/ping",
            "<URL of a webhook, a chat or mail>": f"{self.receiver.url}/ops",
        }
        for user in ("backup", "prune"):
            keys = self.administrator.keys_of(user)
            words[f"<access key of {user}>"] = keys["accessKeyId"]
            words[f"<secret key of {user}>"] = keys["secretAccessKey"]
        return words

    def _fill_in(self, text):
        for theirs, ours in self._own.items():
            text = text.replace(theirs, ours)
        return self.for_product(text)

    def for_product(self, text):
        """Make the changes that the pages ask of a reader with Vault."""
        text = re.sub(r"openbao(?!\.org|\.yaml)", self.chart.name, text)
        text = re.sub(r"(?<!\S)bao(?= )", self.chart.command, text)
        return text.replace("BAO_", f"{self.chart.command.upper()}_")

    def paste(self, text, answers=(), shown=""):
        """Paste commands, which must succeed and print no warnings except those that the page has `shown`."""
        done = self.terminal.paste(self._fill_in(text), answers, seconds=330)
        if "exec -ti" not in text:  # the pod's terminal may echo a key that is typed this fast
            self.printed += done.printed
        printed = done.printed.replace("Warning:", "warning:")  # as kubectl writes it
        assert (done.failed, alarms(printed, shown)) == ("", []), done.printed
        return done.printed

    def save_files(self, secrets, values, document):
        """Fill in the page's files. The store and the receiver have a private CA."""
        for name in ("identity.txt", "drill-identity.txt"):
            *_, public, private = (self.safe / name).read_text().split()
            self._own |= {f"age1...  # of {name}": public, f"<last line of {name}>": private}
        ca = self._authority.ca_file.read_text()
        secrets = re.sub("<the servers' CA.*>", ca.replace("\n", "\n    "), self._fill_in(secrets))
        objects = list(yaml.safe_load_all(secrets))
        for each in objects:
            if each["metadata"]["name"].endswith("-s3"):
                each["stringData"]["caCert"] = ca
        metadata = {"name": "receivers-ca", "namespace": "bao-backup"}
        objects.append(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"ca.crt": ca}}
        )
        (self.safe / "secrets.yaml").write_text(yaml.safe_dump_all(objects))
        (self.safe / "openbao.yaml").write_text(self._fill_in(document))
        self.save_values(values)

    def save_values(self, text):
        """Write the chart's values, with the address of the current API server."""
        values = yaml.safe_load(self._fill_in(text))
        values["replicas"] = 1  # test_manager_pod has two
        values["extraEnv"] += servers.api_variables(self.plane)
        (self.safe / "values.yaml").write_text(yaml.safe_dump(values))
