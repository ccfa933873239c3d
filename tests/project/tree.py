"""Finds the project's source files, pages and other text files, for tests that scan them."""

from collections.abc import Container, Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "src" / "bao_backup"
#: The folders that are scanned recursively, in addition to the files at the root.
FOLDERS = ("src", "tests", "tools", "docs", "bench", "demo", "deploy", "changes", ".github", ".devcontainer")
KINDS = {".md", ".py", ".toml", ".yaml", ".yml", ".json", "Makefile"}
#: Verbatim output of servers and tools, which is not scanned.
RECORDED = (ROOT / "tests" / "data", ROOT / "tests" / "harness" / "packages")


def source_files(*packages: str) -> list[Path]:
    """Return the modules of these packages, such as "adapters/local", or of the whole source.

    Raises FileNotFoundError for a package without modules: a guard that scans nothing would always pass.
    """
    files = []
    for package in packages or (".",):
        modules = sorted((PACKAGE / package).rglob("*.py"))
        if not modules:
            raise FileNotFoundError(f"{PACKAGE / package} has no modules; if it has moved, update the test")
        files += modules
    return files


def text_files(kinds: Container[str] = KINDS) -> Iterator[tuple[Path, str]]:
    """Yield each file with its text, except this folder's tests, which contain forbidden text on purpose."""
    found = [*ROOT.iterdir(), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]
    for path in sorted(path for path in found if (path.suffix or path.name) in kinds):
        if path.is_file() and not _is_left_out(path):
            yield path, path.read_text(encoding="utf-8")


def pages() -> Iterator[tuple[Path, str]]:
    """Yield each Markdown page with its text."""
    return text_files({".md"})


def _is_left_out(path: Path) -> bool:
    folders = (*RECORDED, Path(__file__).parent)
    return "__pycache__" in path.parts or any(folder in path.parents for folder in folders)
