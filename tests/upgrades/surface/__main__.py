"""Records additions to the public surface in tests/data/surface. It refuses to record a breaking change.

python -m tests.upgrades.surface           record the additions
python -m tests.upgrades.surface --print   only print the current surface, as JSON
"""

import json
import sys

from tests.upgrades.surface import answers, documents, program
from tests.upgrades.surface.facts import FOLDER, breaks, recorded

PARTS = {
    "api": program.api,
    "chart": documents.chart,
    "commands": program.commands,
    "crds": documents.crds,
    "json": answers.json_fields,
    "monitoring": program.monitoring,
    "reasons": program.reasons,
}


def main():
    """Record or print the surface. Return an error message if there are breaking changes, or else None."""
    surface = {part: sorted(set(facts())) for part, facts in PARTS.items()}
    if sys.argv[1:] == ["--print"]:
        print(json.dumps(surface))
        return None
    found = [each for part, lines in surface.items() for each in breaks(recorded(part), set(lines))]
    if found:
        return "\n".join(
            [*found, "Nothing was written: a change may only add (docs/reference/stability.md)."]
        )
    for part, lines in surface.items():
        print(f"{part}: {len(set(lines) - recorded(part))} added")
        (FOLDER / f"{part}.txt").write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
    return None


sys.exit(main())
