"""Formats what the user reads before and after a restore, into running or new servers."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.formatting import format_age, format_size, format_time
from bao_backup.core.restore.initialization import CompletedInit, InitProposal
from bao_backup.core.restore.outcome import revocations_reminder
from bao_backup.core.restore.proposal import UNDONE_CHANGES, CompletedRestore, Proposal, time_taken

_LABEL_WIDTH = 14
#: Line prefixes for the suggested commands, and for the requirements of the undo command.
UNDO_PREFIX = "To undo this restore, run: "
CHECK_PREFIX = "To check which data the servers have, run: "
UNDO_NEEDS_PREFIX = "To undo this restore, you need "
CHECK_NEEDS_LOGIN = (
    "The next command needs a login that is valid after the restore: run bao login, or add --token-file FILE"
)


def format_proposal(proposal: Proposal, now: datetime, *, verbose: bool) -> list[str]:
    """Describe the current data and the backup that would overwrite it, one fact per line."""
    leader = proposal.leader
    name = f" ({leader.cluster_name})" if leader.cluster_name else ""
    server = f"{leader.address}, version {leader.version or 'unknown'}, {proposal.nodes_in_words}"
    details = (
        format_field("cluster id", leader.cluster_id or "unknown"),
        format_field("server seal", proposal.seal.describe()),
        format_field("endpoint", proposal.path),
    )
    return [
        f"This restore overwrites everything in {proposal.namespace}/{proposal.name}{name}",
        format_field("server", server),
        *(details if verbose else ()),
        *_format_backup(proposal, now, verbose=verbose),
        format_field("unseal keys", proposal.keys_in_words),
        format_field("safety backup", proposal.safety or "NONE"),
        *(f"warning: {warning}" for warning in proposal.warnings),
    ]


def _format_backup(proposal: Proposal, now: datetime, *, verbose: bool) -> Iterator[str]:
    """Describe the backup of a proposal, one fact per line."""
    contents = proposal.contents
    inventory = contents.inventory
    yield format_field("backup", proposal.location)
    if proposal.receipt is not None:
        yield format_field("id", display_id(proposal.stored.key))
    yield format_field("taken", _format_time_taken(proposal, now))
    version = proposal.version or "unknown"
    size = format_size(contents.size)
    yield format_field("contents", f"{inventory.entries} entries, {size}, version {version}, verified")
    if verbose:
        yield from _format_areas(proposal)
        yield from (format_field(*pair) for pair in _backup_details(proposal))
    if inventory.sealed_namespaces:
        yield format_field("own seals", inventory.sealed_namespaces_in_words)
    yield format_field("also undoes", UNDONE_CHANGES)


def format_field(name: str, value: str) -> str:
    """Format a label and its value as one indented, aligned line."""
    return f"  {name:<{_LABEL_WIDTH}} {value}"


def _format_time_taken(proposal: Proposal, now: datetime) -> str:
    taken = time_taken(proposal)
    moment = taken or proposal.stored.modified
    when = f"{format_time(moment)}, {format_age(moment, now)}"
    return when if taken else f"unknown; stored {when}"


def _backup_details(proposal: Proposal) -> Iterator[tuple[str, str]]:
    contents = proposal.contents
    yield "size", f"{contents.size} bytes, {format_size(contents.inventory.size)} of data"
    yield "sha256", contents.sha256
    if proposal.receipt is not None:
        source = proposal.receipt.cluster
        yield "taken from", f"{source.namespace}/{source.name}, id {source.id or 'unknown'}"
    yield "backup seal", contents.inventory.seal_in_words or "unknown"
    yield "Raft index", str(contents.meta.index)


def _format_areas(proposal: Proposal) -> Iterator[str]:
    areas = sorted(proposal.contents.inventory.areas, key=lambda area: -area.size)
    width = max((len(str(area.entries)) for area in areas), default=0)
    for area in areas:
        yield f"  {'':<{_LABEL_WIDTH}} {area.entries:>{width}} {area.name}, {format_size(area.size)}"


def confirmation_prompt(cluster: str) -> str:
    """Return the prompt that confirms a restore into `cluster` ("namespace/name")."""
    return f'Type {cluster} to continue ("yes" works too; anything else cancels):'


def format_success(
    completed: CompletedRestore,
    undo_lines: Sequence[str],
    check_lines: Sequence[str],
    *,
    verbose: bool,
    warned: bool,
) -> list[str]:
    """Describe a successful restore: the next steps, how to undo it, and last the result.

    `warned` says that there are warnings which the plan did not show.
    """
    result = f"{completed.key} is restored to {completed.namespace}/{completed.name}"
    if warned:
        result += "; first read the warnings above"
    stale = completed.stale_standbys
    if stale:
        result += f"; follow the steps above to restart {'every node' if stale.leader else 'the standbys'}"
    lines = []
    if verbose:
        lines.append(one_line(f"{completed.leader.address} {completed.evidence}"))
    lines += [f"next: {step}" for step in completed.next_steps]
    return [*lines, *check_lines, *undo_lines, one_line(result)]


def format_possibly_applied(
    error: BaoBackupError,
    old_cluster_name: str,
    safety_key: str,
    undo_lines: Sequence[str],
    check_lines: Sequence[str],
) -> list[str]:
    """Describe a failed restore after which the server may have the backup's data. The next step is first.

    Args:
        error: the error of the restore. Its hint says what to do.
        old_cluster_name: the name of the overwritten cluster, as the server reported it. May be empty.
        safety_key: the key of the safety backup. Empty without one.
        undo_lines: the commands that restore the old data.
        check_lines: the command that checks which data the server has, after what it needs.
    """
    lines = [f"next: {error.hint}", format_reminder(safety_key)]
    if safety_key:
        of_cluster = f" of the cluster {one_line(old_cluster_name)}" if old_cluster_name else ""
        lines.append(f"the old data{of_cluster} is in the safety backup {safety_key}")
    return [*lines, *undo_lines, *check_lines]


def format_reminder(safety_key: str = "") -> str:
    """Format the reminder of what a restore undoes, for when it is not among the next steps."""
    return f"note: {revocations_reminder(safety_key)}"


def format_init_proposal(proposal: InitProposal, now: datetime, *, verbose: bool) -> list[str]:
    """Describe the new servers and the backup that they would get, one fact per line."""
    first, *others = proposal.new_nodes
    return [
        f"This restore initialises new servers for {proposal.namespace}/{proposal.name}",
        format_field("first node", f"{first.name}, version {first.version or 'unknown'}"),
        *(format_field("joining node", node.name) for node in others),
        *_format_backup(proposal, now, verbose=verbose),
        format_field("unseal keys", proposal.keys_in_words),
        *(f"warning: {warning}" for warning in proposal.warnings),
    ]


def format_init_success(completed: CompletedInit) -> list[str]:
    """Describe a successful restore: the next steps, and last the result."""
    return [
        *(f"{name} has joined, and is unsealed" for name in completed.joined),
        *(f"next: {step}" for step in completed.next_steps),
        format_reminder(),
        one_line(completed.headline),
    ]
