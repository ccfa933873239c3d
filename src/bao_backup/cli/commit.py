"""Finds the commit that this program was built from. The build runs this file, so it uses only stdlib."""

import re
import subprocess
from pathlib import Path

#: A build or `git archive` writes the commit into this file. In a checkout it has a placeholder.
RECORD = Path(__file__).parents[1] / "COMMIT"
_COMMIT_PATTERN = re.compile(r"([0-9a-f]{8})[0-9a-f]*(-dirty)?")


def commit() -> str:
    """Return the commit as eight hex digits, plus "-dirty" for a modified checkout, or "" if unknown."""
    recorded = RECORD.read_text(encoding="utf-8").strip() if RECORD.is_file() else ""
    match = _COMMIT_PATTERN.fullmatch(recorded) or _COMMIT_PATTERN.fullmatch(_git_describe())
    return "".join(match.groups("")) if match else ""


def _git_describe() -> str:
    source = RECORD.parents[1]
    # An installed package may lie inside another project's repository.
    if source.name != "src" or not (source.parent / ".git").exists():
        return ""
    command = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    try:
        process = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)  # noqa: S603 - fixed arguments
    except OSError:
        return ""
    return process.stdout.strip()
