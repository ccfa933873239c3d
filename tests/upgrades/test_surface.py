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
    """Return the current surface, collected in a new process with the real clock and no test classes."""
    command = [sys.executable, "-m", "tests.upgrades.surface", "--print"]
    done = subprocess.run(
        command, cwd=ROOT, env=plain_environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return {part: set(lines) for part, lines in json.loads(done.stdout).items()}


@pytest.mark.thorough
def test_no_recorded_part_of_the_public_surface_is_removed_or_changed(surface):
    """The surface covers commands, JSON output, the Python API, CRDs, chart values, reasons and metrics.

    Only a requirement on users may be dropped. If this fails after a rename, keep the old name beside the new
    one. See docs/reference/stability.md for the rules.
    """
    assert sorted(surface) == PARTS
    found = [each for part in PARTS for each in breaks(recorded(part), surface[part])]
    assert not found, "\n".join(found)


@pytest.mark.thorough
def test_every_addition_to_the_public_surface_is_recorded(surface):
    """Each current command, option, field or metric must be listed in tests/data/surface.

    Only recorded entries are protected against removal.
    """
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
def test_a_changed_option_or_a_new_requirement_is_a_break_but_an_addition_is_not(added, removed, expected):
    """A break is any change that makes a working call fail.

    Dropping a requirement is therefore not a break, nor is a new command that has a required option.
    """
    assert breaks(BEFORE, BEFORE - removed | added) == expected
