"""Validates unseal keys against a backup, before they are sent to the servers that restore it."""

import os
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path

from bao_backup.executor.keys.files import read_key_files
from bao_backup.executor.keys.shares import PROMPT_OR_STDIN
from bao_backup.executor.keys.source import KeySource
from bao_backup.flows.restore.initialize import CheckedKeys
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.reporter import ScopedReporter


def require_key_files(locations: Sequence[str]) -> None:
    """Fail early if a key file is missing, before a large backup is verified."""
    for location in locations:
        if location != PROMPT_OR_STDIN and not os.path.exists(location):
            read_key_files(Path(location))  # raises the appropriate error


def check_unseal_keys(
    locations: Sequence[str], reporter: ScopedReporter, backup: SnapshotSource
) -> CheckedKeys:
    """Open the backup with the keys in these files, folders or "-", and return a quorum of valid keys.

    Raises the errors of `KeySource.unseal_all`.
    """
    stop = backup.context.cancellation
    warnings: list[str] = []
    will_prompt = PROMPT_OR_STDIN in locations and is_terminal()
    with stop.deadline_paused() if will_prompt else nullcontext():
        (opened,) = KeySource(unseal_keys=tuple(locations)).unseal_all(
            [backup], stop, reporter, warnings.append
        )
    return CheckedKeys(opened.shares, tuple(warnings))
