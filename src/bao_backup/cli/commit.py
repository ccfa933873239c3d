"""The commit that this program was made from. The build runs this file too, so it imports only the stdlib."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

#: A build or `git archive` writes the commit into this file. In a checkout it has a placeholder.
RECORD = Path(__file__).parents[1] / "COMMIT"
_COMMIT = re.compile(r"([0-9a-f]{8})[0-9a-f]*(-dirty)?")


def commit() -> str:
    """Eight hex digits, with "-dirty" if the checkout has changes. Empty if the commit is not known."""
    recorded = RECORD.read_text(encoding="utf-8").strip() if RECORD.is_file() else ""
    found = _COMMIT.fullmatch(recorded) or _COMMIT.fullmatch(_ask_git())
    return "".join(found.groups("")) if found else ""


def _ask_git() -> str:
    source = RECORD.parents[1]
    # An installed package may lie inside another project's repository.
    if source.name != "src" or not (source.parent / ".git").exists():
        return ""
    command = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    try:
        done = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)  # noqa: S603 - fixed words
    except OSError:
        return ""
    return done.stdout.strip()
