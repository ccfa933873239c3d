"""The reference page of commands matches the program."""

from tools.pages.commands import PAGE, page


def test_the_commands_page_equals_the_page_generated_from_the_cli():
    """After changing a command or an option, run `make manifests` to regenerate the page."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"
