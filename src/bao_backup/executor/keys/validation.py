"""Checks given unseal keys against a backup, before they are sent to the servers that get it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path

from bao_backup.executor.keys.files import read_key_files
from bao_backup.executor.keys.shares import ASKED
from bao_backup.executor.keys.source import KeySource
from bao_backup.flows.restore.initialize import CheckedKeys
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.reporter import ScopedReporter


def require_key_files(places: Sequence[str]) -> None:
    """Raise the reader's error for a file that is missing, before a large backup is verified."""
    for place in places:
        if place != ASKED and not os.path.exists(place):
            read_key_files(Path(place))


def check_unseal_keys(places: Sequence[str], reporter: ScopedReporter, backup: SnapshotSource) -> CheckedKeys:
    """Just enough of the keys in these files, folders or "-". Raises as `KeySource.unseal_all`."""
    stop, warnings = backup.context.cancellation, list[str]()
    with stop.paused() if ASKED in places and is_terminal() else nullcontext():
        (opened,) = KeySource(unseal_keys=tuple(places)).unseal_all([backup], stop, reporter, warnings.append)
    return CheckedKeys(opened.shares, tuple(warnings))
