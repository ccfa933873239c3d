"""The question of `init` who should be told when backups fail."""

from __future__ import annotations

from collections.abc import Sequence

import click

from bao_backup.adapters.notify.receivers import open_notifier, send_test
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.notify.receivers import parse_receivers
from bao_backup.terminal.output import print_message

_QUESTION = "Who is told when backups fail? URL of a webhook, Slack or mail (hidden; empty: nobody)"


def ask_receivers(given: Sequence[str], *, interactive: bool) -> dict[str, str]:
    """Name -> URL of the receivers. Each has accepted a trial message."""
    if given:
        return _tried(given)
    while interactive:
        try:
            return _tried(
                [click.prompt(_QUESTION, default="", show_default=False, hide_input=True, err=True)]
            )
        except BaoBackupError as error:
            print_message(f"{error.reason}: {error.message}")
    return _tried(())


def _tried(lines: Sequence[str]) -> dict[str, str]:
    receivers = parse_receivers(lines)
    for receiver in receivers:
        notifier = open_notifier(receiver)
        outcome = send_test(notifier) or "it accepted a trial message"
        print_message(f"the receiver {receiver.name} ({notifier.role}): {outcome}")
    if not receivers:
        print_message("nobody is told when backups fail: see docs/how-to/notifications.md")
    return {each.name: each.url for each in receivers}
