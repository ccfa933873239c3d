"""Reads every file and pipe that a user gives, within limits of size, depth and width.

Errors name the limit or the line, and never the content: it may be a secret. Nor do they repeat a name
that may be one (`file_names`). A pipe may be asked for many times (`pipes`).
"""

from __future__ import annotations

import errno
import os
import re
import stat
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from bao_backup.core.decoding import DEEPEST, MOST_VALUES, WIDEST, Limit, LimitError, check_shape, decode_text
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.file_names import shown_name, withhold_names
from bao_backup.pipes import once, read_pipe

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

MIB = 1024 * 1024
#: The size limits, in bytes. Keys and tokens have a few kilobytes, and a bundle of CAs some hundred.
SMALL = MIB
#: A line for each of 10,000 clusters, in UTF-16.
LIST = 8 * MIB
#: 10,000 clusters with their status, as kubectl prints them in JSON and PowerShell saves them in UTF-16.
DOCUMENTS = 256 * MIB
_GIVE_A_NAME = "pass the file's name, not its content; to pass a variable, use <(printenv NAME)"
_DOTTED_KEY = re.compile(rf"""(?:\.[ \t]*+(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+){{{DEEPEST}}}""")


def read_bytes(
    file: Path | str | None,
    doing: str,
    *,
    limit: int = SMALL,
    hint: str | None = "check the path, and that you can read the file",
    kind: type[BaoBackupError] = ConfigurationError,
) -> bytes:
    """The bytes of a file or a pipe. Raises `kind`, with the system's error as its cause.

    Args:
        file: None is the standard input.
        doing: the action, for errors: "read the token in FILE". FILE is withheld if it may be a secret.
        limit: the largest size, in bytes.
        hint: what to do if it cannot be read.
        kind: the type of the error.
    """
    try:
        content = _read_file(file, limit)
    except OSError as error:
        raise unreadable(file, doing, error, hint=hint, kind=kind) from error
    if content is None or len(content) > limit:
        why = f"the file is larger than the limit of {limit // MIB} MiB"
        raise kind(doing, why, hint="check that it is the right file")
    return content


def read_text(
    file: Path | str | None,
    doing: str,
    *,
    limit: int = SMALL,
    hint: str | None = "check the path, and that you can read the file",
    kind: type[BaoBackupError] = ConfigurationError,
    strict: bool = False,
) -> str:
    """As `read_bytes`, and decoded. Bytes that are no text become U+FFFD, or with `strict` an error."""
    content = read_bytes(file, doing, limit=limit, hint=hint, kind=kind)
    try:
        return decode_text(content, "strict" if strict else "replace")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
    raise kind(doing, f"the file is not UTF-8 text (line {line})", hint="save the file as UTF-8")


def unreadable(
    file: Path | str | None,
    doing: str,
    error: OSError,
    *,
    hint: str | None = None,
    kind: type[BaoBackupError] = ConfigurationError,
) -> BaoBackupError:
    """The error for a file or a folder that cannot be read, with arguments as for `read_bytes`.

    Neither it nor `error`, which may become its cause, repeats a name that may be a secret.
    """
    withhold_names(error)
    if file is not None and (shown := shown_name(file)) != str(file):
        # Only the last one: a file "token" does not hide that word in "read the token in token".
        named = list(re.finditer(rf"(?<!\S){re.escape(str(file))}(?![^\s,])", doing))
        if named:
            doing = doing[: named[-1].start()] + shown + doing[named[-1].end() :]
        hint = f"{_GIVE_A_NAME}; {hint}" if hint else _GIVE_A_NAME
    elif str(file) == "-":  # as age and many other programs name it
        hint = "to read standard input, pass /dev/stdin"
    return kind(doing, (error.strerror or "unreadable").lower(), hint=hint)


def _read_file(file: Path | str | None, limit: int) -> bytes | None:
    """The content, which is cut off soon after the limit. None for a file that is known to be larger."""
    if file is None:
        return once(_standard_input_name(), lambda: _read(sys.stdin.buffer, limit))
    try:
        status = os.stat(file)
    except ValueError:  # a null character, or half of a surrogate pair
        raise OSError(errno.EINVAL, "invalid file name") from None
    if not stat.S_ISREG(status.st_mode):
        return read_pipe(Path(file), status, lambda stream: _read(stream, limit))
    with Path(file).open("rb") as stream:
        return None if status.st_size > limit else _read(stream, limit)


def _standard_input_name() -> Hashable:
    """A pipe is known by its inode, as in `read_pipe`: so "-" and /dev/stdin get the same content."""
    try:
        status = os.fstat(sys.stdin.fileno())
    except (OSError, ValueError):  # a program has replaced the stream
        return "standard input"
    return (status.st_dev, status.st_ino) if stat.S_ISFIFO(status.st_mode) else "standard input"


def _read(stream: BinaryIO, limit: int) -> bytes:
    """All that is left in the stream, or enough to show that it is more than `limit` bytes."""
    chunks, size = [], 0
    while size <= limit and (chunk := stream.read(MIB)):
        chunks.append(chunk)
        size += len(chunk)
    return b"".join(chunks)


def load_json(text: str, mapping: Callable[[list[tuple[str, Any]]], object] | None = None) -> Any:
    """The value of a JSON text. Raises LimitError and json.JSONDecodeError."""
    import json  # noqa: PLC0415

    if sum(map(text.count, ",[{")) > MOST_VALUES:  # before they take memory
        raise LimitError(Limit.VALUES)
    try:
        return check_shape(json.loads(text, object_pairs_hook=mapping))
    except RecursionError:
        raise LimitError(Limit.DEPTH) from None


def load_toml(text: str) -> dict[str, Any]:
    """The table of a TOML text. Raises LimitError and ValueError."""
    import tomllib  # noqa: PLC0415

    if _DOTTED_KEY.search(text):  # their cost grows with the square of their length
        raise LimitError(Limit.DEPTH)
    try:
        return check_shape(tomllib.loads(text))
    except RecursionError:
        raise LimitError(Limit.DEPTH) from None


def load_yaml(text: str, loader: Any) -> list[Any]:
    """The documents of a YAML text, as this loader of PyYAML reads them. Raises LimitError and YAMLError."""
    import yaml  # noqa: PLC0415

    try:
        _check_yaml(text, loader)
    except yaml.MarkedYAMLError as error:
        if "nesting depth" in str(error.problem):  # a newer libyaml looks ahead, and has a limit of its own
            raise LimitError(Limit.DEPTH) from None
        raise
    return list(yaml.load_all(text, loader))


def _check_yaml(text: str, loader: Any) -> None:
    """Count before anything is built: libyaml may crash on deep nesting, and aliases multiply."""
    import yaml  # noqa: PLC0415

    values = 0
    #: The number of values in each anchor.
    anchors: dict[str, int] = {}
    #: For each open collection: its anchor, the values before it, and its nodes for each entry.
    opened: list[tuple[str | None, int, int]] = []
    #: Its nodes so far.
    entries = [0]
    for event in yaml.parse(text, loader):
        if isinstance(event, yaml.NodeEvent):
            entries[-1] += 1
            size = anchors.get(event.anchor or "", 1) if isinstance(event, yaml.AliasEvent) else 1
            each = opened[-1][2] if opened else 1
            is_name, width = isinstance(event, yaml.ScalarEvent) and entries[-1] % each, entries[-1] // each
            if isinstance(event, yaml.CollectionStartEvent):
                opened.append((event.anchor, values, 2 if isinstance(event, yaml.MappingStartEvent) else 1))
                entries.append(0)
            values += 0 if is_name else size  # as in JSON
            if size > WIDEST:
                raise LimitError(Limit.ALIAS)
            if len(opened) > DEEPEST:
                raise LimitError(Limit.DEPTH)
            if width > WIDEST:
                raise LimitError(Limit.WIDTH)
            if values > MOST_VALUES:
                raise LimitError(Limit.VALUES)
        elif isinstance(event, yaml.CollectionEndEvent):
            entries.pop()
            anchor, before, _ = opened.pop()
            if anchor:
                anchors[anchor] = values - before
