"""The manager's log: messages of libraries become its lines, without tracebacks, and not every second."""

from __future__ import annotations

import io
import json
import logging

from bao_backup.managers.logs import LineLog


def test_an_error_of_a_library_is_a_line() -> None:
    """With its message; its traceback may contain anything, and is omitted."""
    stream = io.StringIO()
    LineLog("json", stream=stream).capture("library-a")
    try:
        raise ValueError("a secret")
    except ValueError:
        logging.getLogger("library-a").exception("it went %s", "wrong")
    logging.getLogger("library-a").warning("not an error")
    (line,) = stream.getvalue().splitlines()
    record = json.loads(line)
    assert (record["reason"], record["message"], record["level"]) == (
        "LibraryError",
        "it went wrong",
        "warning",
    )
    assert "a secret" not in line


def test_the_same_is_told_once_a_minute() -> None:
    """A refused watch is tried every few seconds, and each attempt is a separate error."""
    stream = io.StringIO()
    LineLog("text", stream=stream).capture("library-b")
    for attempt in range(20):
        logging.getLogger("library-b").error("attempt %d failed", attempt)
    logging.getLogger("library-b").error("another")
    assert [line.split(": ", 1)[1] for line in stream.getvalue().splitlines()] == [
        "attempt 0 failed",
        "another",
    ]
