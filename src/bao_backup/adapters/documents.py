"""Reads YAML documents from a file or a folder."""

import functools
import json
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any, NamedTuple, TextIO

import yaml

from bao_backup.core.decoding import LimitError, describe_look_alike
from bao_backup.core.documents.api_groups import GROUPS
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND
from bao_backup.core.documents.restore import RESTORE_KIND
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.host.file_names import redact_path
from bao_backup.host.paths import exists, is_dir, is_fifo, is_file, may_be_file
from bao_backup.user_input import MAX_DOCUMENT_BYTES, load_json, load_yaml, read_text, unreadable_file_error

DOCUMENT_SUFFIXES = (".yaml", ".yml", ".json")
#: Stands for the standard input.
STANDARD_INPUT = Path("-")
_MERGE_TAG = "tag:yaml.org,2002:merge"
_INT_TAG = "tag:yaml.org,2002:int"
#: Subtrees with Kubernetes fields, where octal is intended, as in a volume's mode.
_KUBERNETES_FIELDS = ("jobTemplate", "status")
#: How many lines are searched for the cause of an error that has no line.
_MAX_SEARCHED_LINES = 1000
#: The header of every document file that this program writes.
SCHEMA_COMMENT = """\
# The JSON schema describes every field. For completion in your editor, run
# `bao-backup schema > bao-backup.schema.json`.
# yaml-language-server: $schema=bao-backup.schema.json
"""


_RESTORE_IGNORED = (
    f"this document is ignored: only the manager on Kubernetes runs an {RESTORE_KIND}; elsewhere, run "
    "bao-backup restore, with --init for empty servers"
)


class Document(NamedTuple):
    """One YAML document, with its file and position."""

    source: Path
    content: dict[str, Any]
    #: The whole file, and the document's number in it.
    text: str
    number: int
    #: Its path in a `List`, such as "items[2].". Empty outside of one.
    item: str = ""

    def with_line_numbers(self, problems: Iterable[Problem]) -> list[Problem]:
        """Prefix each problem with the file and line of its field, or of the field's nearest ancestor."""
        return [
            Problem(f"{self._locate_field(problem.path)}: {problem.path}", problem.expected)
            for problem in problems
        ]

    def warnings(self) -> list[Problem]:
        """Return the likely mistakes, with file and line: an ignored kind, or text that YAML misreads."""
        problems: list[Problem] = []
        if self.has_mistyped_kind:
            problems.append(Problem("kind", f"this document is ignored; did you mean {CLUSTER_KIND}?"))
        if self.content.get("kind") == RESTORE_KIND:
            problems.append(Problem("kind", _RESTORE_IGNORED))
        if (
            self.content.get("kind") == CLUSTER_KIND
            and _may_have_pitfalls(self.text)
            and (node := self._root_node())
        ):
            problems += _find_pitfalls(find_node(node, self.item)[1], "")
        return self.with_line_numbers(problems)

    @property
    def has_mistyped_kind(self) -> bool:
        """Whether this is not a cluster document, but has a similar kind or has `spec.backup`."""
        kind = str(self.content.get("kind"))[:100]
        spec = self.content.get("spec")
        if kind == CLUSTER_KIND:
            return False
        in_our_api_group = str(self.content.get("apiVersion", API_VERSION)).partition("/")[0] in GROUPS
        configures_backups = in_our_api_group and isinstance(spec, dict) and "backup" in spec
        return configures_backups or SequenceMatcher(None, kind.lower(), CLUSTER_KIND.lower()).ratio() > 0.9

    def _locate_field(self, field: str) -> str:
        """Return "FILE:LINE" for a field's path, or only the file if line numbers are not available."""
        node = self._root_node()
        return f"{self.source}:{find_node(node, self.item + field)[0]}" if node else str(self.source)

    def _root_node(self) -> yaml.Node | None:
        nodes = _compose_nodes(self.text)
        return nodes[self.number] if nodes else None


def document_files(path: Path) -> list[Path]:
    """Return the file itself, or a folder's document files sorted by name.

    An unreachable entry is included, so that reading it fails. So is a broken link, whose disk may just not
    be mounted. Raises ConfigurationError if the path itself is absent or unreachable.
    """
    try:
        if is_dir(path):
            candidates = (
                entry
                for entry in path.iterdir()
                if entry.suffix in DOCUMENT_SUFFIXES and not entry.name.startswith(".")
            )
            return sorted(entry for entry in candidates if may_be_file(entry) or not exists(entry))
    except OSError as error:
        raise unreadable_file_error(path, f"read the folder {path}", error) from error
    if is_fifo(path):
        hint = "pass a file or a folder; single commands can read standard input with --config -"
        raise ConfigurationError(f"read {path}", "the path is a pipe, which can be read only once", hint=hint)
    if not is_file(path):
        hint = "correct --config, or create a document with bao-backup init --production"
        raise ConfigurationError(f"read {redact_path(path)}", "no such file or folder", hint=hint)
    return [path]


def read_documents(path: Path) -> list[Document]:
    """Read the documents in a file, or in standard input for `-`. Empty documents are skipped.

    Raises ConfigurationError when the file is not readable or not YAML.
    """
    doing = f"read {path}"
    text = _read_standard_input(sys.stdin) if path == STANDARD_INPUT else _read_document_text(path, doing)
    try:
        # YAML refuses an escaped emoji, which JSON writes as a surrogate pair.
        loaded = [_load_json(text)] if path.suffix == ".json" else load_yaml(text, _Loader)
    except LimitError as error:
        raise ConfigurationError(
            doing, str(error), hint="check that this is the right file, or split it"
        ) from error
    except json.JSONDecodeError as error:
        position = f"line {error.lineno}, column {error.colno}"
        raise ConfigurationError(
            doing, f"invalid JSON: {error.msg} ({position})", hint=_syntax_hint(text, error.lineno - 1)
        ) from error
    except yaml.YAMLError as error:
        marks = (getattr(error, name, None) for name in ("context_mark", "problem_mark"))
        hint = _syntax_hint(text, *(mark.line for mark in marks if mark))
        hint = hint or "check the indentation and the quotes of that line, and of the one before it"
        raise ConfigurationError(doing, f"invalid YAML: {_format_yaml_error(error)}", hint=hint) from error
    except ValueError, KeyError:  # as for "0x_" or "!!bool maybe"; the cause would quote the value
        raise ConfigurationError(
            doing, "a value is invalid for its YAML type", hint="put the value in quotes"
        ) from None
    documents = []
    for number, content in enumerate(loaded):
        if content is not None:
            documents += _flatten_list(Document(path, content, text, number))
    return documents


def _flatten_list(document: Document) -> list[Document]:
    """Return the items of a `List`, which kubectl prints for several objects, or else the document."""
    doing = f"read {document.source}"
    content: object = document.content
    if not isinstance(content, dict):
        hint = _syntax_hint(document.text, *range(_MAX_SEARCHED_LINES))
        raise ConfigurationError(
            doing, "a document in the file is not a mapping of keys to values", hint=hint
        )
    _check_json_values(content, doing)
    if not _is_list_of_objects(content):
        return [document]
    documents = []
    for number, item in enumerate(content["items"]):
        documents += _flatten_list(document._replace(content=item, item=f"{document.item}items[{number}]."))
    return documents


def _is_list_of_objects(content: dict[str, Any]) -> bool:
    """Whether this is a list of Kubernetes objects, and not another program's kind such as `AllowList`."""
    kind = str(content.get("kind"))
    items = content.get("items")
    if not (kind.endswith("List") and isinstance(items, list)):
        return False
    is_known_list = kind in {"List", f"{CLUSTER_KIND}List"}
    return is_known_list or all(isinstance(item, dict) and "kind" in item for item in items)


def _syntax_hint(text: str, *line_indexes: int) -> str | None:
    """Return a hint if these lines (zero-based), or the preceding ones, have a common syntax mistake."""
    lines = text.split("\n", max(line_indexes, default=0) + 1)
    preceding = [number - 1 for number in line_indexes]
    for number in (*reversed(line_indexes), *preceding):
        line = lines[number] if 0 <= number < len(lines) else ""
        if name := describe_look_alike(line.partition(" #")[0]):
            return f"line {number + 1} contains {name}: retype it"
        if re.search(r": +[*@]", line):
            return 'quote a value that begins with * or @, as in schedule: "*/5 * * * *"'
        if line.startswith("```"):
            return f"remove the Markdown code fence in line {number + 1}"
        if re.match(r" *\t", line):
            return f"indent line {number + 1} with spaces, not with a tab"
    return None


@functools.lru_cache(maxsize=1)
def _may_have_pitfalls(text: str) -> bool:
    """Whether `_find_pitfalls` could find anything in this text.

    This cheap check avoids composing the nodes, which take gigabytes for 10,000 clusters.
    """
    non_decimal = r"""(?:[\s,\[]|["']:)(?:0[0-7]+|[0-9]+(?::[0-9]+)+)(?![\w"':])"""
    return bool(describe_look_alike(text) or re.search(r"\\[xuU_]", text) or re.search(non_decimal, text))


def _find_pitfalls(node: yaml.Node, path: str) -> Iterator[Problem]:
    """Yield a problem for each non-decimal number, and each key with a look-alike space or quote."""
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            field = f"{path}.{key.value}" if path else str(key.value)
            if name := describe_look_alike(str(key.value)):
                yield Problem(field, f"this field is ignored: its name contains {name}")
            elif key.value not in _KUBERNETES_FIELDS:
                yield from _find_pitfalls(value, field)
    elif node.tag == _INT_TAG and re.fullmatch(r"0[0-7]+|[0-9]+(?::[0-9]+)+", node.value):
        number = yaml.safe_load(node.value)
        if str(number) != (node.value.lstrip("0") or "0"):
            yield Problem(
                path, f"YAML reads {node.value} as {number}; write a decimal number without a leading 0"
            )


@functools.lru_cache(maxsize=1)
def _compose_nodes(text: str) -> list[yaml.Node]:
    """Return the root node of each document, for line numbers. Empty for JSON that is not valid YAML."""
    try:
        return list(yaml.compose_all(text, Loader=_Loader))
    except yaml.YAMLError:
        return []


def _read_document_text(file: Path | None, doing: str) -> str:
    return read_text(file, doing, limit=MAX_DOCUMENT_BYTES, strict=True)


@functools.cache
def _read_standard_input(_stream: TextIO) -> str:
    """Read standard input, and cache the text: a command may need its documents twice.

    `_stream` serves only as the cache key.
    """
    return _read_document_text(None, f"read {STANDARD_INPUT}")


def _check_json_values(content: dict[Any, Any], doing: str) -> None:
    """Reject YAML values that JSON cannot represent: bytes, sets, non-string keys, cycles."""
    try:
        json.dumps(content, sort_keys=True)
    except (TypeError, ValueError, RecursionError) as error:
        raise ConfigurationError(doing, "a document contains a value that JSON does not support") from error


def _load_json(text: str) -> Any:
    """Parse a JSON document, and reject duplicate keys."""

    def build_mapping(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        names = Counter(name for name, _ in pairs)
        duplicate = next((name for name, count in names.items() if count > 1), None)
        if duplicate is not None:
            raise json.JSONDecodeError(_duplicate_key_message(duplicate), text, text.rindex(f'"{duplicate}"'))
        return dict(pairs)

    return load_json(text, build_mapping) if text.strip() else None


def _duplicate_key_message(name: object) -> str:
    """Return the error message for a duplicate key, whose last value would otherwise win silently."""
    return f"duplicate key {name}"


def find_node(node: yaml.Node, field: str) -> tuple[int, yaml.Node]:
    """Return the line number and node of a field, or of its nearest existing ancestor."""
    line = node.start_mark.line
    for part in re.findall(r"[^.\[\]]+", field):
        if isinstance(node, yaml.MappingNode):
            entry = next((pair for pair in node.value if pair[0].value == part), None)
            if entry is None:
                break
            key, node = entry
            line = key.start_mark.line
        elif isinstance(node, yaml.SequenceNode) and part.isdecimal() and int(part) < len(node.value):
            node = node.value[int(part)]
            line = node.start_mark.line
        else:
            break
    return int(line) + 1, node


def _format_yaml_error(error: yaml.YAMLError) -> str:
    mark = getattr(error, "problem_mark", None)
    problem = getattr(error, "problem", None) or "the text cannot be parsed"
    return f"{problem} (line {mark.line + 1}, column {mark.column + 1})" if mark else str(problem)


class _Loader(yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader):  # type: ignore[misc]
    """A YAML loader that keeps timestamps as strings, like JSON, and rejects duplicate keys."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        names: set[str] = set()
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE_TAG:
                if key.value in names:
                    raise yaml.constructor.ConstructorError(
                        None, None, _duplicate_key_message(key.value), key.start_mark
                    )
                names.add(key.value)
        mapping: dict[Any, Any] = super().construct_mapping(node, deep)
        return mapping


_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:timestamp"]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
