"""The README names the servers that the tests run on, and no others."""

from tests.harness.openbao.server_program import PROGRAMS
from tools.pages.compatibility import table, written


def test_the_readme_table_lists_exactly_the_servers_that_the_tests_use() -> None:
    """Run `python -m tools.pages.compatibility` to regenerate the table."""
    assert written() == table()
    assert len(table().splitlines()) == 2 + len(PROGRAMS) + 3
