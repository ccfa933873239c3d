"""What a person must do after a restore with `spec.initialize`, in the terms of Kubernetes.

The run knows its servers only by their addresses, and one Service stands for all of them.
"""

from __future__ import annotations

from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.status import Condition
from bao_backup.core.errors.restore import AlreadyInitializedError, InitIncompleteError
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.restore.node_commands import (
    Pod,
    find_pod,
    namespace_in,
    restart_unsealed_pods,
    unseal_pod,
    with_commands,
)
from bao_backup.core.run.outcome import Result

#: The condition with the next step, and the reason of its event. It stays: no manager asks the servers.
ACTION_REQUIRED = "ActionRequired"
#: Its reasons.
UNSEAL, RESTART = "UnsealRequired", "RestartRequired"
#: Precedes the next step in the message. `restore --kubernetes` prints the whole condition in its place.
NEXT = "; next: "

_START_OVER = "delete the servers' PersistentVolumeClaims and pods, and create another OpenBaoRestore"
#: No login exists yet with which `restore --find-out` could ask.
INITIALIZE_UNKNOWN = (
    "it is unknown whether a server was initialised, and whether it has the backup: if bao status says"
    " Initialized false in every pod, create another OpenBaoRestore; an initialised server has the backup if"
    f" the unseal keys or a login from the time of the backup work on it; otherwise {_START_OVER}"
)


def initializes(observed: ObservedRestore) -> bool:
    """Whether the restore has `spec.initialize`."""
    return observed.document is not None and observed.document.spec.initialize


def advice_after_failure(observed: ObservedRestore, result: Result) -> str:
    """What the run's own error cannot know of Kubernetes. Empty: nothing."""
    if not initializes(observed):
        return ""
    if result.reason == InitIncompleteError.reason:
        return f"on Kubernetes, {_START_OVER}"
    if result.reason == AlreadyInitializedError.reason:
        return (
            "if an earlier restore, or an earlier start of this Job's pod, has initialised it, try the unseal"
            " keys or a login from the time of the backup"
        )
    connection = observed.cluster_document.spec.connection if observed.cluster_document else None
    if result.reason == LeaderError.reason and connection and connection.service:
        return (
            f"empty servers are not ready, so the Service {connection.service.name} lists them only with"
            " publishNotReadyAddresses: name the headless Service in spec.connection.service of the"
            " OpenBaoCluster (in OpenBao's chart, it ends with -internal)"
        )
    return ""


def action_condition(observed: ObservedRestore, result: Result) -> Condition | None:
    """The condition with the next step after a success, and its commands. None if no step is left."""
    if not (result.awaiting_keys or result.restart_required):
        return None
    pod = _restored_pod(observed, result)
    if pod is None:
        steps = result.next_step
    elif result.awaiting_keys:
        steps = _unseal_steps(pod, result.server_product)
    else:
        steps = _restart_steps(pod, result.server_product)
    return Condition(
        type=ACTION_REQUIRED,
        status="True",
        reason=UNSEAL if result.awaiting_keys else RESTART,
        message=steps,
        last_transition_time=result.finished,
        observed_generation=observed.generation,
    )


def action_events(status: RestoreStatus) -> tuple[RecordEvent, ...]:
    """The event about the next step, for the round in which the restore ends."""
    action = status.condition(ACTION_REQUIRED)
    if action is None:
        return ()
    return (RecordEvent(reason=action.reason, message=summarize_action(action), warning=True),)


def summarize_action(action: Condition) -> str:
    """The first step on one line, without its commands."""
    step, has_commands, _ = action.message.partition(":\n")
    return f"{step}; the condition {ACTION_REQUIRED} has the commands" if has_commands else step


def _restored_pod(observed: ObservedRestore, result: Result) -> Pod | None:
    node = result.restored_node
    if node is None:
        return None
    namespace = namespace_in(node.address) or observed.namespace
    return find_pod(node.raft_address or node.address, node_id=node.name, namespace=namespace)


def _unseal_steps(pod: Pod, product: str) -> str:
    first = f"unseal the pod {pod.name} with the unseal keys from the time of the backup"
    others = (
        "then unseal each other pod with the same keys, once it has joined by retry_join and its status says"
        " Initialized true"
    )
    return f"{with_commands(first, unseal_pod(pod, product))}\n{others}"


def _restart_steps(pod: Pod, product: str) -> str:
    step = (
        "restart every unsealed pod of the servers once: until then they may use the Raft TLS key of the"
        " throwaway cluster, which cuts off any pod that starts later"
    )
    others = (
        "leave the sealed pods running: they unseal themselves within a minute of that restart; one that was"
        " restarted while it was sealed needs an empty volume"
    )
    return f"{with_commands(step, [restart_unsealed_pods(pod, product)])}\n{others}"
