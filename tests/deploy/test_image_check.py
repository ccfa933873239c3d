"""`make check-image` passes a good manifest list, and stops a wrong one."""

import subprocess
import sys
from pathlib import Path

import pytest
from tests.deploy.exports import archive, base_layer, elf, program_layer, write_export
from tests.deploy.rendering import ROOT
from tests.project.nested import run_make
from tools.release import project_version
from tools.release.check_image import LIBRARY, PYTHON, export_problems, version_problems

from bao_backup.cli import commit

PLATFORMS = ["linux/amd64", "linux/arm64"]
AMD64 = ("linux/amd64", [base_layer("amd64"), program_layer("amd64")])
ARM64 = ("linux/arm64", [base_layer("arm64"), program_layer("arm64")])
IMAGE = "localhost/bao-backup:1"
REVISION = "0123456789abcdef0123456789abcdef01234567"
VERSION_LINE = f"bao-backup, version {project_version()} (commit 01234567)"
CONTAINERFILE = """\
FROM scratch
ARG TARGETARCH
ADD base-$TARGETARCH.tar /
ADD program-$TARGETARCH.tar /
"""


def problems_of(folder, *images, platforms=PLATFORMS):
    """Return what the check finds in an export of these images."""
    return list(export_problems(write_export(folder, images), platforms))


@pytest.mark.parametrize("listed", ["linux/arm64", "linux/arm64/v8"])
@pytest.mark.parametrize("asked", ["linux/arm64", "linux/arm64/v8"])
def test_a_good_list_passes_with_or_without_the_variant_v8(tmp_path, listed, asked):
    _, layers = ARM64
    assert problems_of(tmp_path, (listed, layers), AMD64, platforms=["linux/amd64", asked]) == []


def test_an_arm64_image_on_the_amd64_base_fails(tmp_path):
    mixed = ("linux/arm64", [base_layer("amd64"), program_layer("arm64")])
    assert problems_of(tmp_path, AMD64, mixed) == [f"linux/arm64: {PYTHON} is built for linux/amd64"]


def test_an_arm64_image_with_amd64_libraries_fails(tmp_path):
    mixed = ("linux/arm64", [base_layer("arm64"), program_layer("amd64")])
    (problem,) = problems_of(tmp_path, AMD64, mixed)
    assert problem.startswith("linux/arm64: ")
    assert "/msgspec/" in problem


@pytest.mark.parametrize(
    ("images", "platforms"),
    [
        ([AMD64], PLATFORMS),
        ([AMD64, ARM64], ["linux/amd64"]),
        ([AMD64, ARM64, ARM64], PLATFORMS),
        ([], PLATFORMS),
    ],
    ids=["missing", "not asked for", "twice", "none"],
)
def test_a_list_without_exactly_the_requested_platforms_fails(tmp_path, images, platforms):
    (problem,) = problems_of(tmp_path, *images, platforms=platforms)
    assert "linux/arm64" in problem


def test_an_image_without_python_and_the_library_fails_for_both(tmp_path):
    python, library = problems_of(tmp_path, AMD64, ("linux/arm64", [base_layer("arm64")]))
    assert str(PYTHON) in python
    assert str(LIBRARY) in library


def test_a_python_that_is_not_an_elf_file_fails(tmp_path):
    platform, layers = ARM64
    damaged = {"usr/local/bin/python3.15": b"#!/b" + elf("arm64")[4:]}
    (problem,) = problems_of(tmp_path, AMD64, (platform, [*layers, damaged]))
    assert str(PYTHON) in problem


def test_the_library_that_the_check_reads_is_in_the_slim_image_too():
    assert f"\n{LIBRARY.parent.name}==" in (ROOT / "requirements" / "executor.lock").read_text(
        encoding="utf-8"
    )


def test_the_real_programs_version_passes_and_runs_without_a_pull_or_a_network(tmp_path, stub):
    record = tmp_path / "COMMIT"
    record.write_text(REVISION)
    start = f"""
import pathlib, {commit.__name__}
{commit.__name__}.RECORD = pathlib.Path("{record}")
from bao_backup.cli.main import run
run()
"""
    stub("podman", f"""echo "$@" > "{tmp_path}/arguments"; exec "{sys.executable}" -c '{start}' --version""")
    assert list(version_problems(IMAGE, project_version(), REVISION)) == []
    arguments = (tmp_path / "arguments").read_text().split()
    assert arguments == ["run", "--rm", "--pull=never", "--network=none", IMAGE, "--version"]


@pytest.mark.parametrize(
    ("script", "quoted"),
    [
        ("echo 'bao-backup, version 0.0.1 (commit 01234567)'", "0.0.1"),
        (f"echo '{VERSION_LINE.replace('01234567', 'ffffffff')}'", "ffffffff"),
        (f"echo '{VERSION_LINE}'; echo 'exec format error' >&2; exit 1", "exec format error"),
    ],
    ids=["other version", "other commit", "failure"],
)
def test_an_image_that_fails_or_prints_another_version_fails(stub, script, quoted):
    stub("podman", script)
    (problem,) = version_problems(IMAGE, project_version(), REVISION)
    assert quoted in problem


@pytest.mark.system
@pytest.mark.usefixtures("buildah")
@pytest.mark.parametrize(
    ("image_format", "arm64_base", "problem"),
    [("oci", "arm64", None), ("docker", "arm64", None), ("oci", "amd64", f"linux/arm64: {PYTHON}")],
    ids=["good", "good in Docker's format", "mixed"],
)
def test_make_check_image_judges_a_list_that_buildah_built_and_exported(
    tmp_path, stub, image_format, arm64_base, problem
):
    """Podman builds and exports with buildah's code. The layers hold no real program, so `run` is a stub."""
    stub("podman", f"""if [ "$1" = run ]; then echo '{VERSION_LINE}'; else exec buildah "$@"; fi""")
    stub("git", f"echo {REVISION}")
    context = tmp_path / "context"
    context.mkdir()
    (context / "Containerfile").write_text(CONTAINERFILE)
    for architecture, base in (("amd64", "amd64"), ("arm64", arm64_base)):
        (context / f"base-{architecture}.tar").write_bytes(archive(base_layer(base)))
        (context / f"program-{architecture}.tar").write_bytes(archive(program_layer(architecture)))
    platforms = ",".join(PLATFORMS)
    options = ("--layers", f"--format={image_format}", f"--platform={platforms}", f"--manifest={IMAGE}")
    subprocess.run(["buildah", "build", *options, context], cwd=tmp_path, check=True)

    variables = (f"BIN={Path(sys.executable).parent}", f"IMAGE={IMAGE}", f"PLATFORMS={platforms}")
    done = run_make(tmp_path, "", "check-image", *variables, variables={"PYTHONPATH": str(ROOT)})

    assert (done.returncode == 0) == (problem is None), done.stderr
    assert problem is None or problem in done.stderr
    assert not (tmp_path / "dist").exists()
