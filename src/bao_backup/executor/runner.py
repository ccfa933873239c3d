"""The runner that all executors share. It loads the settings, and handles signals and the deadline.

However the run ends, the runner prints its warnings and writes its result to a file, such as a Job's
termination message.
"""

import os
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol, Self

from msgspec.structs import replace

from bao_backup.adapters.audit_trail import current_user
from bao_backup.core.errors.base import BaoBackupError, InternalError, wrap_if_unexpected
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX, Result
from bao_backup.core.run.result import build_failure_result, encode_result
from bao_backup.flows.run_context import RunContext
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, call_with_timeout
from bao_backup.host.malloc import keep_freed_memory
from bao_backup.host.ownership import describe_os_error, open_file
from bao_backup.host.paths import access_error
from bao_backup.ports import Clock, Reporter
from bao_backup.terminal.output import print_message
from bao_backup.terminal.warnings import WARNING_PREFIX, collected_warnings, is_collecting_warnings
from bao_backup.wiring import cancel_on_signals

#: Chunks are at most 1 MiB. malloc must keep larger blocks than that.
MALLOC_KEEP_BYTES = 8 * 1024 * 1024
#: Seconds for reading the settings, which name the deadline. A file with 10,000 clusters takes a minute.
SETTINGS_LOAD_TIMEOUT = 300.0


class Settings(Protocol):
    """The settings of a run."""

    @property
    def deadline_seconds(self) -> float | None:
        """How long the run may take. None: no limit."""
        ...


class Outcome(Protocol):
    """How a run ended."""

    @property
    def result(self) -> Result:
        """The result to write."""
        ...

    def _replace(self, *, result: Result = ...) -> Self:
        """Return a copy with another result."""
        ...


def run_with_result[S: Settings, O: Outcome](  # noqa: PLR0913 - most are keywords
    load: Callable[[], S],
    run: Callable[[S, RunContext], O],
    build_failure: Callable[[BaoBackupError, datetime, datetime], O],
    *,
    doing: str,
    result_file: Path | None,
    exits_after: bool,
    clock: Clock,
    reporter: Reporter,
    deadline_setting: str = "",
) -> O:
    """Load the settings, execute one run, write its result, and return its outcome.

    After a signal, the result is written, too.

    Args:
        load: reads the settings. Its errors are failures of the run.
        run: the run. Its deadline starts when the settings are loaded.
        build_failure: builds the outcome of a failed run from the error, start time and end time.
        doing: the action, for error messages: "back up".
        result_file: where to write the result; None: nowhere.
        exits_after: the process exits after this run, so it ignores signals once the result is written.
        clock: the time.
        reporter: receives the progress.
        deadline_setting: the option or field that the timeout's hint names. By default that of a backup.

    Raises ConfigurationError, before the run starts, if the folder for the result does not exist.
    Raises InternalError if the result cannot be written.
    """
    if result_file is not None:
        check_result_folder(result_file)
    started = clock.now()
    keep_freed_memory(MALLOC_KEEP_BYTES)
    with cancel_on_signals(exits_after=exits_after) as cancellation:
        try:
            cancellation.set_timeout(SETTINGS_LOAD_TIMEOUT, None)
            settings = cancellation.wait_for(load, 0)
            cancellation.raise_if_cancelled()
            cancellation.set_timeout(settings.deadline_seconds, deadline_setting)
            outcome = run(settings, RunContext(clock, cancellation, reporter))
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt | SystemExit):
                raise
            # A library in another language may raise a BaseException. The result must be written anyway.
            outcome = build_failure(wrap_if_unexpected(doing, error), started, clock.now())
        result = replace(publish_warnings(outcome.result), by=current_user())
        outcome = outcome._replace(result=result)
        if result_file is not None:
            save_result(result_file, outcome.result)
    return outcome


def publish_warnings(result: Result) -> Result:
    """Print the result's warnings, and return it with all warnings collected during the run.

    Outside `collecting_warnings`, nothing is printed or added: the caller shows the result.
    """
    if not is_collecting_warnings():
        return result
    for warning in result.warnings:
        if not warning.startswith(NOT_CHECKED_PREFIX):
            print_message(WARNING_PREFIX + warning)
    return replace(result, warnings=collected_warnings(result.warnings))


@contextmanager
def save_result_on_error(file: Path | None, started: datetime) -> Iterator[None]:
    """Write a BaoBackupError raised in this context to `file` as a failed result, and re-raise it."""
    try:
        yield
    except BaoBackupError as error:
        if file is not None:
            result = build_failure_result(error, started=started, finished=datetime.now(UTC))
            save_result(file, replace(result, by=current_user()))
        raise


def check_result_folder(file: Path) -> None:
    """Raise ConfigurationError if the folder of the result file is absent or unreachable.

    A folder that does not respond, as on a dead network share, is not an error here: the run goes ahead, and
    only writing its result fails.
    """
    try:
        with suppress(TimeoutError):
            # With the slash, a file in the folder's place is an error, too.
            call_with_timeout(SMALL_FILE_TIMEOUT, lambda: os.stat(f"{file.parent}/"))
    except FileNotFoundError, NotADirectoryError:
        raise ConfigurationError(f"write the result {file}", "the folder does not exist") from None
    except OSError as error:
        raise access_error(file.parent, error) from error


def save_result(file: Path, result: Result) -> None:
    """Write the result with a timeout. On failure, raise InternalError with the result in its hint."""
    try:
        call_with_timeout(SMALL_FILE_TIMEOUT, lambda: write_result_file(file, result))
    except OSError as error:
        why = describe_os_error(error)
        hint = f"the run itself ended with {result.reason}: {result.message}"
        raise InternalError(f"write the result {file}", why, hint=hint) from error


def _is_special_file(file: Path) -> bool:
    """Whether the path leads to something other than a regular file. Raises OSError if that is unknown."""
    try:
        return not stat.S_ISREG(file.stat().st_mode)
    except FileNotFoundError:
        return False


def write_result_file(file: Path, result: Result) -> None:
    """Write the result atomically. Devices and a Job's termination log are written in place."""
    body = encode_result(result)
    if _is_special_file(file):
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
