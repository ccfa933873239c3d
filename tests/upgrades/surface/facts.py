"""The public surface as lines of "OWNER: FACT", and what counts as a break.

A recorded fact must stay. A fact that begins with "needs" is a demand on users, so the reverse holds: it may
go, and an owner that is recorded gets no new one.
"""

from tests.project.tree import ROOT

FOLDER = ROOT / "tests" / "data" / "surface"
ADD = "python -m tests.upgrades.surface"


def recorded(part):
    """The committed lines of one part."""
    file = FOLDER / f"{part}.txt"
    return set(file.read_text(encoding="utf-8").splitlines()) if file.exists() else set()


def breaks(before, now):
    """What would break a program that was written against `before`."""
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
