"""Reads every file and pipe that a user gives, within limits of size, depth and width.

Errors name the limit or the line, and never the content: it may be a secret. Nor do they repeat a name
that may be one (`host.file_names`). A pipe may be read many times (`host.pipes`).
"""

import errno
import os
import re
import stat
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from bao_backup.core.decoding import (
    MAX_DEPTH,
    MAX_VALUES,
    MAX_WIDTH,
    Limit,
    LimitError,
    check_shape,
    decode_text,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.file_names import redact_error_filenames, redact_path
from bao_backup.host.pipes import read_once_per_command, read_pipe

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

MIB = 1024 * 1024
#: The size limits, in bytes. Keys and tokens have a few kilobytes, and a bundle of CAs some hundred.
MAX_SMALL_FILE_BYTES = MIB
#: A line for each of 10,000 clusters, in UTF-16.
MAX_LIST_BYTES = 8 * MIB
#: 10,000 clusters with their status, as kubectl prints them in JSON and PowerShell saves them in UTF-16.
MAX_DOCUMENT_BYTES = 256 * MIB
_FILE_NAME_HINT = "pass the file's name, not its content; to pass a variable, use <(printenv NAME)"
_DEEP_DOTTED_KEY_PATTERN = re.compile(
    rf"""(?:\.[ \t]*+(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+){{{MAX_DEPTH}}}"""
)


def read_bytes(
    file: Path | str | None,
    doing: str,
    *,
    limit: int = MAX_SMALL_FILE_BYTES,
    hint: str | None = "check the path, and that you can read the file",
    error_type: type[BaoBackupError] = ConfigurationError,
) -> bytes:
    """Read a file or a pipe. Raises `error_type`, with the OSError as its cause.

    Args:
        file: the path, or None for standard input.
        doing: the action, for errors: "read the token in FILE". FILE is redacted if it may be a secret.
        limit: the maximum size, in bytes.
        hint: what to do if it cannot be read.
        error_type: the error class to raise.
    """
    try:
        content = _read_file(file, limit)
    except OSError as error:
        raise unreadable_file_error(file, doing, error, hint=hint, error_type=error_type) from error
    if content is None or len(content) > limit:
        why = f"the file is larger than the limit of {limit // MIB} MiB"
        raise error_type(doing, why, hint="check that it is the right file")
    return content


def read_text(
    file: Path | str | None,
    doing: str,
    *,
    limit: int = MAX_SMALL_FILE_BYTES,
    hint: str | None = "check the path, and that you can read the file",
    error_type: type[BaoBackupError] = ConfigurationError,
    strict: bool = False,
) -> str:
    """Like `read_bytes`, but decode the text. Invalid bytes become U+FFFD, or an error with `strict`."""
    content = read_bytes(file, doing, limit=limit, hint=hint, error_type=error_type)
    try:
        return decode_text(content, "strict" if strict else "replace")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
    raise error_type(doing, f"the file is not UTF-8 text (line {line})", hint="save the file as UTF-8")


def unreadable_file_error(
    file: Path | str | None,
    doing: str,
    error: OSError,
    *,
    hint: str | None = None,
    error_type: type[BaoBackupError] = ConfigurationError,
) -> BaoBackupError:
    """Build the error for a file or folder that cannot be read. The arguments are as for `read_bytes`.

    A name that may be a secret is redacted, both in the new error and in `error`, which may become its cause.
    """
    redact_error_filenames(error)
    if file is not None and (redacted := redact_path(file)) != str(file):
        # Replace only the last occurrence: in "read the token in token", the first is not the file.
        matches = list(re.finditer(rf"(?<!\S){re.escape(str(file))}(?![^\s,])", doing))
        if matches:
            doing = doing[: matches[-1].start()] + redacted + doing[matches[-1].end() :]
        hint = f"{_FILE_NAME_HINT}; {hint}" if hint else _FILE_NAME_HINT
    elif str(file) == "-":  # age and many other programs use "-" for standard input
        hint = "to read standard input, pass /dev/stdin"
    return error_type(doing, (error.strerror or "unreadable").lower(), hint=hint)


def _read_file(file: Path | str | None, limit: int) -> bytes | None:
    """Read a file, stopping soon after `limit` bytes. Return None if its size is known to exceed that."""
    if file is None:
        return read_once_per_command(_stdin_cache_key(), lambda: _read_limited(sys.stdin.buffer, limit))
    try:
        status = os.stat(file)
    except ValueError:  # a null character, or half of a surrogate pair
        raise OSError(errno.EINVAL, "invalid file name") from None
    if not stat.S_ISREG(status.st_mode):
        return read_pipe(Path(file), status, lambda stream: _read_limited(stream, limit))
    with Path(file).open("rb") as stream:
        return None if status.st_size > limit else _read_limited(stream, limit)


def _stdin_cache_key() -> Hashable:
    """Return stdin's cache key. For a pipe it is the inode, so "-" and /dev/stdin share their content."""
    try:
        status = os.fstat(sys.stdin.fileno())
    except OSError, ValueError:  # a program has replaced the stream
        return "standard input"
    return (status.st_dev, status.st_ino) if stat.S_ISFIFO(status.st_mode) else "standard input"


def _read_limited(stream: BinaryIO, limit: int) -> bytes:
    """Read to the end of the stream, or until more than `limit` bytes have been read."""
    chunks = []
    size = 0
    while size <= limit and (chunk := stream.read(MIB)):
        chunks.append(chunk)
        size += len(chunk)
    return b"".join(chunks)


def load_json(text: str, object_pairs_hook: Callable[[list[tuple[str, Any]]], object] | None = None) -> Any:
    """Parse JSON within the input limits. Raises LimitError or json.JSONDecodeError."""
    import json  # noqa: PLC0415

    if sum(map(text.count, ",[{")) > MAX_VALUES:  # estimate the values before allocating them
        raise LimitError(Limit.VALUES)
    try:
        return check_shape(json.loads(text, object_pairs_hook=object_pairs_hook))
    except RecursionError:
        raise LimitError(Limit.DEPTH) from None


def load_toml(text: str) -> dict[str, Any]:
    """Parse TOML within the input limits. Raises LimitError or ValueError."""
    import tomllib  # noqa: PLC0415

    if _DEEP_DOTTED_KEY_PATTERN.search(text):  # parsing a dotted key takes quadratic time
        raise LimitError(Limit.DEPTH)
    try:
        return check_shape(tomllib.loads(text))
    except RecursionError:
        raise LimitError(Limit.DEPTH) from None


def load_yaml(text: str, loader: Any) -> list[Any]:
    """Parse all YAML documents with this PyYAML loader. Raises LimitError or YAMLError."""
    import yaml  # noqa: PLC0415

    try:
        _check_yaml_limits(text, loader)
    except yaml.MarkedYAMLError as error:
        if "nesting depth" in str(error.problem):  # a newer libyaml looks ahead, and has a limit of its own
            raise LimitError(Limit.DEPTH) from None
        raise
    return list(yaml.load_all(text, loader))


def _check_yaml_limits(text: str, loader: Any) -> None:
    """Check the limits on the parser's events, before any object is built. Raises LimitError.

    libyaml may crash on deep nesting, and aliases multiply the number of values.
    """
    import yaml  # noqa: PLC0415

    value_count = 0
    #: The number of values in each anchor.
    anchor_sizes: dict[str, int] = {}
    #: For each open collection: its anchor, the value count at its start, and its nodes per entry.
    open_collections: list[tuple[str | None, int, int]] = []
    #: The number of nodes so far at the top level, and in each open collection.
    node_counts = [0]
    for event in yaml.parse(text, loader):
        if isinstance(event, yaml.NodeEvent):
            node_counts[-1] += 1
            size = anchor_sizes.get(event.anchor or "", 1) if isinstance(event, yaml.AliasEvent) else 1
            nodes_per_entry = open_collections[-1][2] if open_collections else 1
            is_key = isinstance(event, yaml.ScalarEvent) and node_counts[-1] % nodes_per_entry != 0
            width = node_counts[-1] // nodes_per_entry
            if isinstance(event, yaml.CollectionStartEvent):
                open_collections.append(
                    (event.anchor, value_count, 2 if isinstance(event, yaml.MappingStartEvent) else 1)
                )
                node_counts.append(0)
            value_count += 0 if is_key else size  # keys do not count, as in JSON
            if size > MAX_WIDTH:
                raise LimitError(Limit.ALIAS)
            if len(open_collections) > MAX_DEPTH:
                raise LimitError(Limit.DEPTH)
            if width > MAX_WIDTH:
                raise LimitError(Limit.WIDTH)
            if value_count > MAX_VALUES:
                raise LimitError(Limit.VALUES)
        elif isinstance(event, yaml.CollectionEndEvent):
            node_counts.pop()
            anchor, count_at_start, _ = open_collections.pop()
            if anchor:
                anchor_sizes[anchor] = value_count - count_at_start
