"""The texts that a person reads before and after a restore into new servers."""

from __future__ import annotations

from datetime import datetime

from bao_backup.cli.commands.restore.text import backup_in_words, pair_in_words
from bao_backup.core.errors.base import one_line
from bao_backup.core.restore.initialization import CompletedInit, InitProposal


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
