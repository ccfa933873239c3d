"""The release notes are one version's section of the changelog."""

import re
import sys
from pathlib import Path

import pytest
from tests.deploy.rendering import ROOT
from tests.deploy.test_release import COMMANDS
from tests.project.nested import run_make
from tools.release import ReleaseError, project_version
from tools.release.notes import CHANGELOG, MAX_LENGTH, release_notes, sections

SOURCE = "https://git.example/team/bao-backup"
SAMPLE = """\
# Changelog

## 1.2.10 (2027-03-01)

### Fixed

- The newest.

## 1.2.1 (2027-02-01)

### Added

- The middle.

## 1.2.0

- The oldest.
"""


def make_notes(folder: Path, source: str):
    """Run `make notes` in the folder, with the project's own changelog."""
    programs = f"BIN={Path(sys.executable).parent}"
    return run_make(folder, "", "notes", programs, f"SOURCE={source}", variables={"PYTHONPATH": str(ROOT)})


@pytest.mark.parametrize(
    ("version", "expected"),
    [
        ("1.2.10", "### Fixed\n\n- The newest.\n"),
        ("1.2.1", "### Added\n\n- The middle.\n"),
        ("1.2.0", "- The oldest.\n"),
    ],
)
def test_the_notes_are_the_section_of_exactly_that_version(version, expected):
    assert release_notes(SAMPLE, version, SOURCE) == expected


@pytest.mark.parametrize(
    ("link", "expected"),
    [
        ("docs/page.md#part", f"{SOURCE}/blob/v1.0.0/docs/page.md#part"),
        ("#090-2027-01-02", f"{SOURCE}/blob/v1.0.0/CHANGELOG.md#090-2027-01-02"),
        ("https://other.example/page#part", "https://other.example/page#part"),
    ],
    ids=["page", "another version", "another site"],
)
def test_links_in_the_notes_work_outside_the_repository(link, expected):
    notes = release_notes(f"## 1.0.0\n\nSee [two\nlines]({link}).\n", "1.0.0", f"{SOURCE}/")
    assert notes == f"See [two\nlines]({expected}).\n"


@pytest.mark.parametrize("changelog", [SAMPLE, "## 1.2\n\n## 1.1\n\n- Older.\n"], ids=["missing", "empty"])
def test_a_version_without_notes_stops_the_release(changelog):
    with pytest.raises(ReleaseError, match=r"towncrier build --version 1\.2"):
        release_notes(changelog, "1.2", SOURCE)


def test_notes_that_absolute_links_make_too_long_for_github_stop_the_release():
    section = "[page](page.md)".ljust(MAX_LENGTH - 1, ".")
    with pytest.raises(ReleaseError, match="125,000"):
        release_notes(f"## 1.0.0\n\n{section}\n", "1.0.0", SOURCE)


def test_wrapped_lines_of_an_item_are_joined_but_nested_items_are_not():
    changelog = "## 1.0.0\n\n- One\n  sentence of\n  3 lines:\n  - nested\n- Two\n"
    assert release_notes(changelog, "1.0.0", SOURCE) == "- One sentence of 3 lines:\n  - nested\n- Two\n"


def test_no_version_of_the_real_changelog_keeps_a_relative_link_or_another_versions_heading():
    changelog = CHANGELOG.read_text(encoding="utf-8")
    notes = "".join(release_notes(changelog, version, SOURCE) for version in sections(changelog))
    assert f"]({SOURCE}/blob/v0.9.0/docs/how-to/cloud-identities.md)" in notes
    assert re.findall(r"\]\((?!https://)\S*", notes) == []
    assert "\n## " not in notes


def test_make_notes_writes_this_versions_notes_into_the_file_that_the_workflow_sends(tmp_path):
    done = make_notes(tmp_path, SOURCE)
    assert done.returncode == 0, done.stderr
    (file,) = re.findall(r"--notes-file (\S+)", "\n".join(COMMANDS))
    expected = release_notes(CHANGELOG.read_text(encoding="utf-8"), project_version(), SOURCE)
    assert (tmp_path / file).read_text(encoding="utf-8") == expected
    assert not (tmp_path / "dist").exists()


def test_make_notes_fails_without_the_projects_address(tmp_path):
    done = make_notes(tmp_path, "")
    assert done.returncode != 0
    assert "SOURCE=" in done.stderr
