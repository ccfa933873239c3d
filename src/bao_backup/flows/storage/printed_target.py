"""Adapts a run's target for the commands that the run prints."""

from __future__ import annotations

from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import without_role
from bao_backup.host.pod import is_in_pod


def target_for_commands(target: Target) -> Target:
    """Return the target for a command that a person will paste. Only a local run keeps its role."""
    return without_role(target) if is_in_pod() else target
