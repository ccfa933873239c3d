"""Checks that the paths in CONTRIBUTING.md, the architecture page and the tests page exist."""

import re

import pytest
from tests.project.tree import ROOT

PACKAGE = ROOT / "src" / "bao_backup"
#: A path or a module in backticks: `core/errors`, `executor/backup.py`, `due_run.py`.
NAMED = re.compile(r"`(?:\.?\w[\w./-]*/[\w./-]*|\w+\.py)`")
#: The example provider of the recipe in CONTRIBUTING.md, whose files do not exist.
TO_BE_WRITTEN = "tray"


def named(page: str) -> set[str]:
    """Return the paths that the page names."""
    text = (ROOT / page).read_text(encoding="utf-8")
    return {name.strip("`") for name in NAMED.findall(text) if TO_BE_WRITTEN not in name}


def is_there(name: str) -> bool:
    """Return whether a path exists below the project's root or the package.

    A bare module name may be anywhere in the package or the tests.
    """
    if "/" in name:
        return (ROOT / name).exists() or (PACKAGE / name).exists()
    return any(next(folder.rglob(name), None) for folder in (PACKAGE, ROOT / "tests"))


@pytest.mark.parametrize("page", ["CONTRIBUTING.md", "docs/explanation/architecture.md"])
def test_each_path_named_in_contributing_and_the_architecture_page_exists(page: str) -> None:
    """Wrong paths would mislead a new contributor. The files of the recipe's example provider are exempt."""
    paths = named(page)
    assert len(paths) > 20
    assert sorted(name for name in paths if not is_there(name)) == []


def test_each_test_file_or_folder_named_on_the_tests_page_exists() -> None:
    """The page backs each of the project's promises with tests, so a missing test leaves one unproven."""
    text = (ROOT / "docs/explanation/tests.md").read_text(encoding="utf-8")
    named = set(re.findall(r"`((?:\w+/)+\w+)(?:\.py)?`", text))
    assert len(named) > 50
    assert sorted(name for name in named if not _is_test(name)) == []


def _is_test(name: str) -> bool:
    places = (ROOT / "tests" / name, ROOT / name)
    return any(place.exists() or place.with_suffix(".py").exists() for place in places)
