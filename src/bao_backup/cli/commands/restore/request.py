"""The origin of a restore: a Job or a person. They differ in settings, confirmation and output."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext

from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.rewording import as_fields
from bao_backup.core.restore.settings import RestoreSettings, from_environment
from bao_backup.executor.restore import RestoreOutcome
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.hints import Advice, DocumentAdvice
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.warnings import collecting_warnings


class RestoreOrder(ABC):
    """The settings of a restore, its confirmation, and the last lines of its output."""

    #: The warnings that a person was shown with the proposal. They are not repeated.
    seen: tuple[str, ...] = ()
    #: Whether it only checks, and shows what it would do.
    dry_run: bool = False
    #: Whether routine steps are shown, too. A Job's log has them all.
    verbose: bool = True

    @property
    def advice(self) -> Advice:
        """Words the way to another target."""
        return DocumentAdvice()

    def reword(self, message: str) -> str:
        """The message in the terms of whoever asked for the restore."""
        return message

    def collect_warnings(self) -> AbstractContextManager[None]:
        """Around the run. A person sees the warnings that are reported on the way, so none is collected."""
        return nullcontext()

    def record(self, ended: RestoreOutcome) -> Sequence[str]:  # noqa: ARG002
        """Leave the warnings with the manager, unless it reads the result. Returns what went wrong."""
        return ()

    def key_check(self, reporter: ScopedReporter) -> CheckKeys | None:  # noqa: ARG002
        """Reads and checks the unseal keys for new servers. None if none are given."""
        return None

    @abstractmethod
    def load(self) -> RestoreSettings:
        """The settings."""

    @abstractmethod
    def agree(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        """Show the proposal, and ask for confirmation. Raises an error without it."""

    @abstractmethod
    def hold(self) -> AbstractContextManager[None]:
        """Hold the operation lock inside."""

    @abstractmethod
    def ending(self, ended: RestoreOutcome) -> list[str]:
        """The last lines of the output, besides errors and warnings."""


class JobOrder(RestoreOrder):
    """A restore from a document: the environment has the settings, and the manager holds the lock."""

    def load(self) -> RestoreSettings:
        return from_environment(os.environ)

    def reword(self, message: str) -> str:
        return as_fields(message)

    def collect_warnings(self) -> AbstractContextManager[None]:
        return collecting_warnings()

    def agree(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        stop.raise_if_cancelled()
        with collecting_warnings():  # apart from the run's: the result has those that still hold at its end
            for line in proposal.lines():
                reporter.report(as_fields(line))

    @contextmanager
    def hold(self) -> Iterator[None]:
        yield

    def ending(self, ended: RestoreOutcome) -> list[str]:
        return [ended.result.message] if ended.error is None else []
