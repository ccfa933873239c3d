"""The public surface as lines of "OWNER: FACT", and the definition of a breaking change.

A recorded fact must not disappear. A fact that begins with "needs" is a requirement on users, so the reverse
applies: it may be dropped, but an owner that is already recorded must not gain a new one.
"""

from tests.project.tree import ROOT

FOLDER = ROOT / "tests" / "data" / "surface"
ADD = "python -m tests.upgrades.surface"


def recorded(part):
    """Return the committed lines of one part of the surface."""
    file = FOLDER / f"{part}.txt"
    return set(file.read_text(encoding="utf-8").splitlines()) if file.exists() else set()


def breaks(before, now):
    """Return the changes in `now` that would break a program written against `before`."""
    owners = {line.partition(": ")[0] for line in before}
    gone = [f"gone or changed: {line}" for line in before - now if not _is_demand(line)]
    new = [
        f"new demand: {line}"
        for line in now - before
        if _is_demand(line) and line.partition(": ")[0] in owners
    ]
    return sorted(gone + new)


def _is_demand(line):
    return line.partition(": ")[2].startswith("needs ")
