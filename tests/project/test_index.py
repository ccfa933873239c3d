"""docs/README.md leads users to each of their pages, and CONTRIBUTING.md leads to the others."""

from tests.project.tree import ROOT
from tools.site import FOR_CONTRIBUTORS, linked_files, pages_for_users


def linked_from(name):
    """The files that a page links to, by their paths in the project."""
    return {file.relative_to(ROOT.resolve()).as_posix() for file in linked_files(ROOT / name)}


def test_every_page_for_users_is_in_the_index():
    """And none of those for contributors."""
    listed = {name for name in linked_from("docs/README.md") if name.startswith("docs/")}
    assert listed == pages_for_users() - {"docs/README.md"}


def test_contributors_find_their_pages():
    """The decisions have an index of their own."""
    assert set(FOR_CONTRIBUTORS) <= linked_from("CONTRIBUTING.md")
