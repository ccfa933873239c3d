"""Records that no tested server writes. For real ones, see tests/servers/barrier/test_diff_structure.py."""

import pytest

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.areas import Member, area_in_mount, area_in_namespace, parse_members
from bao_backup.core.secrets.snappy import decompress_snappy

START = b"S\xff\x06\x00\x00sNaPpY"


def frame(block, kind=0):
    """Return a chunk in Snappy's framing format, with a zero checksum."""
    return bytes([kind]) + (len(block) + 4).to_bytes(3, "little") + bytes(4) + block


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("sys/future/a/b", "sys/raw/sys/future"),
        ("core/future", "sys/raw/core/future"),
        ("new/a", "sys/raw/new"),
    ],
)
def test_an_unknown_record_is_assigned_to_a_sys_raw_area_named_after_its_folder(name, path):
    """An area is the API path under which a comparison of backups groups a storage record.

    A newer server may write records that this release does not know.
    """
    assert area_in_namespace(name).path == path


@pytest.mark.parametrize("kind", ["pki", "identity", "a-plugin"])
def test_an_unknown_record_in_a_mount_is_assigned_to_the_mount_as_a_whole(kind):
    """When backups are compared, such a storage record is grouped under the mount's own path."""
    assert area_in_mount(Mount(path="m/", type=kind, folder=b"logical/m/"), "future/a").path == ""


def test_an_unparsable_identity_bucket_is_treated_as_a_single_member():
    """Such a record packs several identities. Treating it as one still lets a comparison detect a change."""
    area = area_in_mount(Mount(path="identity/", type="identity", folder=b"logical/m/"), "packer/buckets/1")
    assert parse_members(area, b"\xff\xff") == [Member(b"\xff\xff")]


def test_snappy_decompression_handles_overlapping_copies_and_several_chunks():
    """Large identity buckets have several chunks."""
    overlapping = b"\x09\x04ab\x0d\x02"
    long_literal = b"\x48\xf0\x45" + b"x" * 69 + b"y" + b"\x06\x02\x00"
    text = START + frame(overlapping) + frame(b"plain", 1) + frame(long_literal)
    assert decompress_snappy(text) == b"ababababa" + b"plain" + b"x" * 69 + b"yxy"


@pytest.mark.parametrize(
    "rest", [frame(b""), frame(b"\x09\x04ab"), frame(b"\x09\x0d\x02"), frame(b"a", 1)[:-1]]
)
def test_malformed_snappy_data_is_returned_unchanged(rest):
    """The input has an empty block, a short block, a copy without a source, or a truncated chunk."""
    assert decompress_snappy(START + rest) == START + rest
