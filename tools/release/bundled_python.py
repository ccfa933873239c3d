"""The Python in the Debian package: conda-forge's, with the system's CAs and time zones.

python -m tools.release.bundled_python pin             renews the lock file of each architecture
python -m tools.release.bundled_python install ROOT    installs this machine's into the package's tree
python -m tools.release.bundled_python glibc           prints the oldest glibc that the package runs on

See docs/decisions/0039-the-package-bundles-python.md.
"""

import argparse
import json
import platform
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from fnmatch import fnmatch
from pathlib import Path

from tools import conda
from tools.release import ReleaseError

WANTED = "python 3.15.*"
#: Debian 12 has 2.36, and Ubuntu 22.04 has 2.35.
GLIBC = "2.34"
#: The virtual packages of the oldest supported system.
OLDEST_SYSTEM = {"__glibc": GLIBC, "__linux": "5.15", "__unix": "0"}
#: Maps Debian's name of each architecture to conda's.
SUBDIRS = {"amd64": "linux-64", "arm64": "linux-aarch64"}
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}

#: Relative to the root of the package's tree.
PREFIX = Path("usr/lib/bao-backup/python")
LICENSES = Path("usr/share/doc/bao-backup/licenses")

#: Dependencies of Python that are not pinned, so that the lock file lists exactly what the package contains.
_UNUSED_PACKAGES = (
    # The system's take their place.
    *("ca-certificates", "tzdata"),
    # Windows, line editing and full-screen terminals.
    *("tk", "libedit", "ncurses"),
    # For compiling extensions, and for OpenMP.
    *("ld_impl_*", "libgomp", "_openmp_mutex"),
)
_UNUSED_IN_LIB = ("*.a", "cmake", "pkgconfig", "libatomic.*", "libitm.*", "libquadmath.*")
_UNUSED_IN_STANDARD_LIBRARY = (
    *("config-*", "ensurepip", "site-packages", "*.orig", "**/__pycache__"),
    *("test", "lib-dynload/_*test*", "lib-dynload/xx*"),
    # These need the unused packages.
    *("idlelib", "tkinter", "turtle*", "lib-dynload/_tkinter.*"),
    *("curses", "lib-dynload/_curses*", "lib-dynload/readline.*"),
)
#: OpenSSL's default cafile and capath, and the first folder of `zoneinfo.TZPATH`.
_SYSTEM_LINKS = {
    "ssl/cert.pem": "/etc/ssl/certs/ca-certificates.crt",
    "ssl/certs": "/etc/ssl/certs",
    "share/zoneinfo": "/usr/share/zoneinfo",
}
#: SQLite's dedication to the public domain, which comes without a file.
_PUBLIC_DOMAIN = "blessing"
_LICENSES_HEADING = f"""\
/{PREFIX} holds parts of these packages from conda-forge. Each has its licence in the folder
of its name, unless it is in the public domain. The GPL's text is in /usr/share/common-licenses/GPL-3.

"""


def lock_of(architecture: str) -> Path:
    """Return the lock file for one of `SUBDIRS`."""
    return conda.REQUIREMENTS / f"deb-{architecture}.lock"


def own_architecture() -> str:
    """Return Debian's name of this machine's architecture. Raises ReleaseError if it has no lock file."""
    machine = platform.machine()
    if machine not in _ARCHITECTURES:
        raise ReleaseError(f"the Debian package exists only for {' and '.join(SUBDIRS)}, not for {machine}")
    return _ARCHITECTURES[machine]


def pin() -> None:
    """Pin the newest Python and libraries for each architecture, whichever this machine has."""
    for architecture, subdir in SUBDIRS.items():
        solved = conda.solve([WANTED], conda.Platform(subdir, OLDEST_SYSTEM))
        conda.write_lock(lock_of(architecture), filter(_is_used, solved))


def _is_used(package: conda.Pin) -> bool:
    return not any(fnmatch(package.name, pattern) for pattern in _UNUSED_PACKAGES)


def install(root: Path) -> None:
    """Install this machine's Python and its licences into the package's tree."""
    lock, prefix = lock_of(own_architecture()), root / PREFIX
    prefix.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as cache:
        conda.install(lock, prefix, "/" / PREFIX, Path(cache))
        copy_licenses(conda.pins(lock), Path(cache), root / LICENSES)
    remove_unused(prefix)
    for name, target in _SYSTEM_LINKS.items():
        (prefix / name).parent.mkdir(exist_ok=True)
        (prefix / name).symlink_to(target)
    _load_extensions(prefix)


def copy_licenses(packages: Iterable[conda.Pin], cache: Path, folder: Path) -> None:
    """Copy each package's licence files into `folder`, and list the packages in its README.

    Raises ReleaseError for a package that lacks them.
    """
    folder.mkdir(parents=True)
    lines = []
    for package in packages:
        unpacked = cache / package.stem
        license_name = json.loads((unpacked / "info/index.json").read_bytes())["license"]
        # GCC's libraries have theirs in share.
        sources = list(unpacked.glob("info/licenses")) + list(unpacked.glob("share/licenses"))
        if not sources and license_name != _PUBLIC_DOMAIN:
            raise ReleaseError(f"{package.file} has no file for its licence, {license_name}")
        for source in sources:
            shutil.copytree(source, folder / package.name, dirs_exist_ok=True)
        lines.append(f"{package.name} {package.version} ({package.build}): {license_name}\n")
    (folder / "README").write_text(_LICENSES_HEADING + "".join(lines), encoding="utf-8")


def remove_unused(prefix: Path) -> None:
    """Remove all but the interpreter, the shared libraries and the usable part of the standard library."""
    interpreter = (prefix / "bin/python3").resolve()
    unused = [path for path in prefix.iterdir() if path.name not in {"bin", "lib"}]
    unused += [path for path in (prefix / "bin").iterdir() if path.resolve() != interpreter]
    for pattern in _UNUSED_IN_LIB:
        unused += (prefix / "lib").glob(pattern)
    for pattern in _UNUSED_IN_STANDARD_LIBRARY:
        unused += (prefix / "lib" / interpreter.name).glob(pattern)
    for path in unused:
        if path.is_dir(follow_symlinks=False):
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)  # its folder may be gone already


def _load_extensions(prefix: Path) -> None:
    """Import each extension module, so that a library that was left out fails the build, not a backup."""
    names = sorted(file.name.partition(".")[0] for file in prefix.glob("lib/python3*/lib-dynload/*.so"))
    subprocess.run([prefix / "bin/python3", "-I", "-B", "-c", f"import {', '.join(names)}"], check=True)


def main() -> None:
    """Run the command line."""
    parser = argparse.ArgumentParser(prog="python -m tools.release.bundled_python")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("pin")
    commands.add_parser("install").add_argument("root", type=Path)
    commands.add_parser("glibc")
    options = parser.parse_args()
    try:
        match options.command:
            case "pin":
                pin()
            case "install":
                install(options.root.resolve())
            case "glibc":
                print(GLIBC)
    except ReleaseError as error:
        raise SystemExit(str(error)) from error
    conda.exit_at_once()


if __name__ == "__main__":
    main()
