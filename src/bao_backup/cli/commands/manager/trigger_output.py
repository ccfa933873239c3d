"""Prints the progress and result of a backup request, for both managers."""

from dataclasses import dataclass, field

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Condition, WaitingSlot
from bao_backup.core.errors.base import DeadlineError
from bao_backup.terminal.output import print_json, print_message, print_run_error, write_err, write_out


@dataclass(frozen=True)
class RequestPrinter:
    """Prints the output of `trigger`. JSON is one document, printed after the run if `waits` is set."""

    output: str
    waits: bool
    trigger: Trigger
    _printed: set[str] = field(default_factory=set)

    @property
    def is_gate(self) -> bool:
        """Whether the command is an upgrade gate, whose request is cancelled when it exits."""
        return self.waits and self.trigger is Trigger.PRE_UPGRADE

    def print_requested(self, request: str, note: str) -> None:
        """Print that the request was submitted."""
        if self.output == "json" and not self.waits:
            print_json({"request": request})
        else:
            write = write_err if self.waits else write_out
            write(f"{request} is requested; {note}")

    def print_waiting(self, request: str, waiting: WaitingSlot | Condition | None) -> None:
        """Print why no run has started, once per reason, since the wait can take an hour."""
        if waiting is not None and waiting.reason not in self._printed:
            self._printed.add(waiting.reason)
            print_message(f"{request} is waiting: {waiting.reason}: {waiting.message}")

    def print_running(self, request: str, run: str, state: str) -> None:
        """Print each new `state` of the run, but only if the command waits for a pre-upgrade backup."""
        if self.is_gate and state not in self._printed:
            self._printed.add(state)
            print_message(f"{request} is waiting for the run {run}: {state}")

    def timeout_error(self, request: str, seconds: float, why: str) -> DeadlineError:
        """Return the error for a wait that timed out. `why` may be empty."""
        hint = "the request was cancelled; run the command again before you upgrade"
        return DeadlineError(
            f"wait for {request}",
            "; ".join(filter(None, (f"timed out after {seconds:g} s", why))),
            hint=hint if self.is_gate else "the request stays active; follow it with bao-backup status",
        )

    def print_success(self, request: str, key: str) -> int:
        """Print the key of the stored backup, and return the exit code."""
        if self.output == "json":
            print_json({"request": request, "outcome": "Succeeded", "key": key, "exitCode": 0})
        else:
            write_out(key)
        return 0

    def print_failure(self, request: str, reason: str, message: str, exit_code: int) -> int:
        """Print why the run failed, and return the exit code."""
        if self.output == "json":
            failure = {"reason": reason, "message": message, "exitCode": exit_code}
            print_json({"request": request, "outcome": "Failed", **failure})
        print_run_error(reason, message)
        return exit_code
