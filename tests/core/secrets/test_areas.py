"""Records that no tested server writes. tests/servers/barrier/test_diff_structure.py has the real ones."""

import pytest

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.areas import Member, area_in_mount, area_in_namespace, parse_members
from bao_backup.core.secrets.snappy import decompress_snappy

START = b"S\xff\x06\x00\x00sNaPpY"


def frame(block, kind=0):
    """A chunk of Snappy's framing format, with an empty checksum."""
    return bytes([kind]) + (len(block) + 4).to_bytes(3, "little") + bytes(4) + block


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("sys/future/a/b", "sys/raw/sys/future"),
        ("core/future", "sys/raw/core/future"),
        ("new/a", "sys/raw/new"),
    ],
)
def test_an_unknown_record_has_an_area(name, path):
    """A newer server's data is named by its folder."""
    assert area_in_namespace(name).path == path


@pytest.mark.parametrize("kind", ["pki", "identity", "a-plugin"])
def test_so_has_one_in_a_mount(kind):
    """The mount as a whole stands for it."""
    assert area_in_mount(Mount(path="m/", type=kind, folder=b"logical/m/"), "future/a").path == ""


def test_a_bucket_of_another_form_counts_as_a_whole():
    """It is still seen to change."""
    area = area_in_mount(Mount(path="identity/", type="identity", folder=b"logical/m/"), "packer/buckets/1")
    assert parse_members(area, b"\xff\xff") == [Member(b"\xff\xff")]


def test_snappy_copies_may_overlap_and_chunks_follow_each_other():
    """Large buckets have several chunks."""
    overlapping = b"\x09\x04ab\x0d\x02"
    long_literal = b"\x48\xf0\x45" + b"x" * 69 + b"y" + b"\x06\x02\x00"
    text = START + frame(overlapping) + frame(b"plain", 1) + frame(long_literal)
    assert decompress_snappy(text) == b"ababababa" + b"plain" + b"x" * 69 + b"yxy"


@pytest.mark.parametrize(
    "rest", [frame(b""), frame(b"\x09\x04ab"), frame(b"\x09\x0d\x02"), frame(b"a", 1)[:-1]]
)
def test_malformed_snappy_stays_as_it_is(rest):
    """Empty, too short, a copy of nothing, and a cut chunk."""
    assert decompress_snappy(START + rest) == START + rest
