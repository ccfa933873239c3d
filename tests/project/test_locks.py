"""What is installed from a lock does not depend on what has been released since."""

from __future__ import annotations

from tests.project.tree import ROOT, text_files

SCRIPTS = (ROOT / "deploy/Containerfile", ROOT / "deploy/deb/build")


def test_pip_resolves_nothing_beside_a_lock() -> None:
    """For a dependency with an extra, pip 23.2 takes the newest release, and then misses its hash."""
    files = [*text_files(), *((path, path.read_text(encoding="utf-8")) for path in SCRIPTS)]
    lines = [(path, line) for path, text in files for line in text.splitlines() if "--require-hashes" in line]
    assert {path for path, _ in lines} > set(SCRIPTS)
    assert [(path, line) for path, line in lines if "--no-deps" not in line] == []
