"""Rewrites the lists of the public surface in tests/data/surface.

python -m tests.upgrades.surface           rewrite the lists
python -m tests.upgrades.surface --print   only print the current surface, as JSON
"""

import json
import sys

from tests.upgrades.surface import answers, documents, program
from tests.upgrades.surface.facts import FOLDER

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
    """Record or print the surface."""
    surface = {part: sorted(set(facts())) for part, facts in PARTS.items()}
    if sys.argv[1:] == ["--print"]:
        print(json.dumps(surface))
        return
    for part, lines in surface.items():
        (FOLDER / f"{part}.txt").write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")


main()
