"""Every link from a Markdown page to a file or heading of the project resolves."""

import re
from pathlib import Path

import pytest
from tests.project.tree import ROOT, pages

LINK = re.compile(r"\]\((?!https?://|mailto:)([^)\s#]*)(?:#([^)\s]+))?\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
BLOCK = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub creates from a page's headings."""
    headings = HEADING.findall(BLOCK.sub("", page.read_text(encoding="utf-8")))
    return {re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", "-") for heading in headings}


def dead_links(page: Path, text: str) -> list[str]:
    """Return the links in `text` whose file or heading does not exist."""
    found = []
    for name, anchor in LINK.findall(BLOCK.sub("", text)):
        target = (page.parent / name).resolve() if name else page
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
            found.append(f"{name}#{anchor}" if anchor else name)
    return found


@pytest.mark.parametrize("page", [path for path, _ in pages()], ids=lambda path: str(path.relative_to(ROOT)))
def test_relative_links_in_markdown_pages_point_to_existing_files_and_headings(page: Path) -> None:
    assert dead_links(page, page.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize("text", ["[a](gone.md)", "[a](README.md#gone)", "[a](#gone)"])
def test_the_link_check_reports_a_missing_file_or_heading(text: str) -> None:
    assert dead_links(ROOT / "README.md", text)
