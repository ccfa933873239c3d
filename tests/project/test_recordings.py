"""The manual's terminal pictures are up to date and small, and reveal nothing about the recording machine."""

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
#: The first component of an absolute path, including one in a file URL.
PATH = re.compile(r"(?:(?<=[\s=\"'])|(?<=file://))/[\w.-]+")
HOST = re.compile(r"https?://([^/:\s]+)")
#: An image on a page, with its alt text.
PICTURE = re.compile(r"!\[([^]]*)\]\([\w./]*images/([\w-]+\.(?:svg|png))\)")
LARGEST = 150_000

every_session = pytest.mark.parametrize("name", SESSIONS)


def lines_of(name: str) -> list[str]:
    """Return the lines of text in a picture."""
    drawn = ET.parse(IMAGES / f"{name}.svg").getroot()
    return [
        " ".join(text.text or "" for text in line.findall(f"{SVG}text")) for line in drawn.iter(f"{SVG}g")
    ]


@every_session
def test_each_terminal_picture_shows_the_commands_of_its_session(name: str) -> None:
    """A session lists the commands to record for a picture. After changing one, run `make picture`."""
    typed = [line.removeprefix("$ ") for line in lines_of(name) if line.startswith("$ ")]
    assert typed == [command.line.split("\n")[0] for command in SESSIONS[name].commands]


@every_session
def test_the_cli_accepts_the_commands_and_options_in_each_terminal_picture(name: str) -> None:
    for command in SESSIONS[name].commands:
        words = shlex.split(command.line.replace("\\\n", ""), comments=True)
        if words[:1] == ["bao-backup"]:
            assert not_accepted(words[1:]) == []


@every_session
def test_terminal_pictures_show_no_token_and_only_placeholder_paths_and_hosts(name: str) -> None:
    """Absolute paths must start with /backups, /etc, /srv or /var, and hosts must end in `.example`."""
    text = "\n".join(lines_of(name))
    assert TOKEN.findall(text) == []
    assert set(PATH.findall(text)) <= {"/backups", "/etc", "/srv", "/var"}
    assert [host for host in HOST.findall(text) if not host.endswith(".example")] == []
    assert "127.0.0.1" not in text


@every_session
def test_terminal_pictures_are_small_and_have_no_animation_script_or_external_link(name: str) -> None:
    """Every image viewer can then show the whole picture at once."""
    file = IMAGES / f"{name}.svg"
    assert not re.search(r"animat|visibility|<script|url\(|href|@import", file.read_text(encoding="utf-8"))
    assert file.stat().st_size < LARGEST


def test_pictures_appear_on_a_page_with_alt_text_and_screenshots_are_small() -> None:
    """The test covers each SVG and PNG in docs/images. Readers who cannot see a picture need its alt text."""
    shown = [found for _, page in pages() for found in PICTURE.findall(page)]
    files = {file.name for file in IMAGES.iterdir() if file.suffix in (".svg", ".png")}
    assert {f"{name}.svg" for name in SESSIONS} | {"report.png", "dashboard.png"} <= files
    assert {name for _, name in shown} == files
    assert [name for text, name in shown if len(text) < 20] == []
    assert [file.name for file in IMAGES.glob("*.png") if file.stat().st_size >= LARGEST] == []


def test_a_recording_keeps_only_the_last_text_of_a_redrawn_progress_line() -> None:
    recording = Recording()
    for written in ("\x1b[?25l10%", "\r\x1b[", "2K\x1b[32m90%\x1b[0m\r\n"):
        recording.feed(written)
    assert recording.lines == ["\x1b[32m90%\x1b[0m", ""]
    recording.feed("\x1b[1A\x1b[2Kdone\r\n")
    assert recording.lines == ["done", ""]


def test_drawing_output_escapes_markup_and_wraps_long_lines() -> None:
    rows = [*command_rows("count"), *output_rows(["a < b", "x" * (WIDTH + 1), ""])]
    drawn = [line.findtext(f"{SVG}text") for line in ET.fromstring(draw(rows)).iter(f"{SVG}g")]
    assert drawn == ["$ count", "a < b", "x" * WIDTH, "x"]
