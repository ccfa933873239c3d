"""The committed lists of the public surface: one file for each part, with lines of "OWNER: FACT"."""

from tests.project.tree import ROOT

FOLDER = ROOT / "tests" / "data" / "surface"


def recorded():
    """Return the committed lines of each part of the surface."""
    return {file.stem: file.read_text(encoding="utf-8").splitlines() for file in FOLDER.glob("*.txt")}
