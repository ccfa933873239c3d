"""The next steps in an OpenBaoRestore's status, with commands that are complete enough to paste.

They cover unsealing or restarting pods after `spec.initialize`, checking an unknown outcome, and undoing a
restore from its safety backup. The manager adds them because the run knows its servers only by address, and
one Service stands for all of them.
"""

from datetime import UTC

from bao_backup.core import shell
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import RestoreStatus, safety_target, source_target
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import Condition
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url, without_role
from bao_backup.core.errors.restore import AlreadyInitializedError, InitIncompleteError
from bao_backup.core.errors.server import LeaderError
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.restore.node_commands import (
    Pod,
    find_pod,
    find_service_namespace,
    format_step_with_commands,
    restart_unsealed_pods_command,
    unseal_pod_commands,
)
from bao_backup.core.restore.outcome import FIND_OUT_COMMAND
from bao_backup.core.run.outcome import Result

#: The condition with the next step. It is never cleared, since no manager queries the servers.
ACTION_REQUIRED = "ActionRequired"
#: The reasons of that condition, and of its event.
UNSEAL_REASON = "UnsealRequired"
RESTART_REASON = "RestartRequired"
#: Precedes the next step in the message. `restore --kubernetes` prints the whole condition in its place.
NEXT_STEP_PREFIX = "; next: "

_START_OVER_HINT = "delete the servers' PersistentVolumeClaims and pods, and create another OpenBaoRestore"
#: Does not suggest `restore --find-out`, for which new servers have no login yet.
INIT_UNKNOWN_MESSAGE = (
    "it is unknown whether a server was initialised, and whether it has the backup: if bao status says"
    " Initialized false in every pod, create another OpenBaoRestore; an initialised server has the backup if"
    " the unseal keys or a login from the time of the backup work on it;"
    f" otherwise {_START_OVER_HINT}"
)

#: What `restore --find-out` needs: it runs at a terminal, and cannot use the Job's Secrets.
FIND_OUT_NEEDS = "a shell with BAO_ADDR, a token and access to the target"
#: Precedes the command, which ends the message. `restore --kubernetes` prints it on a line of its own.
FIND_OUT_PREFIX = f"; to find out, run in {FIND_OUT_NEEDS}: "

#: The start of the instructions for a document. `restore --kubernetes` prints a command in their place.
UNDO_INSTRUCTIONS_PREFIX = ": to go back, "
UNDO_FROM_FILE_HINT = (
    "download it, and restore the file at a terminal: no trusted key signed it, so a Job refuses it"
)


def is_init_restore(observed: ObservedRestore) -> bool:
    """Whether the restore has `spec.initialize`."""
    return observed.document is not None and observed.document.spec.initialize


def init_failure_hint(observed: ObservedRestore, result: Result) -> str:
    """Return a Kubernetes-specific hint for a failed restore with `spec.initialize`, or ""."""
    if not is_init_restore(observed):
        return ""
    if result.reason == InitIncompleteError.reason:
        return f"on Kubernetes, {_START_OVER_HINT}"
    if result.reason == AlreadyInitializedError.reason:
        return (
            "if an earlier restore, or an earlier start of this Job's pod, has initialised it, try the unseal"
            " keys or a login from the time of the backup; a server with an initialize block initialises"
            " every empty volume itself, so remove that block first"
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
    """Build the ActionRequired condition, or return None if no unseal or restart is needed."""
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
        reason=UNSEAL_REASON if result.awaiting_keys else RESTART_REASON,
        message=steps,
        last_transition_time=result.finished,
        observed_generation=observed.generation,
    )


def action_events(status: RestoreStatus) -> tuple[RecordEvent, ...]:
    """Return the warning event for the ActionRequired condition, if set. Recorded when the restore ends."""
    action = status.condition(ACTION_REQUIRED)
    if action is None:
        return ()
    return (RecordEvent(reason=action.reason, message=summarize_action(action), warning=True),)


def summarize_action(action: Condition) -> str:
    """Return the condition's first step on one line, without its commands."""
    step, has_commands, _ = action.message.partition("\n")
    return (
        f"{step.removesuffix(':')}; the condition {ACTION_REQUIRED} has the commands"
        if has_commands
        else step
    )


def _restored_pod(observed: ObservedRestore, result: Result) -> Pod | None:
    """Return the pod of the server that received the backup, or None if it is unknown."""
    node = result.restored_node
    if node is None:
        return None
    namespace = find_service_namespace(node.address) or observed.namespace
    return find_pod(node.raft_address or node.address, node_id=node.name, namespace=namespace)


def _unseal_steps(pod: Pod, product: str) -> str:
    first = f"unseal the pod {pod.name} with the unseal keys from the time of the backup"
    others = (
        "then unseal each other pod with the same keys, once it has joined, by retry_join or `operator raft"
        " join`, and its status says Initialized true"
    )
    return f"{format_step_with_commands(first, unseal_pod_commands(pod, product))}\n{others}"


def _restart_steps(pod: Pod, product: str) -> str:
    step = (
        "restart every unsealed pod of the servers once: until then they may use the Raft TLS key of the"
        " throwaway cluster, which cuts off any pod that starts later"
    )
    others = (
        "leave the sealed pods running: they unseal themselves within a minute of that restart; one that was"
        " restarted while it was sealed needs an empty volume; a pod without retry_join needs `operator raft"
        f" join` to the restored pod {pod.name}"
    )
    return f"{format_step_with_commands(step, [restart_unsealed_pods_command(pod, product)])}\n{others}"


def find_out_command(observed: ObservedRestore) -> str:
    """Build the `restore --find-out` command for this restore, or "" if the documents name no target."""
    document = observed.document
    cluster = observed.cluster_document
    status = observed.status
    if document is None or cluster is None:
        return ""
    if (target := source_target(document, cluster, status.snapshot_target)) is None:
        return ""
    source = document.spec.source
    if key := status.snapshot_key or source.key:
        options = ["--key", key]
    else:  # not --latest: by now, that may select a backup taken after this restore
        started = status.start_time or observed.created
        cutoff = min(source.before, started) if source.before else started
        options = ["--before", cutoff.astimezone(UTC).isoformat().replace("+00:00", "Z")]
    keys = [key]
    # The command reads both backups from one target.
    if status.safety_backup_key and safety_target(document, cluster, status.safety_backup_target) == target:
        options += ["--former", status.safety_backup_key]
        keys.append(status.safety_backup_key)
    if document.spec.identity_secret or any(map(is_encrypted, keys)):
        options += ["--identity", "FILE"]
    return f"{FIND_OUT_COMMAND} {shell.join([*_target_options(observed, target), *options])}"


def list_safety_backups_command(observed: ObservedRestore) -> str:
    """Build the command that lists the cluster's safety backups."""
    document = observed.document
    cluster = observed.cluster_document
    target = safety_target(document, cluster) if document and cluster else None
    options = _target_options(observed, target) if target else []
    return shell.join(["bao-backup", "list", "--class", "pre-restore", *options])


def _target_options(observed: ObservedRestore, target: Target) -> list[str]:
    cluster = observed.document.spec.cluster if observed.document else ""
    url = format_target_url(without_role(target))
    return ["--target", url, "--cluster", f"{observed.namespace}/{cluster}"]


def safety_target_name(observed: ObservedRestore, reported: str = "") -> str:
    """Return the name of the safety backup's target, or "" if that is `spec.source.target`.

    `reported` is the fallback target that stored it, according to the run's result.
    """
    if reported:
        return reported
    if observed.document and observed.document.spec.source.target_name:
        return observed.document.spec.source.target_name
    return "" if _uses_source_target(observed) else PRIMARY


def describe_undo(observed: ObservedRestore) -> str:
    """Say where the safety backup is, and how to restore it.

    The suggested document changes only the source, and keeps the login, force and identity.
    """
    spec = observed.document.spec if observed.document else None
    key = observed.status.safety_backup_key
    target = observed.status.safety_backup_target
    prefix = f"the old data is at {key}{_target_suffix(target)}{UNDO_INSTRUCTIONS_PREFIX}"
    if observed.cluster_document is not None and distrusts_safety_backup(observed.cluster_document):
        return prefix + UNDO_FROM_FILE_HINT
    source = f"key: {key}"
    if target not in {"", PRIMARY} or (spec and spec.source.target_name):
        source += f", targetName: {target}"
    changes = f"spec.source: {{{source}}}"
    if _uses_source_target(observed):
        changes += " and the same spec.source.target"
    if is_encrypted(key) and not (spec and spec.identity_secret):
        changes += ", and with spec.identitySecretRef to decrypt it"
    return f"{prefix}create this OpenBaoRestore under another name, with {changes}"


def distrusts_safety_backup(cluster: OpenBaoCluster) -> bool:
    """Whether the cluster restores only signed backups, but has no key to sign its safety backups."""
    backup = cluster.spec.backup
    return backup is not None and bool(backup.trusted_keys) and backup.signing is None


def describe_safety_backup_search(observed: ObservedRestore) -> str:
    """Say how to find the safety backup of a run that did not report its key."""
    in_target = _target_suffix(safety_target_name(observed))
    return f"{list_safety_backups_command(observed)} shows the safety backup{in_target}, if there is one"


def _target_suffix(name: str) -> str:
    return "" if name in {"", PRIMARY} else f" in the target {name}"


def _uses_source_target(observed: ObservedRestore) -> bool:
    """Whether the cluster has no `spec.backup`, so that the restore must use `spec.source.target`."""
    cluster = observed.cluster_document
    return cluster is not None and cluster.spec.backup is None
