"""Writes the release notes: this version's section of the changelog.

python -m tools.release.notes --source URL FILE      (make notes)
"""

import argparse
import re
import sys
from pathlib import Path

from hatch_build import with_absolute_links

from tools import ROOT
from tools.release import ReleaseError, project_version

CHANGELOG = ROOT / "CHANGELOG.md"
#: GitHub refuses a release whose notes have more characters.
MAX_LENGTH = 125_000
_VERSION_HEADING = re.compile(r"^## (\d\S*).*\n", re.MULTILINE)
#: The line break within a list item, unless a nested item follows.
_WRAPPED_LINE = re.compile(r"(?<=\S)\n +(?![-*] |\d+\. | )")


def sections(changelog: str) -> dict[str, str]:
    """Return the text below each version's heading, by version."""
    _introduction, *parts = _VERSION_HEADING.split(changelog)
    return {version: text.strip() for version, text in zip(parts[::2], parts[1::2], strict=True)}


def release_notes(changelog: str, version: str, source: str) -> str:
    """Return the version's section, with links to the files of its tag in the project at `source`.

    Raises ReleaseError if the section is missing, empty or too long.
    """
    section = sections(changelog).get(version)
    if not section:
        raise ReleaseError(
            f"{CHANGELOG.name} says nothing about {version}. "
            f'Run "towncrier build --version {version}", commit, and tag that commit.'
        )
    # A release page shows every line break, unlike the changelog's own page.
    section = _WRAPPED_LINE.sub(" ", section)
    # An anchor may name a heading of another version, which only the changelog has.
    section = section.replace("](#", f"]({CHANGELOG.name}#")
    notes = with_absolute_links(section, source.rstrip("/"), f"v{version}") + "\n"
    if len(notes) > MAX_LENGTH:
        raise ReleaseError(
            f"they have {len(notes):,} characters, and GitHub accepts {MAX_LENGTH:,}. "
            f"Shorten the section of {version} in {CHANGELOG.name}."
        )
    return notes


def main() -> None:
    """Write the notes, or exit with the reason why there are none."""
    parser = argparse.ArgumentParser(prog="python -m tools.release.notes")
    parser.add_argument("--source", required=True, help="the address of the project")
    parser.add_argument("file", type=Path, help="where to write the notes")
    arguments = parser.parse_args()
    if not arguments.source:
        parser.error("the links need the address of the project: make notes SOURCE=URL")
    try:
        notes = release_notes(CHANGELOG.read_text(encoding="utf-8"), project_version(), arguments.source)
    except ReleaseError as error:
        sys.exit(f"Cannot write the release notes: {error}")
    arguments.file.write_text(notes, encoding="utf-8")


if __name__ == "__main__":
    main()
