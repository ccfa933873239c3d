"""Decodes users' files as editors, shells and terminals save them, and limits their depth and size."""

import json
import re
import unicodedata
from enum import StrEnum

#: The limits of JSON, YAML and TOML. A cluster as kubectl prints it has 10 levels and some 300 values.
MAX_DEPTH = 100
MAX_WIDTH = 100_000
MAX_VALUES = 5_000_000

#: Colours and cursor moves, window titles, and the choice of a character set (ECMA-48).
_ESCAPE_SEQUENCE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|\([A-Z0-9])")
#: `kubectl exec -t` in a terminal doubles the carriage return.
_LINE_END = re.compile(r"\r\r?\n|\r")
#: Concatenated files each start with a byte order mark.
_LEADING_BOM = re.compile("^\ufeff+", re.MULTILINE)
#: The first and the last line that script(1) adds.
_SCRIPT_BANNER = re.compile(r"\AScript started on .*|^Script done on .*\n?\Z", re.MULTILINE)
#: Spaces and quotes that web pages and word processors substitute for the ASCII ones.
_LOOK_ALIKE = re.compile("[\u00a0\u00ad\u2000-\u200f\u2018\u2019\u201c-\u201e\u202f\u2060\u3000\ufeff]")


class Limit(StrEnum):
    """An input limit. Its value is the error message."""

    DEPTH = f"the input is nested too deeply: the limit is {MAX_DEPTH} levels"
    WIDTH = f"the input is too large: the limit is {MAX_WIDTH:,} entries in one list or mapping"
    ALIAS = f"an alias is too large: the limit is {MAX_WIDTH:,} values"
    VALUES = f"the input is too large: the limit is {MAX_VALUES:,} values"


class LimitError(Exception):
    """The input exceeds a `Limit`, which is this error's message."""


def check_shape[T](value: T) -> T:
    """Return a decoded value unchanged. Raises LimitError if it is too deep or too wide."""
    level: list[object] = [value]
    for _ in range(MAX_DEPTH + 1):
        containers = [
            node.values() if isinstance(node, dict) else node
            for node in level
            if isinstance(node, dict | list)
        ]
        if not containers:
            return value
        if max(map(len, containers)) > MAX_WIDTH:
            raise LimitError(Limit.WIDTH)
        level = [child for container in containers for child in container]
    raise LimitError(Limit.DEPTH)


def decode_text(raw: bytes, errors: str = "strict") -> str:
    """Decode UTF-8, UTF-16 or UTF-32. Line endings become line feeds, and line numbers are preserved.

    Byte order marks and terminal artefacts are removed. `errors` is passed to `bytes.decode`.

    Raises UnicodeDecodeError, which holds the bytes: do not chain it for a file with secrets.
    """
    text = _LINE_END.sub("\n", raw.decode(json.detect_encoding(raw), errors))
    return _SCRIPT_BANNER.sub("", _LEADING_BOM.sub("", _ESCAPE_SEQUENCE.sub("", text)))


def describe_look_alike(text: str) -> str:
    """Describe the first character that only looks like a space or a quote: "a no-break space (U+00A0)".

    Return "" if there is none.
    """
    match = _LOOK_ALIKE.search(text)
    if match is None:
        return ""
    name = unicodedata.name(match[0]).lower()
    return f"{'an' if name[0] in 'ei' else 'a'} {name} (U+{ord(match[0]):04X})"
