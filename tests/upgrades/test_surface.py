"""A program written against an earlier release keeps working: the public surface only grows."""

import json
import subprocess
import sys

import pytest
from tests.cli.world import plain_environment
from tests.project.tree import ROOT
from tests.upgrades.surface.facts import ADD, FOLDER, breaks, recorded

PARTS = sorted(file.stem for file in FOLDER.glob("*.txt"))


@pytest.fixture(scope="module")
def surface():
    """Today's surface, from a process of its own, which has the real clock and no test's types."""
    command = [sys.executable, "-m", "tests.upgrades.surface", "--print"]
    done = subprocess.run(
        command, cwd=ROOT, env=plain_environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return {part: set(lines) for part, lines in json.loads(done.stdout).items()}


@pytest.mark.thorough
def test_nothing_is_removed_or_changed(surface):
    """Keep the old name beside the new one. Only a wrong result may be corrected: see stability.md."""
    assert sorted(surface) == PARTS
    found = [each for part in PARTS for each in breaks(recorded(part), surface[part])]
    assert not found, "\n".join(found)


@pytest.mark.thorough
def test_additions_are_recorded(surface):
    """Only what is on the list is protected."""
    assert [line for part in PARTS for line in sorted(surface[part] - recorded(part))] == [], f"run `{ADD}`"


BEFORE = {"pin: command", "pin: needs argument 1", "pin --until: value"}


@pytest.mark.parametrize(
    ("added", "removed", "expected"),
    [
        ({"pin --why: value", "hold: command", "hold: needs --why"}, set(), []),
        (set(), {"pin: needs argument 1"}, []),
        ({"pin --until: flag"}, {"pin --until: value"}, ["gone or changed: pin --until: value"]),
        ({"pin: needs --until"}, set(), ["new demand: pin: needs --until"]),
    ],
    ids=["additions", "a demand less", "a change", "a demand more"],
)
def test_what_counts_as_a_break(added, removed, expected):
    """Whatever makes a call that worked fail."""
    assert breaks(BEFORE, BEFORE - removed | added) == expected
