"""Errors that libraries log become lines of the manager's log, without tracebacks and rate-limited."""

import io
import json
import logging
import time

from bao_backup.managers.logs import LineLog


def test_a_library_error_is_logged_as_one_warning_without_its_traceback() -> None:
    """A traceback could contain secrets. The library's own warnings are not logged."""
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


def test_repeated_library_errors_with_one_format_string_are_logged_once_a_minute() -> None:
    """A refused watch is retried every few seconds, and each attempt logs a separate error."""
    stream = io.StringIO()
    LineLog("text", stream=stream).capture("library-b")
    for attempt in range(20):
        logging.getLogger("library-b").error("attempt %d failed", attempt)
    logging.getLogger("library-b").error("another")
    a_minute_later = {"msg": "attempt %d failed", "args": (20,), "created": time.time() + 61}
    logging.getLogger("library-b").handle(logging.makeLogRecord(a_minute_later | {"levelno": logging.ERROR}))
    assert [line.split(": ", 1)[1] for line in stream.getvalue().splitlines()] == [
        "attempt 0 failed",
        "another",
        "attempt 20 failed",
    ]
