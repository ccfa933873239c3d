"""`make image` overrides the annotations that the image's manifest inherits from its base."""

import json
import subprocess

import pytest
from tests.deploy.test_containerfile import INSTRUCTIONS
from tests.project.nested import run_make
from tools.release import project_version

pytestmark = [pytest.mark.system, pytest.mark.usefixtures("buildah")]

PREFIX = "org.opencontainers.image."
BASE = "localhost/base:1"
IMAGE = "localhost/bao-backup:1"
REVISION = "0123456789abcdef0123456789abcdef01234567"
CREATED = "2027-01-02T03:04:05+01:00"
#: The annotations with which Docker's official images describe themselves.
INHERITED = ("source", "url", "version", "revision", "created")


def build_base(folder):
    """Build a base image that has each of the inherited annotations."""
    context = folder / "base"
    context.mkdir()
    (context / "Containerfile").write_text("FROM scratch\nCOPY Containerfile /\n")
    annotations = [f"--annotation={PREFIX}{name}=of-the-base" for name in INHERITED]
    subprocess.run(["buildah", "build", *annotations, f"--tag={BASE}", context], cwd=folder, check=True)


def write_containerfile(folder):
    """Write the real Containerfile's stages and labels, without the steps that need a Python."""
    lines = [f"{word} {rest}\n" for word, rest in INSTRUCTIONS if word in {"ARG", "FROM", "LABEL"}]
    (folder / "deploy").mkdir()
    (folder / "deploy" / "Containerfile").write_text("".join(lines))


@pytest.mark.parametrize(
    "source", ["https://git.example/team/bao-backup", ""], ids=["released", "no address"]
)
def test_the_manifests_annotations_describe_the_image_and_not_its_base(tmp_path, stub, source):
    """Podman builds with buildah's code, and keeps layers by default."""
    stub("podman", f'shift; exec buildah build --layers --pull-never --build-arg PYTHON_IMAGE={BASE} "$@"')
    stub("git", f'if [ "$1" = log ]; then echo {CREATED}; else echo {REVISION}; fi')
    build_base(tmp_path)
    write_containerfile(tmp_path)

    done = run_make(tmp_path, "", "image", f"IMAGE={IMAGE}", f"SOURCE={source}")

    assert done.returncode == 0, done.stderr
    image = json.loads(subprocess.check_output(["buildah", "inspect", "--type=image", IMAGE], cwd=tmp_path))
    annotations = json.loads(image["Manifest"])["annotations"]
    labels = image["OCIv1"]["config"]["Labels"]
    expected = {"source": source, "version": project_version(), "revision": REVISION, "created": CREATED}
    assert {name: labels[PREFIX + name] for name in expected} == expected
    assert {name: annotations[PREFIX + name] for name in INHERITED} == expected | {"url": source}
    assert {f"{PREFIX}base.name", f"{PREFIX}base.digest"} <= annotations.keys()
