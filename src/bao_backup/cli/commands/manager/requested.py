"""Prints a request for a backup and its end, the same for both managers."""

from __future__ import annotations

from dataclasses import dataclass

import click

from bao_backup.terminal.output import print_json


@dataclass(frozen=True)
class RequestPrinter:
    """What `trigger` prints. JSON is one document: at once, or with `waits` at the end of the run."""

    output: str
    waits: bool

    def requested(self, request: str, then: str) -> None:
        """The manager has the request."""
        if self.output == "json" and not self.waits:
            print_json({"request": request})
        else:
            click.echo(f"{request} is requested; {then}", err=self.waits)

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
