"""`--wait` and `--timeout`: how long a command waits for a leader, and how long it may take."""

from contextlib import suppress
from datetime import timedelta
from math import inf
from typing import Any

import click

from bao_backup.cli.selection.cluster import ClusterSelection, open_document
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.settings import DEFAULT_DEADLINE_SECONDS
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.flows.leader import LeaderRetryPolicy
from bao_backup.terminal.confirm import is_terminal

#: How long an interactive run waits for a server that refuses connections. It may be starting, but more often
#: the port is wrong.
REFUSED_WAIT_SECONDS = 20.0

wait_option = click.option(
    "--wait",
    metavar="DURATION",
    help="How long to wait for a leader, e.g. 10m. Default: 5m; 20s at a terminal if connections are refused;"
    " no wait for an invalid address.",
)


class Seconds(click.FloatRange):
    """The type of an option that takes a number of seconds, or a duration such as 10m or 3d."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Convert to seconds. Raises ConfigurationError for a bad unit, or click's error for a bad number."""
        if isinstance(value, str) and value[-1:].isalpha():
            value = parse_duration(value).total_seconds()
        return super().convert(value, param, ctx)


def retry_policy_from_wait[P: LeaderRetryPolicy](policy_type: type[P], wait: str | None) -> P:
    """Build the retry policy for `--wait`. Without that option, a wrong address fails immediately.

    Raises ConfigurationError if `wait` is not a valid duration.
    """
    if wait is None:
        return policy_type(
            wrong_address_wait=0.0, refused_wait=REFUSED_WAIT_SECONDS if is_terminal() else inf
        )
    duration = parse_duration(wait)
    if duration < timedelta():
        raise ConfigurationError(
            f"read --wait {wait}", "the duration is negative", hint="give one such as 10m"
        )
    seconds = duration.total_seconds()
    return policy_type(leader_wait=seconds, wrong_address_wait=seconds)


def parse_timeout(timeout: str | None) -> float | None:
    """Parse `--timeout` into seconds, or return None if unset. Raises ConfigurationError if invalid."""
    if timeout is None:
        return None
    return parse_positive_duration("--timeout", timeout).total_seconds()


def parse_positive_duration(option: str, text: str) -> timedelta:
    """Parse the value of an option. Raises ConfigurationError unless it is a duration above zero."""
    duration = parse_duration(text)
    if duration <= timedelta():
        raise ConfigurationError(f"read {option} {text!r}", "expected a positive duration")
    return duration


def load_stall_timeout(source: ClusterSelection) -> float:
    """Return how many seconds a task may go without progress: the deadline of its cluster's backups."""
    if source.config is not None and source.target is None:
        # The task reports a document that cannot be read.
        with suppress(BaoBackupError), open_document(source.config, source.cluster) as document:
            if document.spec.backup is not None:
                return document.spec.backup.active_deadline_seconds
    return DEFAULT_DEADLINE_SECONDS
