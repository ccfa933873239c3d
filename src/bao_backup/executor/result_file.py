"""Writes a run's result into a file, such as a Job's termination message."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.audit_trail import current_user
from bao_backup.blocking import FILE_SECONDS, within
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import encode_result, failed
from bao_backup.ownership import open_file


@contextmanager
def failure_left_in(file: Path | None, started: datetime) -> Iterator[None]:
    """Write an error that is raised inside into `file`, too, as the result of a run that began then."""
    try:
        yield
    except BaoBackupError as error:
        if file is not None:
            result = failed(error, started=started, finished=datetime.now(UTC))
            leave_result(file, replace(result, by=current_user()))
        raise


def check_folder_of(file: Path) -> None:
    """Raise ConfigurationError if the result's folder is missing. One that hangs fails only the writing."""
    with suppress(TimeoutError):
        if not within(FILE_SECONDS, file.parent.is_dir):
            raise ConfigurationError(f"write the result {file}", "the folder does not exist")


def leave_result(file: Path, result: Result) -> None:
    """Write the result. Raises InternalError, with the result in its hint, if that fails."""
    try:
        within(FILE_SECONDS, lambda: write_result(file, result))
    except OSError as error:
        why = (error.strerror or "failed").lower()
        hint = f"the run itself ended with {result.reason}: {result.message}"
        raise InternalError(f"write the result {file}", why, hint=hint) from error


def write_result(file: Path, result: Result) -> None:
    """Write the result atomically. Devices and a Job's termination log are written in place."""
    body = encode_result(result)
    if file.exists() and not file.is_file():
        file.write_bytes(body)
        return
    if file.name == "termination-log":
        # Kubernetes mounts this file: it can be written, but not replaced.
        file.write_bytes(body)
        return
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    try:
        with open(open_file(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666), "wb") as out:
            out.write(body)
            out.flush()
            os.fsync(out.fileno())
        temporary.replace(file)
    except OSError:
        temporary.unlink(missing_ok=True)
        raise
