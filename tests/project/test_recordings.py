"""The recorded sessions of the pages are up to date and small, and show nothing of the machine below them."""

from __future__ import annotations

import re
import shlex
from html import unescape
from xml.etree import ElementTree as ET

import pytest
from demo.animation import Film, draw
from demo.picture import IMAGES
from demo.recording import Recording
from demo.sessions import SESSIONS
from tests.cli.test_pages import not_accepted
from tests.project.tree import pages

SVG = "{http://www.w3.org/2000/svg}"
TOKEN = re.compile(r"\b(hv[sbr]\.[\w-]{20,}|[sbr]\.[A-Za-z0-9]{20,}|eyJ[\w-]+\.)")
#: A path from the root of the file system, also in a URL.
PATH = re.compile(r"(?:(?<=[\s=\"'])|(?<=file://))/[\w.-]+")
HOST = re.compile(r"https?://([^/:\s]+)")
#: Pictures on a page, with their alternative texts.
PICTURE = re.compile(r"!\[([^]]*)\]\([\w./]*images/([\w-]+)\.(?:svg|png)\)")
LARGEST = 150_000

every_session = pytest.mark.parametrize("name", SESSIONS)


def lines_of(name: str) -> list[str]:
    """All lines that a picture shows at any time."""
    drawn = ET.parse(IMAGES / f"{name}.svg").getroot()
    return [
        " ".join(text.text or "" for text in line.findall(f"{SVG}text")) for line in drawn.iter(f"{SVG}g")
    ]


@every_session
def test_a_picture_shows_the_commands_of_its_session(name: str) -> None:
    """`make picture` draws it again after a change."""
    typed = [line.removeprefix("$ ") for line in lines_of(name) if line.startswith("$ ")]
    assert typed == [command.line.split("\n")[0] for command in SESSIONS[name].commands]


@every_session
def test_the_program_accepts_the_commands(name: str) -> None:
    """With all their options."""
    for command in SESSIONS[name].commands:
        words = shlex.split(command.line.replace("\\\n", ""), comments=True)
        if words[:1] == ["bao-backup"]:
            assert not_accepted(words[1:]) == []


@every_session
def test_a_picture_shows_nothing_of_the_machine(name: str) -> None:
    """No token, and only paths and hosts that stand for the reader's own."""
    text = "\n".join(lines_of(name))
    assert TOKEN.findall(text) == []
    assert set(PATH.findall(text)) <= {"/backups", "/etc", "/srv", "/var"}
    assert [host for host in HOST.findall(text) if not host.endswith(".example")] == []
    assert "127.0.0.1" not in text


@every_session
def test_a_picture_moves_only_where_the_reader_wants_it(name: str) -> None:
    """Every animation is inside the media query, and ends. Nothing is loaded, and there is no script."""
    file = IMAGES / f"{name}.svg"
    before, _, inside = file.read_text(encoding="utf-8").partition(
        "@media screen and (prefers-reduced-motion:no-"
    )
    assert "animation" not in before
    assert "animation" in inside
    assert "infinite" not in inside
    assert not re.search(r"<script|url\(|href|@import", before + inside)
    assert file.stat().st_size < LARGEST


def test_every_picture_is_on_a_page_and_is_described() -> None:
    """People who do not see it read what is to be seen."""
    described = {name: text for _, page in pages() for text, name in PICTURE.findall(page)}
    photographs = {"report", "dashboard"}
    assert SESSIONS.keys() | photographs <= described.keys()
    assert [name for name, text in described.items() if len(text) < 20] == []
    assert [name for name in photographs if (IMAGES / f"{name}.png").stat().st_size >= LARGEST] == []


def test_a_recording_follows_the_terminal() -> None:
    """A progress line that is written again is one line, whose last text stays."""
    recording = Recording()
    recording.feed(0.0, "\x1b[?25l10%")
    recording.feed(1.0, "\r\x1b[")
    recording.feed(1.0, "2K\x1b[32m90%\x1b[0m\r\n")
    recording.feed(2.0, "\x1b[1A\x1b[2Kdone\r\n")
    assert [texts[-1] for texts in recording.lines] == [(2.0, "done"), (2.0, "")]
    assert [at for at, text in recording.lines[0] if "%" in text] == [0.0, 1.0]


def test_without_animation_the_end_of_the_session_is_visible() -> None:
    """Texts that were replaced are hidden, and the last rows fill the terminal."""
    film = Film()
    film.type("count")
    film.play(Recording([[(0.0, "10%"), (1.0, "100%")], [(1.0, "a < b")], [(2.0, "end")]]))
    drawn = ET.fromstring(draw(film, height=2))
    scrolled, *lines = list(drawn.iter(f"{SVG}g"))
    assert scrolled.get("transform") == "translate(0 -38)"
    visible = [line.findtext(f"{SVG}text") for line in lines if line.get("visibility") != "hidden"]
    assert [unescape(text or "") for text in visible] == ["$ count", "100%", "a < b", "end"]
