"""The page of all commands matches the program."""

from tools.pages.commands import PAGE, page


def test_the_page_is_up_to_date():
    """`make manifests` writes it after a change of a command or an option."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"
