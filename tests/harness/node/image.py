"""Container images without a registry: of bao-backup, as its Containerfile makes it, and of one program.

An image is a tar for `ctr images import`, in the form of `docker save`:
https://github.com/moby/docker-image-spec/blob/v1.3.1/spec.md
"""

from __future__ import annotations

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

from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.node.image_layers import LIBRARIES, PREFIX, Layer, add_programs, python_layer
from tests.harness.node.sandbox import sandboxed

#: The image of the manager and of its runs.
NAME = "localhost/bao-backup:test"
#: What the image is built on here, in the place of `python:3.13-slim`.
BASE = "localhost/python:test"
PROJECT = Path(__file__).resolve().parents[3]
#: The builder takes the wheels from the cache of the tests, whatever index this machine has.
PIP = "[global]\nno-index = true\nfind-links = /wheels\n"
#: In memory: what is unpacked there is gone with the process, however it ends.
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
    """How a container of an image starts by default."""

    entrypoint: Sequence[str]
    user: str
    variables: Sequence[str] = ()


def build_image(output: Path, *, name: str = NAME) -> Path:
    """Build `deploy/Containerfile` with buildah, on a base of this machine's Python; gives `output`."""
    store = output.parent / "store"
    store.mkdir(parents=True, exist_ok=True)
    scratch = output.parent / "sandbox"
    scratch.mkdir(exist_ok=True)
    settings = output.parent / "pip.conf"
    settings.write_text(PIP, encoding="utf-8")
    base = base_image(output.parent / "python.tar")
    output.unlink(missing_ok=True)  # buildah adds to no archive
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
    """This Python with pip, a shell and what the Containerfile calls; gives `output`."""
    layer = python_layer()
    layer.add_distribution("pip")
    program = f"#!/{PREFIX}/bin/python3\nfrom pip._internal.cli.main import main\nraise SystemExit(main())\n"
    layer.write(f"{PREFIX}/bin/pip", program.encode(), 0o755)
    add_programs(layer, "sh", "rm", "uname")
    layer.link("bin", "usr/bin")
    variables = [f"PATH=/{PREFIX}/bin:/usr/bin:/bin", f"LD_LIBRARY_PATH=/{LIBRARIES}"]
    return write_image(output, BASE, [layer], Start([f"/{PREFIX}/bin/python3"], "0", variables))


def program_image(output: Path, *, name: str, program: Path) -> Path:
    """Build an image with a single static program; return `output`."""
    layer = Layer()
    layer.copy(program, program.name)
    return write_image(output, name, [layer], Start([f"/{program.name}"], "65535:65535"))


def server_image(output: Path, *, name: str, program: Path, command: str = "bao") -> Path:
    """An image like a server's own: its program as `command` on the PATH, a shell, and `cp`."""
    layer = Layer()
    layer.copy(program, f"usr/bin/{command}")
    add_programs(layer, "sh", "cp")
    variables = ["PATH=/usr/bin", f"LD_LIBRARY_PATH=/{LIBRARIES}"]
    return write_image(output, name, [layer], Start([f"/usr/bin/{command}"], "100:1000", variables))


def write_image(output: Path, name: str, layers: Sequence[Layer], start: Start) -> Path:
    """Write an image with that name and tag; return `output`."""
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
        # A builder refuses a base whose history does not account for its layers.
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
