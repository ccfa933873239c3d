"""The docs site builds without warnings, lists the user pages, and loads nothing from other hosts."""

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

#: Matches a URL that points outside the site.
ELSEWHERE = re.compile(r"[a-z]+:|//")


@dataclass
class Read(HTMLParser):
    """The ids, links and resources of an HTML page."""

    ids: set[str] = field(default_factory=set)
    links: set[str] = field(default_factory=set)
    #: Resources that a browser loads automatically.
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
    """Build the site once, and return its parsed pages by path."""
    folder = build_site(tmp_path_factory.mktemp("site"))
    pages = {}
    for path in folder.rglob("*.html"):
        if path.name != "404.html":
            pages[path] = Read()
            pages[path].feed(path.read_text(encoding="utf-8"))
    return pages


def dead_links(pages: Mapping[Path, Read]) -> Iterator[tuple[str, str]]:
    """Yield the page name and link of each internal link whose file or anchor does not exist."""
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
def test_each_internal_link_of_the_built_site_points_to_an_existing_file_and_anchor(
    site: Mapping[Path, Read],
) -> None:
    assert len(site) > 30
    assert sorted(dead_links(site)) == []


@pytest.mark.system
def test_the_sites_pages_load_no_resource_from_another_host(site: Mapping[Path, Read]) -> None:
    """The site must work without internet access, and must not reveal its readers to other sites."""
    assert {each for read in site.values() for each in read.loaded if ELSEWHERE.match(each)} == set()


@pytest.mark.system
def test_the_sites_commands_page_has_an_anchor_for_each_command(site: Mapping[Path, Read]) -> None:
    """The search index must also have an entry for each command."""
    [(page, read)] = [(page, read) for page, read in site.items() if page.name == "commands.html"]
    assert set(COMMANDS) <= read.ids
    index = json.loads((page.parents[2] / "search.json").read_text(encoding="utf-8"))
    locations = {entry["location"] for entry in index["items"]}
    assert {f"docs/reference/commands.html#{name}" for name in COMMANDS} <= locations


def in_navigation(entry: Any) -> Iterator[str]:
    """Yield the pages below an entry of the navigation."""
    if isinstance(entry, str):
        yield entry
    else:
        for inner in entry.values() if isinstance(entry, dict) else entry:
            yield from in_navigation(inner)


def test_the_site_navigation_lists_each_user_page_exactly_once() -> None:
    """Readers must be able to find a page without knowing its URL."""
    listed = list(in_navigation(yaml.safe_load(CONFIGURATION.read_text(encoding="utf-8"))["nav"]))
    assert sorted(listed) == sorted(pages_for_users() | set(PAGES))
