"""News fragments are named and written as `changes/README.md` says, and towncrier accepts them."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib

import pytest
from tests.project.tree import ROOT

FOLDER = ROOT / "changes"
SETTINGS = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["towncrier"]
KINDS = [each["directory"] for each in SETTINGS["type"]]
NAME = re.compile(rf"(\d+|\+[a-z0-9]+(-[a-z0-9]+)*)\.({'|'.join(KINDS)})\.md")
LONGEST = 400
FRAGMENTS = sorted(path for path in FOLDER.iterdir() if path.name != "README.md")


def faults(text: str) -> list[str]:
    """The mistakes in a fragment's text."""
    found = {
        "is empty": not text.strip(),
        "is longer than 400 characters": len(text) > LONGEST,
        "does not begin with a capital or a code": not re.match(r"[A-Z`]", text),
        "does not end with a period": not text.rstrip().endswith("."),
        "has a heading or a list": re.search(r"^\s*([-*#]|\d+\.) ", text, re.MULTILINE) is not None,
    }
    return [fault for fault, is_so in found.items() if is_so]


def test_fragments_are_well_named_and_written() -> None:
    """Its name gives the kind of change; the release notes contain its text unchanged."""
    for path in FRAGMENTS:
        assert NAME.fullmatch(path.name)
        assert faults(path.read_text(encoding="utf-8")) == [], path.name


@pytest.mark.parametrize(
    "name",
    ["words.added.md", "+Words.added.md", "+words.md", "+words.new.md", "+words.added.rst", "+a_b.fixed.md"],
)
def test_each_wrong_name_is_noticed(name: str) -> None:
    """The check above can fail."""
    assert NAME.fullmatch(name) is None


@pytest.mark.parametrize("text", ["", "without a capital.", "Without an end", "- A list.", "A" * 400 + "."])
def test_each_wrong_text_is_noticed(text: str) -> None:
    """The check above can fail."""
    assert faults(text)


def test_every_kind_is_explained() -> None:
    """In the table of the page, in the order of the release notes."""
    page = (FOLDER / "README.md").read_text(encoding="utf-8")
    assert re.findall(r"^\| `(\w+)` \|", page, re.MULTILINE) == KINDS


def test_the_draft_has_every_fragment() -> None:
    """The output of `make news`; and the place for a release exists."""
    command = [
        sys.executable,
        "-m",
        "towncrier",
        "build",
        "--draft",
        "--version",
        "1.2.3",
        "--date",
        "2026-01-02",
    ]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True, timeout=60)
    draft = done.stdout.split()
    assert "## 1.2.3 (2026-01-02)" in done.stdout
    for path in FRAGMENTS:
        words = path.read_text(encoding="utf-8").split()
        assert any(draft[at : at + len(words)] == words for at in range(len(draft))), path.name
    assert SETTINGS["start_string"] in (ROOT / SETTINGS["filename"]).read_text(encoding="utf-8")
