"""Reads YAML documents from a file or a folder."""

from __future__ import annotations

import functools
import json
import re
import sys
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple, TextIO

import yaml

from bao_backup.core.errors.configuration import ConfigurationError, Problem

ENDINGS = (".yaml", ".yml", ".json")
#: The size limit of a file, in bytes. A document has a few kilobytes.
LARGEST_FILE = 8 * 1024 * 1024
#: Stands for the standard input.
STANDARD_INPUT = Path("-")
_MERGE = "tag:yaml.org,2002:merge"
#: Values in one YAML document, each counted as often as aliases repeat it.
MOST_VALUES = 100_000
#: For the head of each file of documents that this program writes.
SCHEMA_COMMENT = """\
# docs/fields.md explains every field. Editors complete them after
# `bao-backup schema > bao-backup.schema.json`:
# yaml-language-server: $schema=bao-backup.schema.json
"""


class Document(NamedTuple):
    """One YAML document, with its file and position."""

    source: Path
    content: dict[str, Any]
    #: The whole file, and the document's number in it.
    text: str
    number: int

    def with_places(self, problems: Iterable[Problem]) -> list[Problem]:
        """The problems with the file and line of their field, or of what should contain it."""
        node = list(yaml.compose_all(self.text, Loader=_Loader))[self.number]
        return [
            Problem(f"{self.source}:{_line_of(node, problem.path)}: {problem.path}", problem.expected)
            for problem in problems
        ]


def document_files(path: Path) -> list[Path]:
    """The file itself, or the folder's files with documents, sorted by name.

    Raises ConfigurationError if the path does not exist.
    """
    try:
        if path.is_dir():
            found = (p for p in path.iterdir() if p.suffix in ENDINGS and not p.name.startswith("."))
            return sorted(p for p in found if p.is_file())
    except OSError as error:
        raise ConfigurationError(f"read the folder {path}", error.strerror or "unreadable") from error
    if not path.is_file():
        hint = "correct --config, or write a first document: bao-backup init"
        raise ConfigurationError(f"read {path}", "there is no such file or folder", hint=hint)
    return [path]


def read_documents(path: Path) -> list[Document]:
    """The documents in a file, or in the standard input for `-`. Empty documents are skipped.

    Raises ConfigurationError when the file is not readable or not YAML.
    """
    doing = f"read {path}"
    try:
        data = _standard_input(sys.stdin) if path == STANDARD_INPUT else _content_of(path)
        if len(data) > LARGEST_FILE:
            raise ConfigurationError(doing, f"it is larger than {LARGEST_FILE} bytes")
        text = data.decode("utf-8-sig")
        # YAML refuses an escaped emoji, which JSON writes as two halves.
        loaded = [_load_json(text)] if path.suffix == ".json" else list(yaml.load_all(text, Loader=_Loader))
    except OSError as error:
        raise ConfigurationError(doing, error.strerror or "unreadable") from error
    except UnicodeDecodeError as error:
        raise ConfigurationError(doing, "it is not UTF-8 text") from error
    except _ManyValuesError as error:
        raise ConfigurationError(doing, f"its aliases stand for more than {MOST_VALUES} values") from error
    except RecursionError as error:
        raise ConfigurationError(doing, "it is nested too deeply") from error
    except json.JSONDecodeError as error:
        where = f"line {error.lineno}, column {error.colno}"
        raise ConfigurationError(doing, f"it is not JSON: {error.msg} ({where})") from error
    except yaml.YAMLError as error:
        raise ConfigurationError(doing, f"it is not YAML: {_where(error)}") from error
    documents = []
    for number, content in enumerate(loaded):
        if content is None:
            continue
        if not isinstance(content, dict):
            raise ConfigurationError(doing, "a document in it is not a mapping of names to values")
        _check_json_values(content, doing)
        documents.append(Document(path, content, text, number))
    return documents


def _content_of(path: Path) -> bytes:
    """The file's bytes, and one too many if it is too large."""
    with path.open("rb") as file:
        return file.read(LARGEST_FILE + 1)


@functools.cache
def _standard_input(stream: TextIO) -> bytes:
    """Read the standard input once: a command may need its documents twice."""
    return stream.buffer.read(LARGEST_FILE + 1)


def _check_json_values(content: dict[Any, Any], doing: str) -> None:
    """Refuse YAML values that JSON does not have: bytes, sets, keys that are not texts, cycles."""
    try:
        json.dumps(content, sort_keys=True)
    except (TypeError, ValueError, RecursionError) as error:
        raise ConfigurationError(doing, "a document in it has a value that JSON does not support") from error


def _load_json(text: str) -> Any:
    """Read a JSON document. A name that occurs twice in an object is an error."""

    def mapping(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        names = Counter(name for name, _ in pairs)
        twice = next((name for name, count in names.items() if count > 1), None)
        if twice is not None:
            raise json.JSONDecodeError(_twice(twice), text, text.rindex(f'"{twice}"'))
        return dict(pairs)

    return json.loads(text, object_pairs_hook=mapping) if text.strip() else None


def _twice(name: object) -> str:
    """The error for a name that occurs twice. Otherwise the last one would win silently."""
    return f"{name} stands there twice"


def _line_of(node: yaml.Node, field: str) -> int:
    line = node.start_mark.line
    for part in re.findall(r"[^.\[\]]+", field):
        if isinstance(node, yaml.MappingNode):
            inner = next((pair for pair in node.value if pair[0].value == part), None)
            if inner is None:
                break
            line, node = inner[0].start_mark.line, inner[1]
        elif isinstance(node, yaml.SequenceNode) and part.isdecimal() and int(part) < len(node.value):
            node = node.value[int(part)]
            line = node.start_mark.line
        else:
            break
    return int(line) + 1


def _where(error: yaml.YAMLError) -> str:
    mark = getattr(error, "problem_mark", None)
    problem = getattr(error, "problem", None) or "it cannot be read"
    return f"{problem} (line {mark.line + 1}, column {mark.column + 1})" if mark else str(problem)


class _ManyValuesError(Exception):
    """A few lines of aliases can stand for more than the memory holds."""


class _Loader(yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader):  # type: ignore[misc]
    """Keeps times as text, like JSON, and refuses a name that occurs twice in a mapping."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        names: set[str] = set()
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE:
                if key.value in names:
                    raise yaml.constructor.ConstructorError(None, None, _twice(key.value), key.start_mark)
                names.add(key.value)
        mapping: dict[Any, Any] = super().construct_mapping(node, deep)
        return mapping

    def construct_document(self, node: yaml.Node) -> Any:
        if _values_of(node, {}) > MOST_VALUES:
            raise _ManyValuesError
        return super().construct_document(node)


def _values_of(node: yaml.Node, counted: dict[int, int]) -> int:
    """The number of values in a node. The values of an alias count each time that it is used."""
    if id(node) in counted:
        return counted[id(node)]
    counted[id(node)] = 1  # also for a node that contains itself, which is refused later
    if isinstance(node, yaml.MappingNode):
        counted[id(node)] += sum(_values_of(each, counted) for pair in node.value for each in pair)
    elif isinstance(node, yaml.SequenceNode):
        counted[id(node)] += sum(_values_of(each, counted) for each in node.value)
    return counted[id(node)]


_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:timestamp"]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
