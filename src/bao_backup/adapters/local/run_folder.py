"""The folder of one run: its process, its output and its result.

`claim` is locked as long as the executor lives; the executor writes `result.json` at its end; `log` is its
output. So a manager that was killed can find out at its next start which runs still execute, and how the
others ended.
"""

import errno
import os
import shutil
from contextlib import suppress
from hashlib import sha256
from pathlib import Path

from bao_backup.adapters.local.locks import is_locked, try_lock_with_retries
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import decode_result
from bao_backup.host.ownership import describe_os_error, open_file, open_folder

#: The environment variable that passes the claim's file descriptor to the executor.
CLAIM_VARIABLE = "BAO_BACKUP_RUN_CLAIM"


class RunFolder:
    """The files of one run. Each is created when it is first needed."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @property
    def result_file(self) -> Path:
        """The path of the result, which is written atomically."""
        return self.path / "result.json"

    @property
    def log_file(self) -> Path:
        """The path of the executor's output."""
        return self.path / "log"

    @property
    def _claim_file(self) -> Path:
        return self.path / "claim"

    def claim(self) -> int | None:
        """Lock the claim file. Return its descriptor for the executor, or None if it is already claimed.

        The claim lasts until no process has the descriptor open. The executor inherits it, so there is no gap
        between the manager's claim and the executor's.
        """
        try:
            descriptor = open_file(self._claim_file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, parents=True)
        except OSError as error:
            why = describe_os_error(error, self._claim_file)
            raise InternalError(f"create the run folder {self.path}", why) from error
        if try_lock_with_retries(descriptor):
            os.ftruncate(descriptor, 0)  # clear the PID of the previous holder, which has exited
            return descriptor
        os.close(descriptor)
        return None

    def is_claimed(self) -> bool:
        """Return whether a live process holds the claim."""
        try:
            descriptor = open_file(self._claim_file, os.O_RDWR | os.O_CLOEXEC)
        except FileNotFoundError:
            return False
        except OSError as error:
            if error.errno not in {errno.EACCES, errno.ELOOP}:
                raise
            why = describe_os_error(error, self._claim_file)
            hint = "check the files in the state directory and their owners"
            raise ConfigurationError(f"read the run folder {self.path}", why, hint=hint) from error
        try:
            return is_locked(descriptor)
        finally:
            os.close(descriptor)

    def holder_pid(self) -> int | None:
        """Return the PID of the claim's holder; None if there is none, or it has not written its PID yet."""
        try:
            content = self._claim_file.read_bytes()
        except FileNotFoundError:
            return None
        return int(content) if content.isdigit() and self.is_claimed() else None

    def read_result(self) -> Result | None:
        """Read the run's result; None if there is none yet."""
        try:
            return decode_result(self.result_file.read_bytes())
        except FileNotFoundError:
            return None

    def last_output(self, size: int = 500, *, lines: int = 500) -> str:
        """Return the tail of the log, at most `size` bytes and `lines` lines, collapsed into one line."""
        try:
            with self.log_file.open("rb") as log:
                log_size = log.seek(0, os.SEEK_END)
                log.seek(max(0, log_size - size))
                tail = b" ".join(log.readlines()[-lines:]).decode(errors="replace")
                return " ".join(tail.split())
        except FileNotFoundError:
            return ""

    def remove(self) -> None:
        """Remove the run's files."""
        with suppress(OSError), open_folder(self.path.parent) as folder:
            shutil.rmtree(self.path.name, ignore_errors=True, dir_fd=folder)


def cluster_folder_name(uid: str) -> str:
    """Return the folder name for a cluster's runs. It is a hash, so any uid gives a valid name."""
    return sha256(uid.encode()).hexdigest()[:16]


def adopt_claim(descriptor: int) -> None:
    """Write this process's PID into a claim that it holds, and keep children from inheriting the claim."""
    os.set_inheritable(descriptor, False)
    os.ftruncate(descriptor, 0)
    os.pwrite(descriptor, str(os.getpid()).encode(), 0)
