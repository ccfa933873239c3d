"""The context that the program gives to every command."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import click
from click.globals import push_context

if TYPE_CHECKING:  # only restores load it
    from bao_backup.flows.restore.server import RestoreRetryPolicy

T = TypeVar("T")


class Invocation(NamedTuple):
    """One call of the program."""

    #: Print the cause of an error, too.
    verbose: bool = False
    #: How often and how long a restore tries; None: the default.
    restore_retry: RestoreRetryPolicy | None = None


def in_context(work: Callable[[], T]) -> Callable[[], T]:
    """`work` for another thread: click knows the current command only in its own."""
    context = click.get_current_context(silent=True)

    def run() -> T:
        if context is not None:
            push_context(context)
        return work()

    return run
