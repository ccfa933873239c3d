"""The status of an OpenBaoRestore in the terms of `restore --kubernetes`: options, and commands to paste."""

from __future__ import annotations

import re
from collections.abc import Iterator

from bao_backup.cli.commands.restore.messages import TO_CHECK, TO_UNDO, UNDOING_NEEDS
from bao_backup.cli.printed_commands import CommandLine, format_command
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import advice_for
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.reconcile.restore.next_steps import (
    ACTION_REQUIRED,
    BY_FILE,
    FIND_OUT_NEEDS,
    NEXT,
    TO_FIND_OUT,
    TO_GO_BACK,
    refuses_safety_backup,
)
from bao_backup.core.reconcile.restore.run_ended import RESTART_REQUIRED, SEE_WARNINGS
from bao_backup.core.restore.outcome import LOGINS_GONE
from bao_backup.core.restore.rewording import as_options
from bao_backup.flows.catalog.hints import DocumentAdvice

#: Captures a key or the name of a target. One that a short result has cut off does not match.
_VALUE = r"([^\s;…]+)(?=;|$)"
#: The parameters that the way back repeats after the key. It needs force and the identity like the restore.
_REPEATED = ("identity_secret", "force", "accept_other_keys", "deadline")


def for_command(message: str, source: ClusterSelection) -> str:
    """A message or a warning of the status. The command prints the warnings and the commands apart."""
    message = message.partition(TO_FIND_OUT)[0].partition(TO_GO_BACK)[0].replace(SEE_WARNINGS, "")
    document, command = DocumentAdvice(), advice_for(source)
    message = re.sub(
        re.escape(document.restore_key("")) + _VALUE, lambda key: command.restore_key(key[1]), message
    )
    message = re.sub(
        re.escape(document.read_from("")) + _VALUE, lambda name: command.read_from(name[1]), message
    )
    return as_options(message)


def result_in_words(status: RestoreStatus, source: ClusterSelection) -> str:
    """The message of a successful restore, without what `next_steps` has."""
    return for_command(status.message.partition(NEXT)[0], source).replace(f"; {LOGINS_GONE}", "")


def next_steps(status: RestoreStatus) -> Iterator[str]:
    """What a person must do after a successful restore."""
    for kind in (ACTION_REQUIRED, RESTART_REQUIRED):
        if condition := status.condition(kind):
            yield f"next: {condition.message}"
    if LOGINS_GONE in status.message:
        yield f"next: {LOGINS_GONE}"


def find_out(status: RestoreStatus) -> list[str]:
    """The command that finds out the outcome, after what it needs. Empty unless the status advises it."""
    command = status.message.partition(TO_FIND_OUT)[2]
    return [f"The next command needs {FIND_OUT_NEEDS}.", TO_CHECK + command] if command else []


def way_back(cluster: OpenBaoCluster, source: ClusterSelection, status: RestoreStatus) -> list[str]:
    """The command that restores the safety backup, after what it needs. Empty without a safety backup."""
    key, line = status.safety_backup_key, CommandLine.current()
    if not key:
        return []
    if refuses_safety_backup(cluster):
        return [f"{UNDOING_NEEDS}the safety backup {key}: {BY_FILE}"]
    words = ["restore", "--kubernetes", *line.options(("kubeconfig", "kube_context"))]
    words += ["--cluster", f"{cluster.metadata.namespace}/{cluster.metadata.name}", "--key", key]
    target = status.safety_backup_target or source.target_name
    if target and (target != PRIMARY or source.target_name):
        words += ["--target-name", target]
    needs = []
    if is_encrypted(key) and "identity_secret" not in line.parameters:
        needs.append(f"{UNDOING_NEEDS}the private key of a recipient in a Secret: add --identity-secret NAME")
    return [*needs, TO_UNDO + format_command([*words, *line.options(_REPEATED)])]
