"""Reading YAML and JSON documents, whether written by hand or generated."""

from pathlib import Path

import pytest

from bao_backup.adapters.documents import read_documents
from bao_backup.core.errors.configuration import ConfigurationError, Problem


def read(folder: Path, text: str, name: str = "a.yaml") -> list[object]:
    """Write `text` to a file, and return the contents of the documents read from it."""
    (folder / name).write_text(text, encoding="utf-8")
    return [document.content for document in read_documents(folder / name)]


@pytest.mark.parametrize(
    ("name", "text", "place"),
    [
        ("a.yaml", "spec:\n  retention: {maxCount: 90}\n  retention: {maxCount: 1}\n", "line 3, column 3"),
        (
            "a.json",
            '{"spec": {"retention": {"maxCount": 90}, "retention": {"maxCount": 1}}}',
            "line 1, column 42",
        ),
    ],
)
def test_a_duplicate_key_in_yaml_or_json_is_refused_with_its_position(
    tmp_path: Path, name: str, text: str, place: str
) -> None:
    """Otherwise the last value would silently win, and here retention would delete most backups."""
    with pytest.raises(ConfigurationError, match=rf"duplicate key retention \({place}\)"):
        read(tmp_path, text, name)


def test_overriding_a_merged_yaml_key_is_not_a_duplicate(tmp_path: Path) -> None:
    text = "a: &a {x: 1, y: 2}\nb: {<<: *a, x: 3}\n"
    assert read(tmp_path, text) == [{"a": {"x": 1, "y": 2}, "b": {"x": 3, "y": 2}}]


def test_a_json_surrogate_pair_is_read_as_one_emoji(tmp_path: Path) -> None:
    assert read(tmp_path, '{"a": "\\ud83d\\ude00"}', "a.json") == [{"a": "😀"}]


@pytest.mark.parametrize("name", ["a.yaml", "a.json"])
def test_a_leading_byte_order_mark_in_a_yaml_or_json_file_is_ignored(tmp_path: Path, name: str) -> None:
    """Editors on Windows write one."""
    assert read(tmp_path, '\ufeff{"a": 1}', name) == [{"a": 1}]


def test_invalid_json_is_refused_with_line_and_column(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match=r"invalid JSON: .*line 1, column 7"):
        read(tmp_path, '{"a": }', "a.json")


def levels(line: str) -> str:
    """Return a YAML bomb: nine levels of nine aliases each, or 9**9 values in a few hundred bytes."""
    lines = ["a0: &a0 {k: v}" if "<<" in line else "a0: &a0 [x]"]
    lines += [
        f"a{level}: &a{level} " + line.format(", ".join([f"*a{level - 1}"] * 9)) for level in range(1, 10)
    ]
    return "\n".join(lines)


@pytest.mark.parametrize("text", [levels("[{}]"), levels("{{<<: [{}]}}")], ids=["lists", "merged"])
def test_a_yaml_alias_bomb_is_refused_at_100000_values(tmp_path: Path, text: str) -> None:
    """The aliases must be counted before any value is created, since they expand to 9**9 values."""
    file = tmp_path / "bomb.yaml"
    file.write_text(text)
    with pytest.raises(ConfigurationError, match=r"alias .* 100,000 values"):
        read_documents(file)


def test_ordinary_yaml_aliases_are_expanded(tmp_path: Path) -> None:
    file = tmp_path / "two.yaml"
    file.write_text("a: &target {bucket: b}\nb: *target\nc: {<<: *target, region: eu}\n")
    (document,) = read_documents(file)
    assert document.content["c"] == {"bucket": "b", "region": "eu"}


def test_a_yaml_value_that_contains_itself_is_refused(tmp_path: Path) -> None:
    """JSON cannot represent such a value."""
    file = tmp_path / "circle.yaml"
    file.write_text("a: &a [*a]\n")
    with pytest.raises(ConfigurationError, match="JSON does not support"):
        read_documents(file)


@pytest.mark.parametrize(
    ("field", "line"),
    [
        ("spec.backup.schedule", 5),
        ("spec.connection.addresses[1]", 9),
        ("spec.backup.target.bucket", 4),  # a missing field gets the line of its parent
        ("metadata", 3),
    ],
)
def test_a_problem_with_a_field_is_prefixed_with_its_file_and_line(
    tmp_path: Path, field: str, line: int
) -> None:
    """Editors and terminals can jump to a FILE:LINE reference."""
    text = "# the second document\n---\nspec:\n  backup:\n    schedule: x\n  connection:\n    addresses:\n"
    text += "    - a\n    - b\n"
    (tmp_path / "a.yaml").write_text(text, encoding="utf-8")
    (document,) = read_documents(tmp_path / "a.yaml")
    (problem,) = document.with_line_numbers([Problem(field, "expected more")])
    assert problem == Problem(f"{tmp_path}/a.yaml:{line}: {field}", "expected more")
