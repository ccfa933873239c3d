"""docs/reference/findings.md lists every code, as the program has it."""

from tools.pages.findings import PAGE, page


def test_every_code_has_its_row():
    """In their order, with severities and remedy. Add a row with the meaning, then run `make manifests`."""
    assert PAGE.read_text() == page()
