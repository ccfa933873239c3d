"""Formats an OpenBaoRestore's status for `restore --kubernetes`, with options and commands to paste."""

import re
from collections.abc import Iterator

from bao_backup.cli.commands.restore.messages import CHECK_PREFIX, UNDO_NEEDS_PREFIX, UNDO_PREFIX
from bao_backup.cli.printed_commands import CommandLine, format_command
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import hints_for_current_command
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.reconcile.restore.final_status import RESTART_REQUIRED, SEE_WARNINGS
from bao_backup.core.reconcile.restore.next_steps import (
    ACTION_REQUIRED,
    FIND_OUT_NEEDS,
    FIND_OUT_PREFIX,
    NEXT_STEP_PREFIX,
    UNDO_FROM_FILE_HINT,
    UNDO_INSTRUCTIONS_PREFIX,
    distrusts_safety_backup,
)
from bao_backup.core.restore.outcome import LOGINS_GONE_HINT, revocations_reminder
from bao_backup.core.restore.rewording import fields_to_options
from bao_backup.flows.catalog.hints import DocumentLookupHints

#: Captures a key or the name of a target, unless it was truncated.
_VALUE_PATTERN = r"([^\s;…]+)(?=;|$)"
#: The parameters that the undo command repeats: it needs the same force and identity as the restore.
_UNDO_PARAMETERS = ("identity_secret", "force", "accept_other_keys", "deadline")


def reword_for_cli(message: str, source: ClusterSelection) -> str:
    """Rewrite a status message or warning in terms of command-line options.

    Strips the references to warnings, undo and --find-out, which the command prints separately.
    """
    message = (
        message.partition(FIND_OUT_PREFIX)[0].partition(UNDO_INSTRUCTIONS_PREFIX)[0].replace(SEE_WARNINGS, "")
    )
    for_document = DocumentLookupHints()
    for_cli = hints_for_current_command(source)
    key_pattern = re.escape(for_document.restore_key("")) + _VALUE_PATTERN
    message = re.sub(key_pattern, lambda match: for_cli.restore_key(match[1]), message)
    target_pattern = re.escape(for_document.read_from("")) + _VALUE_PATTERN
    message = re.sub(target_pattern, lambda match: for_cli.read_from(match[1]), message)
    return fields_to_options(message)


def format_result(status: RestoreStatus, source: ClusterSelection) -> str:
    """Format the message of a successful restore, without its next steps."""
    message = reword_for_cli(status.message.partition(NEXT_STEP_PREFIX)[0], source)
    return message.replace(f"; {LOGINS_GONE_HINT}", "")


def format_next_steps(status: RestoreStatus) -> Iterator[str]:
    """Yield a "next:" line for each manual step that remains after a successful restore."""
    for kind in (ACTION_REQUIRED, RESTART_REQUIRED):
        if condition := status.condition(kind):
            yield f"next: {condition.message}"
    if LOGINS_GONE_HINT in status.message:
        yield f"next: {LOGINS_GONE_HINT}"
    yield f"next: {revocations_reminder(status.safety_backup_key)}"


def format_find_out_lines(status: RestoreStatus) -> list[str]:
    """Return the --find-out command and its requirements, or [] if the status does not suggest it."""
    command = status.message.partition(FIND_OUT_PREFIX)[2]
    return [f"The next command needs {FIND_OUT_NEEDS}.", CHECK_PREFIX + command] if command else []


def format_undo_lines(cluster: OpenBaoCluster, source: ClusterSelection, status: RestoreStatus) -> list[str]:
    """Return the command that restores the safety backup, and its requirements. [] if there is no backup."""
    key = status.safety_backup_key
    command_line = CommandLine.current()
    if not key:
        return []
    if distrusts_safety_backup(cluster):
        return [f"{UNDO_NEEDS_PREFIX}the safety backup {key}: {UNDO_FROM_FILE_HINT}"]
    arguments = ["restore", "--kubernetes", *command_line.options(("kubeconfig", "kube_context"))]
    arguments += ["--cluster", f"{cluster.metadata.namespace}/{cluster.metadata.name}", "--key", key]
    target = status.safety_backup_target or source.target_name
    if target and (target != PRIMARY or source.target_name):
        arguments += ["--target-name", target]
    requirements = []
    if is_encrypted(key) and "identity_secret" not in command_line.parameters:
        requirements.append(
            f"{UNDO_NEEDS_PREFIX}the private key of a recipient in a Secret: add --identity-secret NAME"
        )
    return [
        *requirements,
        UNDO_PREFIX + format_command([*arguments, *command_line.options(_UNDO_PARAMETERS)]),
    ]
