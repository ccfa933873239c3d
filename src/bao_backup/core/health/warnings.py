"""The finding `RunWarning`: what a run warned of. Receivers are told once, and it counts in no health."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime
from zlib import crc32

from bao_backup.core.health.finding import Code, Finding, found

#: Counts with their plurals, keys and times change from run to run, and make a warning no news.
_VARYING = re.compile(r"\S*\d\S*|s\b")


def run_warning(work: str, at: datetime, warnings: Sequence[str]) -> Finding:
    """The finding about the warnings of the last run of this work, such as "scrub"."""
    causes = dict.fromkeys(f"{crc32(_VARYING.sub('', warning).encode()):08x}" for warning in warnings)
    return found(
        Code.RUN_WARNING, at, f"the {work} warned: {'; '.join(warnings)}", subject=work, causes=causes
    )
