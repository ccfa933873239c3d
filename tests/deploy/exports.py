"""Writes small image layers, and exports of manifest lists, for the tests of the release's image check."""

import hashlib
import io
import json
import struct
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

#: elf(5): EM_X86_64 and EM_AARCH64.
MACHINES = {"amd64": 62, "arm64": 183}


@dataclass(frozen=True)
class Link:
    """A symbolic link, or a hard link."""

    target: str
    kind: bytes = tarfile.SYMTYPE


#: A layer's entries by path: a file's content, a link, or None for a folder.
Layer = Mapping[str, bytes | Link | None]


def elf(architecture: str) -> bytes:
    """Return the header of a 64-bit, little-endian shared object."""
    return struct.pack("<16sHHI40x", b"\x7fELF\2\1\1", 3, MACHINES[architecture], 1)


def base_layer(architecture: str) -> Layer:
    """Return Python as the official image installs it."""
    return {
        "usr/local/bin/python": Link("python3"),
        "usr/local/bin/python3": Link("python3.15"),
        "usr/local/bin/python3.15": elf(architecture),
    }


def program_layer(architecture: str) -> Layer:
    """Return the virtual environment that the builder adds."""
    packages = "opt/bao-backup/lib/python3.15/site-packages"
    return {
        "opt/bao-backup/bin/python": Link("/usr/local/bin/python"),
        f"{packages}/msgspec/_core.cpython-313-{architecture}-linux-gnu.so": elf(architecture),
    }


def archive(layer: Layer, compression: str = "gz") -> bytes:
    """Return the layer as a tar file, with its entries in the given order."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode=f"w:{compression}") as tar:
        for path, content in layer.items():
            member = tarfile.TarInfo(path)
            if content is None:
                member.type = tarfile.DIRTYPE
            elif isinstance(content, Link):
                member.type, member.linkname = content.kind, content.target
            else:
                member.size = len(content)
            tar.addfile(member, io.BytesIO(content) if isinstance(content, bytes) else None)
    return output.getvalue()


def write_export(folder: Path, images: Sequence[tuple[str, Sequence[Layer]]]) -> Path:
    """Write an OCI layout with one list of these platforms and their layers. Returns `folder`."""
    blobs = folder / "blobs" / "sha256"
    blobs.mkdir(parents=True)

    def store(content: bytes) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        (blobs / digest).write_bytes(content)
        return {"digest": f"sha256:{digest}", "size": len(content)}

    descriptors = []
    for platform, layers in images:
        manifest = {"layers": [store(archive(layer)) for layer in layers]}
        fields = dict(zip(("os", "architecture", "variant"), platform.split("/"), strict=False))
        descriptors.append(store(json.dumps(manifest).encode()) | {"platform": fields})
    manifest_list = store(json.dumps({"manifests": descriptors}).encode())
    (folder / "index.json").write_text(json.dumps({"manifests": [manifest_list]}))
    return folder
