"""Rewrites the severities and remedies in docs/reference/findings.md from the code, keeping the meanings."""

import re

from bao_backup.core.health.finding import CODES, Code
from tools import ROOT

PAGE = ROOT / "docs/reference/findings.md"
_TABLE = re.compile(r"^\| code \| severity .*\n(?:\|.*\n)+", re.MULTILINE)
_ROW = re.compile(r"^\| `(\w+)` \| [^|]* \| ([^|]+) \|", re.MULTILINE)
#: Matches commands, options and fields, which the page formats as code.
_LITERAL = re.compile(
    r"bao-backup (?:notify test|prove latest|[a-z]+)(?: --[a-z-]+| -)*"
    r"|--[a-z-]+|spec(?:\.\w+)+|\b[a-z]+(?:[A-Z][a-z]+)+\b"
)


def page() -> str:
    """Return the page with a row for each code. Raises KeyError if the page has no meaning for a code."""
    text = PAGE.read_text()
    meanings = dict(_ROW.findall(text))
    lines = ["| code | severity | meaning | remedy |", "|---|---|---|---|"]
    for code in Code:
        severities, remedy = CODES[code]
        sentence = _LITERAL.sub(r"`\g<0>`", remedy[0].upper() + remedy[1:])
        lines.append(f"| `{code}` | {', '.join(severities)} | {meanings[code]} | {sentence}. |")
    return _TABLE.sub(lambda _: "\n".join(lines) + "\n", text)


if __name__ == "__main__":
    PAGE.write_text(page())
