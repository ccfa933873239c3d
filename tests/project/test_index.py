"""docs/README.md leads to every page."""

from tests.project.site import linked_files
from tests.project.tree import ROOT

DOCS = (ROOT / "docs").resolve()


def test_every_page_is_in_the_index():
    """The decisions have an index of their own."""
    pages = {
        page for page in DOCS.glob("*/*.md") if page.parent.name != "decisions" or page.name == "README.md"
    }
    assert pages - set(linked_files(DOCS / "README.md")) == set()
