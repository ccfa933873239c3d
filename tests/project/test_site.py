"""The site builds without a warning, lists the pages for users, and loads nothing from elsewhere."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from html.parser import HTMLParser
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest
import yaml
from tools.site import CONFIGURATION, PAGES, build_site, pages_for_users

from bao_backup.cli.program import COMMANDS

#: Whatever names another machine.
ELSEWHERE = re.compile(r"[a-z]+:|//")


@dataclass
class Read(HTMLParser):
    """The references of a page."""

    ids: set[str] = field(default_factory=set)
    links: set[str] = field(default_factory=set)
    #: What a browser loads by itself.
    loaded: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        super().__init__()

    def handle_starttag(self, tag: str, attrs: Sequence[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name == "id" and value:
                self.ids.add(value)
            elif name in {"href", "src"} and value:
                (self.links if tag == "a" else self.loaded).add(value)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Mapping[Path, Read]:
    """All pages of the site, built once."""
    folder = build_site(tmp_path_factory.mktemp("site"))
    pages = {}
    for path in folder.rglob("*.html"):
        if path.name != "404.html":
            pages[path] = Read()
            pages[path].feed(path.read_text(encoding="utf-8"))
    return pages


def dead_links(pages: Mapping[Path, Read]) -> Iterator[tuple[str, str]]:
    """Each page with a link that leads nowhere on this site."""
    for page, read in pages.items():
        for link in read.links | read.loaded:
            if ELSEWHERE.match(link):
                continue
            name, _, anchor = link.partition("#")
            target = (page.parent / unquote(name)).resolve() if name else page
            if not target.is_file() or (
                anchor and target in pages and unquote(anchor) not in pages[target].ids
            ):
                yield page.name, link


@pytest.mark.system
def test_every_link_leads_somewhere(site: Mapping[Path, Read]) -> None:
    """Including links to headings, and to files that are not pages."""
    assert len(site) > 30
    assert sorted(dead_links(site)) == []


@pytest.mark.system
def test_nothing_is_loaded_from_elsewhere(site: Mapping[Path, Read]) -> None:
    """It works without internet access, and reveals its readers to no other site."""
    assert {each for read in site.values() for each in read.loaded if ELSEWHERE.match(each)} == set()


@pytest.mark.system
def test_every_command_is_explained_and_found(site: Mapping[Path, Read]) -> None:
    """The page of commands has each, and the search finds it."""
    [(page, read)] = [(page, read) for page, read in site.items() if page.name == "commands.html"]
    assert set(COMMANDS) <= read.ids
    index = json.loads((page.parents[2] / "search.json").read_text(encoding="utf-8"))
    assert any("root-token" in json.dumps(entry) for entry in index["items"])


def in_navigation(entry: Any) -> Iterator[str]:
    """The pages of a part of the navigation."""
    if isinstance(entry, str):
        yield entry
    else:
        for inner in entry.values() if isinstance(entry, dict) else entry:
            yield from in_navigation(inner)


def test_every_page_for_users_is_in_the_navigation() -> None:
    """Exactly once, so nobody needs to know its address."""
    listed = list(in_navigation(yaml.safe_load(CONFIGURATION.read_text(encoding="utf-8"))["nav"]))
    assert sorted(listed) == sorted(pages_for_users() | set(PAGES))
