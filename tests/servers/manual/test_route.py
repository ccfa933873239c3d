"""No page and no block escapes the walk through the manual, and nothing in its lists is out of date."""

import pytest
from tests.servers.manual.actions import ACTIONS
from tests.servers.manual.cues import CUES
from tests.servers.manual.pages import steps_in, steps_of
from tests.servers.manual.route import LEFT_OUT, ORDER, how_to_pages, is_left_out, steps_in_order

ON_ROUTE = list(steps_in_order())
PASTED = [step for step in ON_ROUTE if not is_left_out(step)]


@pytest.mark.parametrize("page", how_to_pages())
def test_a_page_is_followed_or_has_a_reason(page):
    """A new page goes into `ORDER` or `LEFT_OUT`."""
    assert (page in ORDER) != (page in LEFT_OUT)


def test_a_block_is_pasted_or_has_a_reason():
    """A block in a new language needs an action, or a line in `LEFT_OUT`."""
    assert [str(step) for step in PASTED if step.language not in ACTIONS] == []


@pytest.mark.parametrize("words", [entry for entry in ORDER if isinstance(entry, tuple)], ids=str)
def test_a_part_is_on_its_page(words):
    """A heading that was renamed or moved would leave the route without a word."""
    assert any(step.matches(words) for step in PASTED)


@pytest.mark.parametrize("words", LEFT_OUT, ids=str)
def test_what_is_left_out_exists(words):
    """Its reason goes when the block goes."""
    steps = [*ON_ROUTE, *(step for page in how_to_pages() for step in steps_of(page))]
    assert words in how_to_pages() or any(step.matches(words) for step in steps)


@pytest.mark.parametrize("cue", CUES, ids=lambda cue: cue.around.__name__)
def test_a_cue_has_its_step(cue):
    """Otherwise its accident would not happen, and its assertions would not run."""
    assert any(step.matches(cue.words) for step in PASTED)


def test_a_page_is_taken_apart():
    """Each command is a step, however its block is written."""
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
