"""Text as editors, shells and terminals save it."""

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.decoding import decode_text

TEXT = "first: Zürich\n\nthird: 🔑\n"


@pytest.mark.system
@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("encoding", ["UTF-8", "UTF-16LE", "UTF-16BE"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r\r\n", "\r"])
def test_encodings_and_line_ends(mark, encoding, end):
    """What iconv writes."""
    given = (mark + TEXT.replace("\n", end)).encode()
    raw = subprocess.check_output(["iconv", "-f", "UTF-8", "-t", encoding], input=given)
    assert decode_text(raw) == TEXT


@pytest.mark.system
def test_a_recorded_terminal(tmp_path):
    """Colours, the window's title, and the lines of script itself."""
    command = r"printf '\033]0;title\007\033[1;32mfirst\033(B\033[m\nsecond\n'"
    subprocess.check_output(["script", "-qec", command, tmp_path / "saved"], stdin=subprocess.DEVNULL)
    assert decode_text((tmp_path / "saved").read_bytes()).split() == ["first", "second"]


def test_joined_files():
    """Each has its mark."""
    assert decode_text(TEXT.encode("utf-8-sig") * 2) == TEXT * 2


@given(st.text(st.characters(exclude_categories=["C"]) | st.sampled_from("\n\t")))
def test_clean_text_is_unchanged(text):
    """So files keep their meaning."""
    assert decode_text(text.encode()) == text
