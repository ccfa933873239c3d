"""Reports how much of the whole suite's coverage `.ci/run` keeps, using the data from `make coverage`.

It fails if that is too little. For each missing line or branch, it names the repeats that reach it.

    python -m tools.kept_coverage    needs no new measurement after a change of marks
"""

import json
import sqlite3
import subprocess
import sys
import tempfile
from collections import defaultdict
from contextlib import closing
from pathlib import Path
from urllib.parse import unquote

import coverage

ROOT = Path(__file__).parents[1]
DATA = ROOT / "build/coverage"
#: The share of the covered branches that must be kept.
AIM = 0.995
#: A file whose path contains one of these words must lose no coverage. `secrets` is listed because most of
#: that code restores secrets.
COMPLETE = ("retention", "restore", "secrets")

#: A jump in a file: the path, the source line, and the destination line.
Arc = tuple[str, int, int]
_ARCS = """
SELECT context, path, fromno, tono FROM arc
JOIN file ON file.id = file_id
JOIN context ON context.id = context_id
"""


def repeats() -> set[str]:
    """Return the ids of the tests with the mark `repeat`."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "--part=rest", "-m", "repeat"]
    listed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    return {line for line in listed.splitlines() if "::" in line}


def read_arcs(left_out: set[str]) -> tuple[set[Arc], dict[Arc, set[str]]]:
    """Return the arcs that the kept tests reach, and those that only the tests in `left_out` reach.

    The second value maps each arc to the tests that reach it.
    """
    kept: set[Arc] = set()
    of_repeats: dict[Arc, set[str]] = defaultdict(set)
    tests: dict[str, str] = {}
    # coverage.py's own merge would rewrite the arcs of every test, which takes an hour.
    for file in DATA.glob("data.*"):
        with closing(sqlite3.connect(file)) as database:
            for label, *arc in _rows(database):
                test = tests.get(label) or tests.setdefault(label, unquote(label))
                if test not in left_out:
                    kept.add(tuple(arc))
                elif tuple(arc) not in kept:
                    of_repeats[tuple(arc)].add(test)
    return kept, {arc: tests for arc, tests in of_repeats.items() if arc not in kept}


def _rows(database: sqlite3.Connection) -> sqlite3.Cursor | tuple[()]:
    """Return the arcs in a data file. A process killed while saving may have left a file without tables."""
    has_arcs = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'arc'").fetchone()
    return database.execute(_ARCS) if has_arcs else ()


def analyse(arcs: set[Arc]) -> tuple[set[tuple[str, int]], set[Arc], dict[str, int]]:
    """Return the lines and the branches that these arcs cover, and coverage.py's totals."""
    by_file = defaultdict(list)
    for file, source, destination in arcs:
        by_file[file].append((source, destination))
    measurement = coverage.Coverage(data_file=None, config_file=False, branch=True)
    measurement.get_data().add_arcs(by_file)
    with tempfile.NamedTemporaryFile() as output:
        measurement.json_report(morfs=list(map(str, ROOT.glob("src/**/*.py"))), outfile=output.name)
        report = json.load(output)
    files = {str(Path(name).absolute()): found for name, found in report["files"].items()}
    lines = {(file, line) for file, found in files.items() for line in found["executed_lines"]}
    branches = {(file, *branch) for file, found in files.items() for branch in found["executed_branches"]}
    return lines, branches, report["totals"]


def main() -> int:
    """Print the missing lines and branches and the totals, and return the exit code."""
    kept, of_repeats = read_arcs(repeats())
    kept_lines, kept_branches, _ = analyse(kept)
    lines, branches, totals = analyse(kept | of_repeats.keys())
    missing = sorted((lines - kept_lines) | (branches - kept_branches))
    for file, line, *destination in missing:
        tests = set().union(*(tests for arc, tests in of_repeats.items() if arc[:2] == (file, line)))
        place = " -> ".join(map(str, (line, *destination)))
        print(f"{Path(file).relative_to(ROOT)}:{place}", *sorted(tests)[:3], sep="\n    ")
    print(f"lines: {totals['num_statements']}; the suite covers {len(lines)}, .ci/run {len(kept_lines)}")
    print(
        f"branches: {totals['num_branches']}; the suite covers {len(branches)}, .ci/run {len(kept_branches)}"
    )
    share = len(kept_branches) / len(branches)
    paths = [str(Path(file).relative_to(ROOT)) for file, *_ in missing]
    important = [path for path in paths if any(word in path for word in COMPLETE)]
    print(
        f".ci/run keeps {share:.2%} of the covered branches; {len(important)} gaps in retention and restore"
    )
    return int(share < AIM or bool(important))


if __name__ == "__main__":
    sys.exit(main())
