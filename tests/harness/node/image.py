"""Builds container images without a registry: bao-backup's from its Containerfile, and one-program images.

An image is a tar file for `ctr images import`, in the format of `docker save`:
https://github.com/moby/docker-image-spec/blob/v1.3.1/spec.md
"""

import hashlib
import io
import json
import os
import platform
import subprocess
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.node.image_layers import LIBRARIES, PREFIX, Layer, add_programs, python_layer
from tests.harness.node.sandbox import sandboxed

#: The image of the manager and of its runs.
NAME = "localhost/bao-backup:test"
#: The base image that the tests use in place of `python:3.15-slim`.
BASE = "localhost/python:test"
PROJECT = Path(__file__).resolve().parents[3]
#: The build takes its wheels from the tests' cache, whichever package index this machine uses.
PIP = "[global]\nno-index = true\nfind-links = /wheels\n"
#: buildah's storage is a tmpfs, so the unpacked layers disappear with the process, even if it is killed.
BUILD = """
mount -t tmpfs none "$STORE"
export TMPDIR="$STORE"
buildah() { command buildah --root "$STORE/images" --runroot "$STORE/run" --storage-driver overlay "$@"; }
buildah pull --quiet "docker-archive:$BASE_TAR"
buildah build --quiet --isolation chroot --layers=false --pull-never --build-arg PYTHON_IMAGE="$BASE" \\
  --volume "$WHEELS:/wheels:ro" --volume "$PIP:/etc/pip.conf:ro" --file deploy/Containerfile --tag "$NAME" .
buildah push --quiet "$NAME" "docker-archive:$OUTPUT:$NAME"
"""


@dataclass(frozen=True)
class Start:
    """An image's default entrypoint, user and environment."""

    entrypoint: Sequence[str]
    user: str
    variables: Sequence[str] = ()


def build_image(output: Path, *, name: str = NAME) -> Path:
    """Build `deploy/Containerfile` with buildah, on a base made from this Python. Returns `output`."""
    store = output.parent / "store"
    store.mkdir(parents=True, exist_ok=True)
    scratch = output.parent / "sandbox"
    scratch.mkdir(exist_ok=True)
    settings = output.parent / "pip.conf"
    settings.write_text(PIP, encoding="utf-8")
    base = base_image(output.parent / "python.tar")
    output.unlink(missing_ok=True)  # buildah refuses to modify an existing archive
    places = {"STORE": store, "BASE_TAR": base, "PIP": settings, "OUTPUT": output}
    done = subprocess.run(
        sandboxed(["sh", "-ec", BUILD], scratch, [output.parent]),
        cwd=PROJECT,
        env=os.environ
        | {key: str(path) for key, path in places.items()}
        | {"BASE": BASE, "NAME": name, "WHEELS": str(build.binary("image-wheels"))},
        capture_output=True,
        text=True,
        check=False,
    )
    base.unlink()
    if done.returncode != 0:
        raise HarnessError(f"deploy/Containerfile: {(done.stdout + done.stderr).strip()[-2000:]}")
    return output


def base_image(output: Path) -> Path:
    """Build a base image with this Python, pip, a shell and the Containerfile's tools. Returns `output`."""
    layer = python_layer()
    layer.add_distribution("pip")
    program = f"#!/{PREFIX}/bin/python3\nfrom pip._internal.cli.main import main\nraise SystemExit(main())\n"
    layer.write(f"{PREFIX}/bin/pip", program.encode(), 0o755)
    add_programs(layer, "sh", "rm", "uname")
    layer.link("bin", "usr/bin")
    variables = [f"PATH=/{PREFIX}/bin:/usr/bin:/bin", f"LD_LIBRARY_PATH=/{LIBRARIES}"]
    return write_image(output, BASE, [layer], Start([f"/{PREFIX}/bin/python3"], "0", variables))


def program_image(output: Path, *, name: str, program: Path) -> Path:
    """Build an image with a single static program. Returns `output`."""
    layer = Layer()
    layer.copy(program, program.name)
    return write_image(output, name, [layer], Start([f"/{program.name}"], "65535:65535"))


def server_image(output: Path, *, name: str, program: Path, command: str = "bao") -> Path:
    """Build an image like a server's official one: `program` on the PATH as `command`, a shell and `cp`."""
    layer = Layer()
    layer.copy(program, f"usr/bin/{command}")
    add_programs(layer, "sh", "cp")
    variables = ["PATH=/usr/bin", f"LD_LIBRARY_PATH=/{LIBRARIES}"]
    return write_image(output, name, [layer], Start([f"/usr/bin/{command}"], "100:1000", variables))


def write_image(output: Path, name: str, layers: Sequence[Layer], start: Start) -> Path:
    """Write an image archive from `layers`. `name` includes the tag. Returns `output`."""
    files = [output.with_suffix(f".layer{index}") for index in range(len(layers))]
    digests = [layer.save(file) for layer, file in zip(layers, files, strict=True)]
    machine = platform.machine()
    configuration = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine),
        "os": "linux",
        "config": {
            "Entrypoint": list(start.entrypoint),
            "Env": list(start.variables),
            "User": start.user,
            "WorkingDir": "/",
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in digests]},
        # A builder rejects a base image unless its history has an entry for each layer.
        "history": [{"created_by": name} for _ in digests],
    }
    raw = json.dumps(configuration).encode()
    config_name = f"{hashlib.sha256(raw).hexdigest()}.json"
    manifest = [{"Config": config_name, "RepoTags": [name], "Layers": [f"{each}.tar" for each in digests]}]
    with tarfile.open(output, "w") as tar:
        for path, content in ((config_name, raw), ("manifest.json", json.dumps(manifest).encode())):
            info = tarfile.TarInfo(path)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
        for file, digest in zip(files, digests, strict=True):
            tar.add(file, f"{digest}.tar")
            file.unlink()
    return output


def unpack_image(image: Path, rootfs: Path) -> dict[str, Any]:
    """Extract an image's layers into the folder `rootfs`, and return the image's settings."""
    extract = ["tar", "--extract", "--directory", rootfs, "--file", "-"]
    with tarfile.open(image) as archive:
        (manifest,) = json.load(archive.extractfile("manifest.json"))
        for layer in manifest["Layers"]:
            subprocess.run(extract, input=archive.extractfile(layer).read(), check=True)
        return json.load(archive.extractfile(manifest["Config"]))["config"]
