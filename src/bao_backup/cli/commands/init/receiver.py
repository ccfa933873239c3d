"""The question of `init` who should be told when backups fail."""

from __future__ import annotations

from collections.abc import Sequence

import click

from bao_backup.adapters.notify.receivers import open_notifier, send_test
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.notify.receivers import parse_receivers
from bao_backup.terminal.output import print_error, print_message

_QUESTION = "Webhook, Slack or mail URL to notify when backups fail (hidden; Enter to skip)"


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
            print_error(error)
    return _tried(())


def _tried(lines: Sequence[str]) -> dict[str, str]:
    receivers = parse_receivers(lines)
    for receiver in receivers:
        notifier = open_notifier(receiver)
        outcome = send_test(notifier) or "accepted a test message"
        print_message(f"the receiver {receiver.name} ({notifier.role}): {outcome}")
    if not receivers:
        print_message("nobody is notified when backups fail; to add a receiver, pass --notify to serve")
    return {each.name: each.url for each in receivers}
