"""The shell commands that restart and unseal one server, in a pod or on a machine.

Each command is one line for a POSIX shell, and waits until the next one can work.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.core.errors.base import one_line
from bao_backup.core.products import VAULT

#: A pod of a StatefulSet, as the Helm chart and the OpenBao operator name it in the Raft configuration.
_POD_NAME = re.compile(r"[a-z0-9][a-z0-9-]*-\d+")
_POD = re.compile(rf"({_POD_NAME.pattern})\.(?:[a-z0-9-]+-internal|[a-z0-9-]+\.[a-z0-9-]+\.svc(?:\..*)?)")
_SERVICE = re.compile(r"\.([a-z0-9-]+)\.svc\b")
#: Raft's leader backs off from a node that was gone, so that node does not count for the quorum at once.
_REJOIN = "sleep 15"


class Pod(NamedTuple):
    """The pod of a server. An empty namespace is that of the user's context."""

    name: str
    namespace: str = ""

    @property
    def kubectl(self) -> str:
        """The start of a command in its namespace."""
        return shlex.join(["kubectl", *(["-n", self.namespace] if self.namespace else [])])


def namespace_in(text: str) -> str:
    """The Kubernetes namespace of the first Service name in the text. Empty if there is none."""
    service = _SERVICE.search(text)
    return service[1] if service else ""


def find_pod(address: str, *, node_id: str = "", namespace: str = "") -> Pod | None:
    """The pod behind an API or Raft address. None if the server is not known to run in one.

    Args:
        address: a URL, or a host and port.
        node_id: its Raft node id. A pod that is known by its IP address may have its name there.
        namespace: where the servers run, unless the address says so. Empty if they may run on machines.
    """
    host = host_of(address)
    if pod := _POD.fullmatch(host):
        return Pod(pod[1], namespace_in(host) or namespace)
    return Pod(node_id, namespace) if namespace and _POD_NAME.fullmatch(node_id) else None


def unseal_pod(pod: Pod, product: str) -> tuple[str, ...]:
    """Wait until the server in the pod answers, ask for keys until it is unsealed, and wait for the pod."""
    program = _program(product)
    status = f"{pod.kubectl} exec {pod.name} -- {program} status"
    # A sealed server is never Ready, and a running container does not listen yet: only the server can tell.
    answers = f"for i in $(seq 150); do {status} 2>/dev/null | grep Sealed && break; sleep 2; done"
    unseal = f"{pod.kubectl} exec -ti {pod.name} -- {program} operator unseal"
    return answers, _until_unsealed(status, unseal), _wait_for(pod, "condition=Ready")


def restart_pod(pod: Pod, product: str, *, needs_keys: bool) -> tuple[str, ...]:
    """Replace the pod, and wait until its server counts for the quorum again."""
    unseals_itself = (_wait_for(pod, "create"), _wait_for(pod, "condition=Ready"))
    start = unseal_pod(pod, product) if needs_keys else unseals_itself
    return f"{pod.kubectl} delete pod {pod.name}", *start, _REJOIN


def restart_unsealed_pods(pod: Pod, product: str) -> str:
    """Replace each unsealed pod of this pod's StatefulSet, without waiting for a quorum in between.

    A pod that has joined and is still sealed has its Raft TLS key only in memory, so it must keep running.
    """
    siblings = shlex.quote(f"pod/{pod.name.rpartition('-')[0]}-[0-9]*")
    is_unsealed = f"{pod.kubectl} exec $pod -- {_program(product)} status >/dev/null 2>&1"
    pods = f"$({pod.kubectl} get pods -o name | grep -x {siblings})"
    return f"for pod in {pods}; do if {is_unsealed}; then {pod.kubectl} delete $pod; fi; done"


def restart_service(address: str, product: str, *, needs_keys: bool) -> tuple[str, ...]:
    """The same on the server's machine. Without its API `address`, the shell's own is used."""
    program, where = _program(product), f" -address={shlex.quote(address)}" if address else ""
    status = f"{program} status{where}"
    unseal = [_until_unsealed(status, f"{program} operator unseal{where}")] if needs_keys else []
    return f"systemctl restart {'vault' if product == VAULT else 'openbao'}", *unseal, _REJOIN, status


def with_commands(step: str, commands: Iterable[str]) -> str:
    """A step for people, and below it each of its commands on an indented line."""
    return "\n    ".join(map(one_line, (f"{step}:", *commands)))


def authority_of(address: str) -> str:
    """The host and port of an address, with or without a scheme."""
    return address.rpartition("://")[2].partition("/")[0]


def host_of(address: str) -> str:
    """The host of an address, or all of it if it cannot be parsed."""
    try:
        return urlsplit(f"//{authority_of(address)}").hostname or address
    except ValueError:
        return address


def _program(product: str) -> str:
    return "vault" if product == VAULT else "bao"


def _until_unsealed(status: str, unseal: str) -> str:
    return f"until {status} >/dev/null 2>&1; do {unseal} || break; done"


def _wait_for(pod: Pod, event: str) -> str:
    return f"{pod.kubectl} wait --for={event} --timeout=5m pod/{pod.name}"
