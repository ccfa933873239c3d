"""The lists in tests/data/surface match the product, so each change of the surface shows in a diff."""

import json
import subprocess
import sys

import pytest
from tests.cli.world import plain_environment
from tests.project.tree import ROOT
from tests.upgrades.surface.facts import recorded


def lines_of(surface):
    return {f"{part}: {line}" for part, lines in surface.items() for line in lines}


@pytest.mark.thorough
def test_the_recorded_surface_matches_the_product():
    """The surface covers commands, JSON output, the Python API, CRDs, chart values, reasons and metrics."""
    # A new process has the real clock and no test classes.
    command = [sys.executable, "-m", "tests.upgrades.surface", "--print"]
    done = subprocess.run(
        command, cwd=ROOT, env=plain_environment(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    before, now = lines_of(recorded()), lines_of(json.loads(done.stdout))
    changes = [f"- {line}" for line in sorted(before - now)] + [f"+ {line}" for line in sorted(now - before)]
    advice = "Run `python -m tests.upgrades.surface`. If a documented use breaks, write an upgrade note."
    assert not changes, "\n".join([*changes, advice])
