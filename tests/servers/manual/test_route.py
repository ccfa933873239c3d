"""The route through the manual covers every how-to page and block, and its lists have no stale entries."""

import pytest
from tests.servers.manual.actions import ACTIONS
from tests.servers.manual.cues import CUES
from tests.servers.manual.pages import steps_in, steps_of
from tests.servers.manual.route import LEFT_OUT, ORDER, how_to_pages, is_left_out, steps_in_order

ON_ROUTE = list(steps_in_order())
PASTED = [step for step in ON_ROUTE if not is_left_out(step)]


@pytest.mark.parametrize("page", how_to_pages())
def test_each_how_to_page_is_listed_as_either_pasted_by_the_tests_or_left_out(page):
    """Add a new page to `ORDER` or `LEFT_OUT`."""
    assert (page in ORDER) != (page in LEFT_OUT)


def test_every_block_pasted_from_the_manual_is_in_a_language_that_tests_can_run():
    """A block in a new language needs an entry in `ACTIONS` or in `LEFT_OUT`."""
    assert [str(step) for step in PASTED if step.language not in ACTIONS] == []


@pytest.mark.parametrize("words", [entry for entry in ORDER if isinstance(entry, tuple)], ids=str)
def test_each_manual_section_in_the_paste_order_matches_a_step_that_is_pasted(words):
    """Otherwise the steps under a renamed or moved heading would silently lose their place in that order."""
    assert any(step.matches(words) for step in PASTED)


@pytest.mark.parametrize("words", LEFT_OUT, ids=str)
def test_each_left_out_entry_matches_an_existing_page_or_step(words):
    """`LEFT_OUT` lists the parts of the manual that the tests do not paste.

    When a block is removed from the manual, remove its entry too.
    """
    steps = [*ON_ROUTE, *(step for page in how_to_pages() for step in steps_of(page))]
    assert words in how_to_pages() or any(step.matches(words) for step in steps)


@pytest.mark.parametrize("cue", CUES, ids=lambda cue: cue.around.__name__)
def test_each_cue_matches_a_step_that_the_tests_paste_from_the_manual(cue):
    """A cue prepares the situation for a step. Without a match, its set-up and assertions would never run."""
    assert any(step.matches(cue.words) for step in PASTED)


def test_markdown_blocks_are_split_into_steps_with_language_and_shown_output():
    """Each shell command is one step, whatever the style of its block. Python blocks are joined into one."""
    page = (
        "# A\n```console\n$ a \\\n  b\nsaid\n$ c\n```\n"
        "```sh\ncat <<END\nd\nEND\ne |\n  e\n```\n```text\nshown\n```\n"
        "# B\n\n    f\n\nand\n\n    g: 1\n\n```python\nh\n```\n```python\ni\n```\n"
    )
    assert [(step.heading, step.language, step.text, step.prints) for step in steps_in(page, "page.md")] == [
        ("A", "sh", "a \\\n  b", "said\n"),
        ("A", "sh", "c", "said\n"),
        ("A", "sh", "cat <<END\nd\nEND", "shown\n"),
        ("A", "sh", "e |\n  e", "shown\n"),
        ("B", "sh", "f", ""),
        ("B", "yaml", "g: 1", ""),
        ("B", "python", "h\n\ni", ""),
    ]
