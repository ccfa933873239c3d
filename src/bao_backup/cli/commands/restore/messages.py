"""Formats what the user reads before and after a restore, into running or new servers."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from bao_backup.core.catalog.names import short_name
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.restore.initialization import CompletedInit, InitProposal
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.text import age_in_words, size_in_words, time_in_words

_WIDTH = 14
#: Line prefixes for the suggested commands, and for the requirements of the undo command.
TO_UNDO = "To undo this restore, run: "
TO_CHECK = "To check which data the servers have, run: "
UNDOING_NEEDS = "To undo this restore, you need "


def proposal_in_words(proposal: Proposal, now: datetime, *, verbose: bool) -> list[str]:
    """Describe the current data and the backup that would overwrite it, one fact per line."""
    leader = proposal.leader
    name = f" ({leader.cluster_name})" if leader.cluster_name else ""
    server = f"{leader.address}, version {leader.version or 'unknown'}, {proposal.nodes_in_words}"
    details = (
        pair_in_words("cluster id", leader.cluster_id or "unknown"),
        pair_in_words("server seal", proposal.seal.describe()),
        pair_in_words("endpoint", proposal.path),
    )
    return [
        one_line(f"This restore overwrites everything in {proposal.namespace}/{proposal.name}{name}"),
        pair_in_words("server", server),
        *(details if verbose else ()),
        *backup_in_words(proposal, now, verbose=verbose),
        pair_in_words("unseal keys", proposal.keys_in_words),
        pair_in_words("safety backup", proposal.safety or "NONE"),
        *(f"warning: {one_line(warning)}" for warning in proposal.warnings),
    ]


def backup_in_words(proposal: Proposal, now: datetime, *, verbose: bool) -> Iterator[str]:
    """Describe the backup of a proposal, one fact per line."""
    contents = proposal.contents
    inventory = contents.inventory
    yield pair_in_words("backup", proposal.location)
    if proposal.receipt is not None:
        yield pair_in_words("id", short_name(proposal.stored.key))
    yield pair_in_words("taken", _taken(proposal, now))
    version = proposal.version or "unknown"
    size = size_in_words(contents.size)
    yield pair_in_words("contents", f"{inventory.entries} entries, {size}, version {version}, verified")
    if verbose:
        yield from _areas(proposal)
        yield from (pair_in_words(*pair) for pair in _backup_details(proposal))
    if inventory.sealed_namespaces:
        yield pair_in_words("own seals", inventory.sealed_namespaces_in_words)


def pair_in_words(name: str, value: str) -> str:
    """Format a label and its value as one indented, aligned line."""
    return f"  {name:<{_WIDTH}} {one_line(value)}"


def _taken(proposal: Proposal, now: datetime) -> str:
    taken = proposal.receipt.taken if proposal.receipt else None
    moment = taken or proposal.stored.modified
    when = f"{time_in_words(moment)}, {age_in_words(moment, now)}"
    return when if taken else f"unknown; stored {when}"


def _backup_details(proposal: Proposal) -> Iterator[tuple[str, str]]:
    contents = proposal.contents
    yield "size", f"{contents.size} bytes, {size_in_words(contents.inventory.size)} of data"
    yield "sha256", contents.sha256
    if proposal.receipt is not None:
        source = proposal.receipt.cluster
        yield "taken from", f"{source.namespace}/{source.name}, id {source.id or 'unknown'}"
    yield "backup seal", contents.inventory.seal_in_words or "unknown"
    yield "Raft index", str(contents.meta.index)


def _areas(proposal: Proposal) -> Iterator[str]:
    areas = sorted(proposal.contents.inventory.areas, key=lambda area: -area.size)
    width = max((len(str(area.entries)) for area in areas), default=0)
    for area in areas:
        yield f"  {'':<{_WIDTH}} {area.entries:>{width}} {area.name}, {size_in_words(area.size)}"


def question_for(cluster: str) -> str:
    """Return the prompt that confirms a restore into `cluster` ("namespace/name")."""
    return f"Type {cluster} to continue (anything else cancels):"


def done_in_words(done: CompletedRestore, back: Sequence[str], find_out: str, *, verbose: bool) -> list[str]:
    """Describe a successful restore: the next steps, how to undo it, and last the result."""
    result = f"{done.key} is restored to {done.namespace}/{done.name}"
    stale = done.stale_standbys
    if stale:
        result += f"; now restart {'every node' if stale.leader else 'the standbys'} as shown above"
    lines = []
    if verbose:
        lines.append(one_line(f"{done.leader.address} {done.evidence}"))
    lines += [f"next: {step}" for step in done.next_steps]
    if stale:
        lines.append(find_out)
    return [*lines, *back, one_line(result)]


def may_be_new_in_words(
    error: BaoBackupError, before: str, safety_key: str, back: Sequence[str], find_out: str
) -> list[str]:
    """Describe a failed restore after which the server may have the backup's data. The next step is first.

    Args:
        error: the error of the restore. Its hint says what to do.
        old_cluster_name: the name of the overwritten cluster, as the server reported it. May be empty.
        safety_key: the key of the safety backup. Empty without one.
        undo_lines: the commands that restore the old data.
        find_out_line: the command that checks which data the server has.
    """
    lines = [f"next: {error.hint}"]
    if safety_key:
        of_cluster = f" of the cluster {one_line(before)}" if before else ""
        lines.append(f"the old data{of_cluster} is in the safety backup {safety_key}")
    return [*lines, *back, find_out]


def init_proposal_in_words(proposal: InitProposal, now: datetime, *, verbose: bool) -> list[str]:
    """Describe the new servers and the backup that they would get, one fact per line."""
    first, *others = proposal.new_nodes
    return [
        f"This restore initialises new servers for {proposal.namespace}/{proposal.name}",
        pair_in_words("first node", f"{first.name}, version {first.version or 'unknown'}"),
        *(pair_in_words("joining node", node.name) for node in others),
        *backup_in_words(proposal, now, verbose=verbose),
        pair_in_words("unseal keys", proposal.keys_in_words),
        *(f"warning: {one_line(warning)}" for warning in proposal.warnings),
    ]


def init_done_in_words(done: CompletedInit) -> list[str]:
    """Describe a successful restore: the next steps, and last the result."""
    return [
        *(f"{name} has joined, and is unsealed" for name in done.joined),
        *(f"next: {step}" for step in done.next_steps),
        one_line(done.headline),
    ]
