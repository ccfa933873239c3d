"""The origin of a restore: a Job or a person. They differ in settings, confirmation and output."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import RestoreSettings, from_environment
from bao_backup.executor.restore import RestoreOutcome
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.advice import Advice, DocumentAdvice
from bao_backup.terminal.reporter import ScopedReporter


class RestoreOrder(ABC):
    """The settings of a restore, its confirmation, and the last lines of its output."""

    #: The warnings that a person has confirmed. They are not repeated.
    seen: tuple[str, ...] = ()

    @property
    def advice(self) -> Advice:
        """Words the way to another target."""
        return DocumentAdvice()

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

    def agree(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        stop.raise_if_cancelled()
        for line in proposal.lines():
            reporter.report(line)

    @contextmanager
    def hold(self) -> Iterator[None]:
        yield

    def ending(self, ended: RestoreOutcome) -> list[str]:
        return [ended.result.message] if ended.error is None else []
