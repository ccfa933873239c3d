"""Checks a manifest list that `make image` has built, before it is pushed.

    python -m tools.release.check_image --platforms LIST --revision COMMIT IMAGE EXPORT    (make check-image)

A builder can put one platform's libraries on another platform's base without an error. Running the foreign
image would need emulation, so the check reads its ELF headers from the export.
"""

import argparse
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath

from tools.release import project_version
from tools.release.export import Image, normalized, read_images
from tools.release.layers import ImageFiles

#: A link to the Python of the base.
PYTHON = PurePosixPath("/opt/bao-backup/bin/python")
#: A library from the builder, which the slim image has, too.
LIBRARY = PurePosixPath("/opt/bao-backup/lib/python3*/site-packages/msgspec/_core*.so")
#: elf(5): the platform of each value of e_machine.
ELF_PLATFORMS = {62: "linux/amd64", 183: "linux/arm64"}
#: In seconds.
RUN_TIMEOUT = 300


def export_problems(export: Path, platforms: Sequence[str]) -> Iterator[str]:
    """Yield what is wrong with an exported list that should have one image for each of the platforms."""
    images = read_images(export)
    found = sorted(image.platform for image in images)
    expected = sorted(normalized(platform) for platform in platforms)
    if found != expected:
        yield f"the list has images for {', '.join(found) or 'no platform'}, but needs {', '.join(expected)}"
    for image in images:
        yield from _binary_problems(image)


def _binary_problems(image: Image) -> Iterator[str]:
    files = ImageFiles(image.layers)
    # If nothing matches, the pattern itself is reported as missing.
    libraries = files.glob(LIBRARY) or [LIBRARY]
    for path in (PYTHON, *libraries):
        header = files.header(path)
        if header is None:
            yield f"{image.platform}: {path} is missing, or is a broken link"
        elif not header.startswith(b"\x7fELF"):
            yield f"{image.platform}: {path} is not an ELF file"
        elif (built_for := _elf_platform(header)) != image.platform:
            yield f"{image.platform}: {path} is built for {built_for}"


def _elf_platform(header: bytes) -> str:
    machine = int.from_bytes(header[18:20], "little")
    return ELF_PLATFORMS.get(machine, f"ELF machine {machine}, which this check does not know")


def version_problems(image: str, version: str, revision: str) -> Iterator[str]:
    """Run the list's image for this machine, and yield a problem unless it prints the version and commit."""
    command = ["podman", "run", "--rm", "--pull=never", "--network=none", image, "--version"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_TIMEOUT, check=False)
    printed = done.stdout.strip()
    expected = f"bao-backup, version {version} (commit {revision[:8]})"
    if done.returncode != 0:
        yield f'"{" ".join(command)}" exited with {done.returncode}: {done.stderr.strip()}'
    elif printed != expected:
        yield f'--version printed "{printed}" instead of "{expected}"'


def main() -> None:
    """Exit with all problems of the image, if it has any."""
    parser = argparse.ArgumentParser(prog="python -m tools.release.check_image")
    parser.add_argument("--platforms", required=True, help="the platforms of the build, with commas between")
    parser.add_argument("--revision", required=True, help="the commit that was built")
    parser.add_argument("image", help="the name of the manifest list in Podman")
    parser.add_argument("export", type=Path, help="the folder with the list as an OCI layout")
    arguments = parser.parse_args()
    problems = [
        *export_problems(arguments.export, arguments.platforms.split(",")),
        *version_problems(arguments.image, project_version(), arguments.revision),
    ]
    if problems:
        listed = "".join(f"  {problem}\n" for problem in problems)
        sys.exit(
            f"{arguments.image} must not be published:\n{listed}"
            f'Correct the build. Run "podman manifest rm {arguments.image}" before you build again, '
            "since a build adds to the list."
        )
    print(f"{arguments.image} passed the check for {arguments.platforms}.")


if __name__ == "__main__":
    main()
