"""The shell commands that restart and unseal one server, in a pod or on a machine.

Each command is one line for a POSIX shell, and waits until the next one can work.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.core import shell
from bao_backup.core.errors.base import one_line
from bao_backup.core.products import VAULT
from bao_backup.core.server.client_tls import ClientTls

#: A pod of a StatefulSet, as the Helm chart and the OpenBao operator name it in the Raft configuration.
_POD_NAME_PATTERN = re.compile(r"[a-z0-9][a-z0-9-]*-\d+")
_POD_HOST_PATTERN = re.compile(
    rf"({_POD_NAME_PATTERN.pattern})\.(?:[a-z0-9-]+-internal|[a-z0-9-]+\.[a-z0-9-]+\.svc(?:\..*)?)"
)
_SERVICE_HOST_PATTERN = re.compile(r"\.([a-z0-9-]+)\.svc\b")
#: The Raft leader backs off from a node that was down, so it takes a while to count for the quorum.
_WAIT_FOR_REJOIN = "sleep 15"
#: OpenBao refuses to unseal or join a node if the user's shell sets BAO_NAMESPACE.
ROOT_NAMESPACE_FLAG = "-namespace=/"


class Pod(NamedTuple):
    """A server's pod. An empty namespace means that of the user's kubectl context."""

    name: str
    namespace: str = ""

    @property
    def kubectl(self) -> str:
        """The `kubectl` command prefix that selects the pod's namespace."""
        flags = ["-n", self.namespace] if self.namespace else []
        return shell.join(["kubectl", *flags])


def find_service_namespace(text: str) -> str:
    """Return the Kubernetes namespace of the first Service name in `text`, or "" if there is none."""
    service = _SERVICE_HOST_PATTERN.search(text)
    return service[1] if service else ""


def find_pod(address: str, *, node_id: str = "", namespace: str = "") -> Pod | None:
    """Return the pod behind an API or Raft address, or None if the server is not known to run in one.

    Args:
        address: a URL, or a host and port.
        node_id: the server's Raft node id, which may be the pod's name if `address` is an IP address.
        namespace: the servers' namespace, unless `address` names one. Empty if they may not run in pods.
    """
    host = parse_host(address)
    if match := _POD_HOST_PATTERN.fullmatch(host):
        return Pod(match[1], find_service_namespace(host) or namespace)
    return Pod(node_id, namespace) if namespace and _POD_NAME_PATTERN.fullmatch(node_id) else None


def unseal_pod_commands(pod: Pod, product: str) -> tuple[str, ...]:
    """Return commands that wait for the server, prompt for unseal keys, and wait until the pod is Ready."""
    program = cli_name(product)
    status = f"{pod.kubectl} exec {shell.quote(pod.name)} -- {program} status"
    # Poll the server itself: a sealed server is never Ready, and a running container may not listen yet.
    wait_for_server = f"for i in $(seq 150); do {status} 2>/dev/null | grep Sealed && break; sleep 2; done"
    unseal = f"{pod.kubectl} exec -ti {shell.quote(pod.name)} -- {program} operator unseal"
    return wait_for_server, _unseal_loop(status, unseal), _kubectl_wait(pod, "condition=Ready")


def restart_pod_commands(pod: Pod, product: str, *, needs_keys: bool) -> tuple[str, ...]:
    """Return commands that replace the pod, and wait until its server counts for the quorum again."""
    wait_for_auto_unseal = (_kubectl_wait(pod, "create"), _kubectl_wait(pod, "condition=Ready"))
    start = unseal_pod_commands(pod, product) if needs_keys else wait_for_auto_unseal
    return f"{pod.kubectl} delete pod {shell.quote(pod.name)}", *start, _WAIT_FOR_REJOIN


def restart_unsealed_pods_command(pod: Pod, product: str) -> str:
    """Return a command that replaces every unsealed pod in the StatefulSet of `pod`.

    It does not wait for a quorum between pods. A pod that has joined but is still sealed has its Raft TLS key
    only in memory, so it must keep running.
    """
    siblings = shell.quote(f"pod/{pod.name.rpartition('-')[0]}-[0-9]*")
    is_unsealed = f"{pod.kubectl} exec $pod -- {cli_name(product)} status >/dev/null 2>&1"
    pods = f"$({pod.kubectl} get pods -o name | grep -x {siblings})"
    return f"for pod in {pods}; do if {is_unsealed}; then {pod.kubectl} delete $pod; fi; done"


def restart_service_commands(
    address: str, product: str, tls: ClientTls, *, needs_keys: bool
) -> tuple[str, ...]:
    """Return commands that restart the server's systemd service, and unseal it if `needs_keys`.

    If the API `address` is empty, the commands use the address from the shell's environment. The node
    may lack the files of `tls`, such as a safe's CA: then those of its own shell count.
    """
    program = cli_name(product)
    address_flag = f" -address={shell.quote(address)}" if address else ""
    flags = address_flag + "".join(
        f" {shell.quote(flag)}" for flag in ClientTls(server_name=tls.server_name).flags
    )
    files = {"cacert": tls.ca_file, "client_cert": tls.client_cert_file, "client_key": tls.client_key_file}
    use_files = (
        f"if [ -f {shell.quote(file)} ]; then export {program.upper()}_{name.upper()}={shell.quote(file)}; fi"
        for name, file in files.items()
        if file
    )
    status = f"{program} status{flags}"
    enter_key = f"{program} operator unseal{flags} {ROOT_NAMESPACE_FLAG}"
    unseal = [_unseal_loop(status, enter_key)] if needs_keys else []
    # A node whose shell lacks the CA could not be unsealed from there.
    unless_untrusted = f"{status} 2>&1 | grep x509 || " if tls.ca_file else ""
    return (
        *use_files,
        f"{unless_untrusted}systemctl restart {'vault' if product == VAULT else 'openbao'}",
        *unseal,
        _WAIT_FOR_REJOIN,
        status,
    )


def format_step_with_commands(step: str, commands: Iterable[str]) -> str:
    """Format an instruction, followed by each of its commands on an indented line."""
    return "\n    ".join(map(one_line, (f"{step}:", *commands)))


def host_and_port(address: str) -> str:
    """Return the "host:port" part of an address, which may have a scheme."""
    return address.rpartition("://")[2].partition("/")[0]


def parse_host(address: str) -> str:
    """Return the host of an address, or the whole address if it cannot be parsed."""
    try:
        return urlsplit(f"//{host_and_port(address)}").hostname or address
    except ValueError:
        return address


def cli_name(product: str) -> str:
    """Return the name of the command-line program of this product."""
    return "vault" if product == VAULT else "bao"


def _unseal_loop(status: str, unseal: str) -> str:
    return f"until {status} >/dev/null 2>&1; do {unseal} || break; done"


def _kubectl_wait(pod: Pod, event: str) -> str:
    return f"{pod.kubectl} wait --for={event} --timeout=5m pod/{shell.quote(pod.name)}"
