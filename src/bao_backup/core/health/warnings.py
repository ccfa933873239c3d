"""The finding `RunWarning`: what a run warned of. Receivers are told once, and it counts in no health."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime
from zlib import crc32

from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.reconcile.restore.warnings import warnings_of
from bao_backup.core.run.outcome import NOT_CHECKED

#: Counts with their plurals, keys and times change from run to run, and make a warning no news.
_VARYING = re.compile(r"\S*\d\S*|s\b")


def run_warning(work: str, at: datetime, warnings: Sequence[str]) -> Finding:
    """The finding about the warnings of the last run of this work, such as "scrub"."""
    causes = dict.fromkeys(f"{crc32(_VARYING.sub('', warning).encode()):08x}" for warning in warnings)
    return found(
        Code.RUN_WARNING, at, f"the {work} warns: {'; '.join(warnings)}", subject=work, causes=causes
    )


def restore_warning(name: str, status: RestoreStatus) -> Finding | None:
    """The finding about the warnings of the OpenBaoRestore of this name. None: there is nothing to tell."""
    warnings = [warning for warning in warnings_of(status) if not warning.startswith(NOT_CHECKED)]
    if not warnings or status.completion_time is None:
        return None
    return run_warning(f"restore {name}", status.completion_time, warnings)
