"""The manager's log: one line per event, as text or as JSON. Secrets are never passed to it."""

import json
import logging
import sys
import traceback
from contextlib import suppress
from datetime import UTC, datetime
from typing import TextIO

from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.formatting import escape_controls

#: A library's identical records are logged only once within this many seconds.
DEDUPLICATION_SECONDS = 60.0


class LineLog:
    """Writes lines to a stream.

    Args:
        log_format: "text" or "json".
        verbose: also log the traceback of an error's cause.
        stream: standard error by default.
    """

    def __init__(self, log_format: str, *, verbose: bool = False, stream: TextIO | None = None) -> None:
        self._log_format = log_format
        self._verbose = verbose
        self._stream = stream or sys.stderr

    def write(
        self,
        message: str,
        *,
        cluster: str = "",
        reason: str = "",
        warning: bool = False,
        error: BaoBackupError | None = None,
    ) -> None:
        """Write one event. `reason` is machine-readable."""
        time = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        level = "warning" if warning else "info"
        if self._log_format == "json":
            fields = {"time": time, "level": level, "cluster": cluster, "reason": reason}
            line = json.dumps(
                {name: value for name, value in fields.items() if value} | {"message": one_line(message)}
            )
        else:
            parts = (time, level.upper(), cluster, f"{reason}:" if reason else "", message)
            line = one_line(" ".join(parts))
        if self._verbose and error is not None and error.__cause__ is not None:
            line += "\n" + "".join(traceback.format_exception(error.__cause__)).rstrip()
        with suppress(OSError):  # a failure of the log must not stop backups
            print(escape_controls(line), file=self._stream, flush=True)

    def capture(self, *libraries: str) -> None:
        """Redirect the errors of these libraries' loggers to this log, and drop their other records."""
        for name in libraries:
            logger = logging.getLogger(name)
            logger.handlers = [_LibraryLogHandler(self)]
            logger.propagate = False
            logger.setLevel(logging.ERROR)


class _LibraryLogHandler(logging.Handler):
    """Forwards library records to a `LineLog`. Repeats are logged at most once a minute."""

    def __init__(self, log: LineLog) -> None:
        super().__init__()
        self._log = log
        self._logged_at: dict[str, float] = {}

    def emit(self, record: logging.LogRecord) -> None:
        template = str(record.msg)
        if record.created - self._logged_at.get(template, 0.0) < DEDUPLICATION_SECONDS:
            return
        self._logged_at = {
            logged: time
            for logged, time in self._logged_at.items()
            if record.created - time < DEDUPLICATION_SECONDS
        }
        self._logged_at[template] = record.created
        # Without the traceback: it may contain anything.
        self._log.write(record.getMessage(), reason="LibraryError", warning=True)
