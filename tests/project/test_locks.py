"""The lock files are complete, and installing from one does not depend on newer releases."""

from fnmatch import fnmatch

import pytest
from tests.project.tree import ROOT, text_files
from tools import conda
from tools.release import bundled_python

SCRIPTS = (ROOT / "deploy/Containerfile", ROOT / "deploy/deb/build")


def test_each_pip_install_with_require_hashes_also_passes_no_deps() -> None:
    """Otherwise pip 23.2 picks the newest release of a dependency with an extra, and finds no hash for it."""
    files = [*text_files(), *((path, path.read_text(encoding="utf-8")) for path in SCRIPTS)]
    lines = [(path, line) for path, text in files for line in text.splitlines() if "--require-hashes" in line]
    assert {path for path, _ in lines} > set(SCRIPTS)
    assert [(path, line) for path, line in lines if "--no-deps" not in line] == []


def test_each_conda_requirement_is_pinned_in_the_lock_file_beside_it() -> None:
    files = list(conda.REQUIREMENTS.glob("*.in"))
    assert files
    for file in files:
        wanted = {line.split()[0] for line in file.read_text(encoding="utf-8").splitlines()}
        assert wanted <= {each.name for each in conda.pins(file.with_suffix(".lock"))}, file


@pytest.mark.parametrize(("architecture", "subdir"), bundled_python.SUBDIRS.items())
def test_the_packages_python_is_pinned_for_each_architecture(architecture: str, subdir: str) -> None:
    pinned = conda.pins(bundled_python.lock_of(architecture))
    versions = {each.name: each.version for each in pinned}
    assert {each.subdir for each in pinned} <= {subdir, "noarch"}
    assert fnmatch(f"python {versions['python']}", bundled_python.WANTED)
    assert "openssl" in versions
    assert versions.keys().isdisjoint({"ca-certificates", "tzdata"})
