"""Builds the pages into a searchable site, with `mkdocs.yml`.

    python -m tools.site      build it into build/site (make site)

The site mirrors the project's folder layout, so links to files that are not pages also work there.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import yaml
from tests.harness import build
from tests.harness.errors import HarnessError

from tools import ROOT

CONFIGURATION = ROOT / "mkdocs.yml"
#: The pages at the root that the site includes. The FOLDERS are included in full.
PAGES = ("README.md", "CONTRIBUTING.md", "SECURITY.md", "CODE_OF_CONDUCT.md", "CHANGELOG.md")
FOLDERS = ("docs", "changes")
#: The site includes these pages and the decisions, but leaves them out of its navigation.
FOR_CONTRIBUTORS = (
    "docs/explanation/architecture.md",
    "docs/explanation/tests.md",
    "docs/decisions/README.md",
)
LINK = re.compile(r"\]\((?!https?://|mailto:|#)([^)\s#]+)")
FIELD_PATH = re.compile(r"(?<=^\| )`([\w.\[\]]+)`", re.MULTILINE)
#: Loads the site builder from its own folder, which is separate from the project's packages.
PROGRAM = "import sys; sys.path.insert(0, sys.argv.pop(1)); from zensical.main import cli; cli()"


def pages_for_users() -> set[str]:
    """Return the pages of the manual, as paths relative to the project's root."""
    written = {path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md")}
    return {name for name in written if not name.startswith("docs/decisions/")} - set(FOR_CONTRIBUTORS)


def linked_files(page: Path) -> Iterator[Path]:
    """Yield the project's files that a page links to."""
    for name in LINK.findall(page.read_text(encoding="utf-8")):
        target = (page.parent / name).resolve()
        if target.is_file():
            yield target


def gather(place: Path) -> None:
    """Copy the pages and the files that they link to into `place`, keeping their relative paths."""
    found = {ROOT / name for name in PAGES}
    found |= {path for folder in FOLDERS for path in (ROOT / folder).rglob("*") if path.is_file()}
    found |= {file for page in found if page.suffix == ".md" for file in linked_files(page)}
    for file in found:
        copy = place / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)
    allow_breaks_in_paths(place / "docs/reference/fields.md")


def allow_breaks_in_paths(page: Path) -> None:
    """Allow line breaks inside field paths and the name of a KMS key, so that the table fits the page."""
    text = page.read_text(encoding="utf-8")
    marked = FIELD_PATH.sub(lambda path: f"<code>{path[1].replace('.', '.<wbr>')}</code>", text)
    page.write_text(marked.replace("/keyRings/", "/<wbr>keyRings/"), encoding="utf-8")


def build_site(folder: Path) -> Path:
    """Build the site below `folder`, and return the folder with the HTML.

    Raises HarnessError with the builder's complete output, for example for a dead link.
    """
    shutil.rmtree(folder, ignore_errors=True)
    configuration = yaml.safe_load(CONFIGURATION.read_text(encoding="utf-8"))
    gather(folder / configuration["docs_dir"])
    shutil.copyfile(CONFIGURATION, folder / CONFIGURATION.name)
    command = [sys.executable, "-c", PROGRAM, str(build.binary("zensical")), "build", "--strict"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise HarnessError(f"the site cannot be built:\n{done.stdout}{done.stderr}")
    return folder / str(configuration["site_dir"])


def main() -> None:
    """Build the site, and print the path of its index page."""
    print(build_site(ROOT / "build") / "index.html")


if __name__ == "__main__":
    main()
