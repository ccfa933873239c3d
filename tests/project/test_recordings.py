"""The recorded sessions of the pages are up to date and small, and show nothing of the machine below them."""

from __future__ import annotations

import re
import shlex
from xml.etree import ElementTree as ET

import pytest
from demo.drawing import WIDTH, command_rows, draw, output_rows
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
    """All lines that a picture shows."""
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
def test_a_picture_is_still(name: str) -> None:
    """Every viewer shows all of it at once. Nothing is loaded, and there is no script."""
    file = IMAGES / f"{name}.svg"
    assert not re.search(r"animat|visibility|<script|url\(|href|@import", file.read_text(encoding="utf-8"))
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
    for written in ("\x1b[?25l10%", "\r\x1b[", "2K\x1b[32m90%\x1b[0m\r\n"):
        recording.feed(written)
    assert recording.lines == ["\x1b[32m90%\x1b[0m", ""]
    recording.feed("\x1b[1A\x1b[2Kdone\r\n")
    assert recording.lines == ["done", ""]


def test_output_is_drawn_as_text() -> None:
    """Markup in it stays text, and a long line is wrapped."""
    rows = [*command_rows("count"), *output_rows(["a < b", "x" * (WIDTH + 1), ""])]
    drawn = [line.findtext(f"{SVG}text") for line in ET.fromstring(draw(rows)).iter(f"{SVG}g")]
    assert drawn == ["$ count", "a < b", "x" * WIDTH, "x"]
