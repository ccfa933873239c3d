"""Documents as people and programs write them."""

from __future__ import annotations

from pathlib import Path

import pytest

from bao_backup.adapters.documents import read_documents
from bao_backup.core.errors.configuration import ConfigurationError, Problem


def read(folder: Path, text: str, name: str = "a.yaml") -> list[object]:
    """The contents of a file with this text."""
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
def test_a_name_that_stands_twice_is_refused(tmp_path: Path, name: str, text: str, place: str) -> None:
    """The last one would win silently, and most backups would be deleted."""
    with pytest.raises(ConfigurationError, match=rf"duplicate key retention \({place}\)"):
        read(tmp_path, text, name)


def test_a_merged_mapping_may_be_changed(tmp_path: Path) -> None:
    """YAML's merge key allows overriding values."""
    text = "a: &a {x: 1, y: 2}\nb: {<<: *a, x: 3}\n"
    assert read(tmp_path, text) == [{"a": {"x": 1, "y": 2}, "b": {"x": 3, "y": 2}}]


def test_an_escaped_emoji(tmp_path: Path) -> None:
    """JSON writes it as two halves."""
    assert read(tmp_path, '{"a": "\\ud83d\\ude00"}', "a.json") == [{"a": "😀"}]


@pytest.mark.parametrize("name", ["a.yaml", "a.json"])
def test_a_byte_order_mark(tmp_path: Path, name: str) -> None:
    """Editors on Windows write one."""
    assert read(tmp_path, '\ufeff{"a": 1}', name) == [{"a": 1}]


def test_broken_json(tmp_path: Path) -> None:
    """The error has the position."""
    with pytest.raises(ConfigurationError, match=r"invalid JSON: .*line 1, column 7"):
        read(tmp_path, '{"a": }', "a.json")


def levels(line: str) -> str:
    """Nine levels, each of nine aliases of the one before: nine to the ninth values in some hundred bytes."""
    lines = ["a0: &a0 {k: v}" if "<<" in line else "a0: &a0 [x]"]
    lines += [
        f"a{level}: &a{level} " + line.format(", ".join([f"*a{level - 1}"] * 9)) for level in range(1, 10)
    ]
    return "\n".join(lines)


@pytest.mark.parametrize("text", [levels("[{}]"), levels("{{<<: [{}]}}")], ids=["lists", "merged"])
def test_aliases_that_expand_are_counted_first(tmp_path: Path, text: str) -> None:
    """They are counted before any value is created."""
    file = tmp_path / "bomb.yaml"
    file.write_text(text)
    with pytest.raises(ConfigurationError, match=r"alias .* 100,000 values"):
        read_documents(file)


def test_ordinary_aliases_are_read(tmp_path: Path) -> None:
    """They save people some typing."""
    file = tmp_path / "two.yaml"
    file.write_text("a: &target {bucket: b}\nb: *target\nc: {<<: *target, region: eu}\n")
    (document,) = read_documents(file)
    assert document.content["c"] == {"bucket": "b", "region": "eu"}


def test_a_value_within_itself_is_refused(tmp_path: Path) -> None:
    """JSON has no form for it."""
    file = tmp_path / "circle.yaml"
    file.write_text("a: &a [*a]\n")
    with pytest.raises(ConfigurationError, match="JSON does not support"):
        read_documents(file)


@pytest.mark.parametrize(
    ("field", "line"),
    [
        ("spec.backup.schedule", 5),
        ("spec.connection.addresses[1]", 9),
        ("spec.backup.target.bucket", 4),  # it is missing: the line of what should contain it
        ("metadata", 3),
    ],
)
def test_a_field_has_a_line(tmp_path: Path, field: str, line: int) -> None:
    """Editors and terminals jump to it."""
    text = "# the second document\n---\nspec:\n  backup:\n    schedule: x\n  connection:\n    addresses:\n"
    text += "    - a\n    - b\n"
    (tmp_path / "a.yaml").write_text(text, encoding="utf-8")
    (document,) = read_documents(tmp_path / "a.yaml")
    (problem,) = document.with_line_numbers([Problem(field, "expected more")])
    assert problem == Problem(f"{tmp_path}/a.yaml:{line}: {field}", "expected more")
