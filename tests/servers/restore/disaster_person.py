"""A person who pastes the blocks of docs/how-to/disaster-recovery.md, one after the other."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from tests.harness.page import Block, blocks_of, not_printed, with_values
from tests.servers.program import Site
from tests.servers.restore.disaster_site import Machine

DOCS = Path(__file__).parents[3] / "docs"
PAGE = (DOCS / "how-to/disaster-recovery.md").read_text(encoding="utf-8")
BLOCKS = blocks_of(PAGE)
FILL_IN = "1. Fill this in"
SURVIVOR = "Most servers are gone"
RESTORE_ASKED = "to go on (anything else ends it):"
TOKEN_ASKED = "Token (will be hidden): "
KEY_ASKED = "Key (will be hidden): "
#: Blocks whose commands do not all end with 0, and how these end: the page says so.
FAILING = {("6. Restore", 1): "4:bao-backup"}  # RestoreSealed


class Person:
    """Pastes the page's blocks, and remembers which."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self.pasted: set[tuple[str, int]] = set()

    def fill_in(self, machine: Machine, **values: str) -> None:
        """The blocks of the first step, with this machine's values."""
        first, *others = blocks_below(FILL_IN)
        self._paste(machine, first, with_values(first.text, machine.values | values), prints=first.prints)
        for block in others:
            self._paste(machine, block, block.text, prints=block.prints)

    def paste(
        self, machine: Machine, heading: str, number: int, *answers: tuple[str, str], prints: str = ""
    ) -> str:
        """One block; it prints what the page says, and `prints`; returns its output."""
        block = blocks_below(heading)[number - 1]
        failing = FAILING.get(block.name, "")
        expected = f"{block.prints}\n{prints}"
        return self._paste(machine, block, block.text, answers, prints=expected, failing=failing)

    def paste_changed(
        self, machine: Machine, block: Block, text: str, *answers: tuple[str, str], prints: str = ""
    ) -> str:
        """The block as the page tells to change it: all of it succeeds, and prints `prints`."""
        assert text != block.text, f"nothing is changed in {block.name}"
        return self._paste(machine, block, text, answers, prints=prints)

    def _paste(
        self,
        machine: Machine,
        block: Block,
        text: str,
        answers: Sequence[tuple[str, str]] = (),
        *,
        prints: str = "",
        failing: str = "",
    ) -> str:
        self.pasted.add(block.name)
        done = machine.terminal.paste(text, answers)
        self._site.witness.saw(f"the terminal at {block.name}", done.printed)
        assert done.failed == failing, done.printed
        assert not_printed(prints, done.printed) == [], done.printed
        return done.printed


def blocks_below(heading: str) -> list[Block]:
    """The blocks of commands below a heading, in order."""
    found = [block for block in BLOCKS if block.heading == heading]
    assert found, f"the page has no commands below {heading!r}"
    return found
