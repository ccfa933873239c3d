"""Prints a request for a backup and its end, the same for both managers."""

from __future__ import annotations

from dataclasses import dataclass, field

import click

from bao_backup.core.documents.status import WaitingSlot
from bao_backup.core.errors.base import one_line
from bao_backup.terminal.output import print_json, print_message


@dataclass(frozen=True)
class RequestPrinter:
    """What `trigger` prints. JSON is one document: at once, or with `waits` at the end of the run."""

    output: str
    waits: bool
    _reasons: set[str] = field(default_factory=set)

    def requested(self, request: str, then: str) -> None:
        """The manager has the request."""
        if self.output == "json" and not self.waits:
            print_json({"request": request})
        else:
            click.echo(f"{request} is requested; {then}", err=self.waits)

    def waiting(self, request: str, waiting: WaitingSlot | None) -> None:
        """Why no run starts, once for each reason: the wait can take an hour."""
        if waiting is not None and waiting.reason not in self._reasons:
            self._reasons.add(waiting.reason)
            print_message(one_line(f"{request} waits: {waiting.reason}: {waiting.message}"))

    def succeeded(self, request: str, key: str) -> int:
        """Its run has stored this backup. Returns the exit code."""
        if self.output == "json":
            print_json({"request": request, "outcome": "Succeeded", "key": key, "exitCode": 0})
        else:
            click.echo(key)
        return 0

    def failed(self, request: str, reason: str, message: str, exit_code: int) -> int:
        """Its run has failed. Returns the exit code."""
        if self.output == "json":
            failure = {"reason": reason, "message": message, "exitCode": exit_code}
            print_json({"request": request, "outcome": "Failed", **failure})
        click.echo(f"bao-backup: {reason}: {message}", err=True)
        return exit_code
