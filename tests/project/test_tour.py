"""Files that the tour and the page of the architecture name exist."""

from __future__ import annotations

import re

import pytest
from tests.project.tree import ROOT

PACKAGE = ROOT / "src" / "bao_backup"
#: A path or a module in code style: `core/errors`, `executor/backup.py`, `due_run.py`.
NAMED = re.compile(r"`(?:\.?\w[\w./-]*/[\w./-]*|\w+\.py)`")
#: What the recipe adds.
TO_BE_WRITTEN = "tray"


def named(page: str) -> set[str]:
    """Each path of the page."""
    text = (ROOT / page).read_text(encoding="utf-8")
    return {name.strip("`") for name in NAMED.findall(text) if TO_BE_WRITTEN not in name}


def is_there(name: str) -> bool:
    """Below the root or the package; a bare name of a module anywhere in the package or the tests."""
    if "/" in name:
        return (ROOT / name).exists() or (PACKAGE / name).exists()
    return any(next(folder.rglob(name), None) for folder in (PACKAGE, ROOT / "tests"))


@pytest.mark.parametrize("page", ["CONTRIBUTING.md", "docs/explanation/architecture.md"])
def test_every_path_is_there(page: str) -> None:
    """A tour that leads to a wall is worse than none."""
    paths = named(page)
    assert len(paths) > 20
    assert sorted(name for name in paths if not is_there(name)) == []


def test_every_test_on_the_page_of_the_promises_is_there() -> None:
    """A promise without its test would be unproven."""
    text = (ROOT / "docs/explanation/tests.md").read_text(encoding="utf-8")
    named = set(re.findall(r"`((?:\w+/)+\w+)(?:\.py)?`", text))
    assert len(named) > 50
    assert sorted(name for name in named if not _is_test(name)) == []


def _is_test(name: str) -> bool:
    places = (ROOT / "tests" / name, ROOT / name)
    return any(place.exists() or place.with_suffix(".py").exists() for place in places)
