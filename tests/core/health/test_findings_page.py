"""docs/reference/findings.md lists every code, as the program has it."""

from __future__ import annotations

import re
from pathlib import Path

from bao_backup.core.health.finding import CODES, Code

PAGE = Path(__file__).parents[3] / "docs/reference/findings.md"


def test_every_code_has_its_row():
    """In their order, with their severities."""
    rows = re.findall(r"^\| `(\w+)` \| ([a-z, ]+) \| .+ \|$", PAGE.read_text(), re.MULTILINE)
    assert rows == [(code, ", ".join(CODES[code].severities)) for code in Code]
