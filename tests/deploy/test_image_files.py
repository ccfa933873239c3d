"""The release's check sees an image's files as a container would."""

import tarfile
from pathlib import PurePosixPath

import pytest
from tests.deploy.exports import Link, archive
from tools.release.layers import ImageFiles


def files_of(folder, layers, compression="gz"):
    """Write the layers into the folder, and read them as one image."""
    paths = [folder / f"layer{index}" for index in range(len(layers))]
    for path, layer in zip(paths, layers, strict=True):
        path.write_bytes(archive(layer, compression))
    return ImageFiles(paths)


FOUND = {
    "plain": [{"bin/tool": b"right"}],
    "names with a dot in front": [{"./": None, "./bin/tool": b"right"}],
    "replaced by a later layer": [{"bin/tool": b"wrong"}, {"bin/tool": b"right"}],
    "folder repeated by a later layer": [{"bin/tool": b"right"}, {"bin": None}],
    "relative link": [{"bin/tool": Link("../lib/real"), "lib/real": b"right"}],
    "absolute link into a lower layer": [{"lib/real": b"right"}, {"bin/tool": Link("/lib/real")}],
    "link above the root": [{"bin/tool": Link("../../../real"), "real": b"right"}],
    "link in a linked folder": [
        {"bin": Link("usr/bin"), "usr/bin/tool": Link("../real"), "usr/real": b"right", "real": b"wrong"}
    ],
    "hard link whose original is replaced": [
        {"lib/real": b"right", "bin/tool": Link("lib/real", tarfile.LNKTYPE)},
        {"lib/real": b"wrong"},
    ],
    "opaque whiteout in the same layer": [
        {"bin/tool": b"wrong"},
        {"bin/tool": b"right", "bin/.wh..wh..opq": b""},
    ],
}
MISSING = {
    "folder": [{"bin/tool": None}],
    "below a file": [{"bin": b"file"}],
    "link to a file that only this machine has": [{"bin/tool": Link("/bin/sh")}],
    "loop of links": [{"bin/tool": Link("other"), "bin/other": Link("tool")}],
    "whiteout": [{"bin/tool": b"wrong"}, {"bin/.wh.tool": b""}],
    "whiteout of the folder": [{"bin/tool": b"wrong"}, {".wh.bin": b""}],
    "opaque whiteout": [{"bin/tool": b"wrong"}, {"bin/.wh..wh..opq": b""}],
}


@pytest.mark.parametrize("layers", FOUND.values(), ids=FOUND)
def test_a_path_leads_to_the_file_that_a_container_would_open(tmp_path, layers):
    assert files_of(tmp_path, layers).header(PurePosixPath("/bin/tool")) == b"right"


@pytest.mark.parametrize("layers", MISSING.values(), ids=MISSING)
def test_a_path_that_a_container_could_not_read_has_no_header(tmp_path, layers):
    assert files_of(tmp_path, layers).header(PurePosixPath("/bin/tool")) is None


def test_an_uncompressed_layer_is_read_too(tmp_path):
    files = files_of(tmp_path, [{"tool": b"right"}], compression="")
    assert files.header(PurePosixPath("/tool")) == b"right"


def test_a_pattern_matches_through_linked_folders(tmp_path):
    files = files_of(tmp_path, [{"lib": Link("usr/lib"), "usr/lib/v1/a.so": b"", "usr/lib/v1/a.py": b""}])
    assert files.glob(PurePosixPath("/lib/v*/*.so")) == [PurePosixPath("/lib/v1/a.so")]
