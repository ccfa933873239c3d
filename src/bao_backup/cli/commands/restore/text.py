"""The texts that a person reads before and after a restore."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.run.outcome import Result
from bao_backup.core.text import age_in_words, size_in_words, time_in_words

_WIDTH = 16


def proposal_in_words(proposal: Proposal, now: datetime) -> list[str]:
    """Describe the current data and the backup that would overwrite it, one fact per line."""
    return [
        "This restore overwrites everything in",
        *(pair_in_words(*pair) for pair in _overwritten(proposal)),
        *backup_in_words(proposal, now),
        *(f"warning: {one_line(warning)}" for warning in proposal.warnings),
        _first(proposal),
    ]


def backup_in_words(proposal: Proposal, now: datetime) -> list[str]:
    """Describe the backup of a proposal, one fact per line."""
    return ["with the backup", *(pair_in_words(*pair) for pair in _backup(proposal, now)), *_areas(proposal)]


def pair_in_words(name: str, value: str) -> str:
    """One fact of a proposal, as an indented line."""
    return f"  {name:<{_WIDTH}} {one_line(value)}"


def _overwritten(proposal: Proposal) -> Iterator[tuple[str, str]]:
    leader, named = proposal.leader, f"{proposal.namespace}/{proposal.name}"
    yield "cluster", f"{named} ({leader.cluster_name})" if leader.cluster_name else named
    yield "cluster id", leader.cluster_id or "unknown"
    yield "leader", leader.address
    yield "nodes", proposal.nodes_in_words
    yield "version", leader.version or "unknown"
    yield "seal", proposal.seal.describe()
    yield "unseal keys", proposal.keys_in_words


def _backup(proposal: Proposal, now: datetime) -> Iterator[tuple[str, str]]:
    contents, receipt = proposal.contents, proposal.receipt
    yield "key", proposal.location
    if receipt is not None and receipt.taken is not None:
        yield "taken", f"{time_in_words(receipt.taken)}, {age_in_words(receipt.taken, now)}"
    else:
        modified = proposal.stored.modified
        yield "taken", f"unknown; stored {time_in_words(modified)}, {age_in_words(modified, now)}"
    yield "size", f"{size_in_words(contents.size)} ({contents.size} bytes)"
    yield "sha256", f"{contents.sha256}, verified just now"
    if receipt is not None:
        there = receipt.cluster
        yield "of cluster", f"{there.namespace}/{there.name}, id {there.id or 'unknown'}"
    yield "version", proposal.version or "unknown"
    yield "seal", contents.inventory.seal_in_words or "unknown"
    if contents.inventory.sealed_namespaces:
        yield "own seals", contents.inventory.sealed_namespaces_in_words
    yield "Raft index", str(contents.meta.index)
    inventory = contents.inventory
    yield "holds", f"{inventory.entries} entries, {size_in_words(inventory.size)}"


def _areas(proposal: Proposal) -> Iterator[str]:
    areas = sorted(proposal.contents.inventory.areas, key=lambda area: -area.size)
    width = max((len(str(area.entries)) for area in areas), default=0)
    for area in areas:
        yield f"  {'':<{_WIDTH}} {area.entries:>{width}} {area.name}, {size_in_words(area.size)}"


def _first(proposal: Proposal) -> str:
    sent = f"then the backup is sent to {proposal.path}"
    if proposal.safety:
        return f"First the old data is backed up to {proposal.safety}, {sent}."
    return (
        f"The old data is NOT backed up first: there is no way back. The backup is sent to {proposal.path}."
    )


def done_in_words(result: Result, done: CompletedRestore, back: Sequence[str], find_out: str) -> list[str]:
    """Describe a successful restore, its evidence, the next steps, and the way back. Stale standbys lead."""
    urgent = 1 if done.stale_standbys else 0
    return [
        *map(one_line, done.next_steps[:urgent]),
        f"{result.key} is restored: {done.leader.address} leads, and {done.evidence}",
        *(f"next: {step}" for step in done.next_steps[urgent:]),
        *[find_out] * urgent,
        *back,
    ]


def may_be_new_in_words(
    error: BaoBackupError, before: str, safety_key: str, back: Sequence[str], find_out: str
) -> list[str]:
    """Describe a failed restore after which the server may have the backup's data. The next step is first.

    Args:
        error: the error of the restore. Its hint says what to do.
        before: the name of the overwritten cluster, as the server reports it. May be empty.
        safety_key: the key of the safety backup. Empty without one.
        back: the commands that restore the old data.
        find_out: the command that finds out whose data the server has.
    """
    named = f" of the cluster {one_line(before)}" if before else ""
    kept = [f"the old data{named} is in {safety_key}, and the way back restores it"]
    return [f"next: {error.hint}", *(kept if safety_key else []), *back, find_out]
