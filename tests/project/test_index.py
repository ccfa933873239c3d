"""docs/README.md links to each page for users, and CONTRIBUTING.md to the pages for contributors."""

from tests.project.tree import ROOT
from tools.site import FOR_CONTRIBUTORS, linked_files, pages_for_users


def linked_from(name):
    """Return the files that a page links to, as paths relative to the project's root."""
    return {file.relative_to(ROOT.resolve()).as_posix() for file in linked_files(ROOT / name)}


def test_the_docs_index_links_to_every_user_page_and_to_no_contributor_page():
    listed = {name for name in linked_from("docs/README.md") if name.startswith("docs/")}
    assert listed == pages_for_users() - {"docs/README.md"}


def test_contributing_md_links_to_the_pages_for_contributors():
    """The decision records have their own index, so only that index needs a link."""
    assert set(FOR_CONTRIBUTORS) <= linked_from("CONTRIBUTING.md")
