"""Decoding of text files as editors, shells and terminals save them."""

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
def test_utf8_and_utf16_with_or_without_bom_and_any_line_ending_decode_alike(mark, encoding, end):
    given = (mark + TEXT.replace("\n", end)).encode()
    raw = subprocess.check_output(["iconv", "-f", "UTF-8", "-t", encoding], input=given)
    assert decode_text(raw) == TEXT


@pytest.mark.system
def test_a_terminal_recording_decodes_to_its_plain_text(tmp_path):
    """The file is recorded with `script`. Its colours and window title are removed when it is decoded."""
    command = r"printf '\033]0;title\007\033[1;32mfirst\033(B\033[m\nsecond\n'"
    subprocess.check_output(["script", "-qec", command, tmp_path / "saved"], stdin=subprocess.DEVNULL)
    assert decode_text((tmp_path / "saved").read_bytes()).split() == ["first", "second"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("text", ["", "a", "ab", "abc", "a\n"])
def test_a_very_short_file_decodes_alike_in_each_encoding(text, encoding):
    assert decode_text(text.encode(encoding)) == text


def test_decoding_concatenated_files_removes_the_byte_order_mark_of_each():
    assert decode_text(TEXT.encode("utf-8-sig") * 2) == TEXT * 2


@given(st.text(st.characters(exclude_categories=["C"]) | st.sampled_from("\n\t")))
def test_decoding_leaves_utf8_text_without_control_characters_unchanged(text):
    assert decode_text(text.encode()) == text
