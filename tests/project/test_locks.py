"""Installing from a lock file does not depend on releases that are newer than the lock."""

from tests.project.tree import ROOT, text_files

SCRIPTS = (ROOT / "deploy/Containerfile", ROOT / "deploy/deb/build")


def test_each_pip_install_with_require_hashes_also_passes_no_deps() -> None:
    """Otherwise pip 23.2 picks the newest release of a dependency with an extra, and finds no hash for it."""
    files = [*text_files(), *((path, path.read_text(encoding="utf-8")) for path in SCRIPTS)]
    lines = [(path, line) for path, text in files for line in text.splitlines() if "--require-hashes" in line]
    assert {path for path, _ in lines} > set(SCRIPTS)
    assert [(path, line) for path, line in lines if "--no-deps" not in line] == []
