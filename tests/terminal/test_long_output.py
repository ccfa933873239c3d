"""Long output has the same form as short output."""

import pytest

from bao_backup.terminal.long_output import MAX_FITTED_ROWS, print_json_list, print_long_table
from bao_backup.terminal.output import print_json, print_table


@pytest.mark.parametrize("count", [0, 1, MAX_FITTED_ROWS + 1])
def test_the_printers_for_long_tables_and_json_lists_match_the_ordinary_ones(
    count: int, capsys: pytest.CaptureFixture[str]
) -> None:
    rows = [(f"a\n{{{number}}}[]", str(number), "") for number in range(count)]
    print_table(("A", "B", "C"), rows, right=("B",))
    print_json(rows)
    print_json({"first": [], "last": rows})
    expected = capsys.readouterr().out
    print_long_table(("A", "B", "C"), rows, tuple, right=("B",))
    print_json_list(rows)
    print_json_list(rows, name="last", header={"first": []})
    assert capsys.readouterr().out == expected
