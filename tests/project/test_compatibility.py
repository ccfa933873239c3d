"""The README names the servers that the tests run on, and no others."""

from __future__ import annotations

from tests.harness.openbao.server_program import PROGRAMS
from tools.pages.compatibility import table, written


def test_the_table_is_current() -> None:
    """`python -m tools.pages.compatibility` writes it."""
    assert written() == table()
    assert len(table().splitlines()) == 2 + len(PROGRAMS) + 3
