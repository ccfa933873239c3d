"""docs/reference/findings.md lists every finding code that the program defines."""

from tools.pages.findings import PAGE, page


def test_the_findings_page_matches_the_page_generated_from_the_codes():
    """docs/reference/findings.md must match the finding codes that the program defines.

    For a new code, add a row with its meaning, then run `make manifests` for its severities and remedy.
    """
    assert PAGE.read_text() == page()
