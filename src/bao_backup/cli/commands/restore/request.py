"""A request to restore, from a Job or the user. The two differ in settings, confirmation and output."""

import os
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext

from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.restore.settings import RestoreSettings, from_environment
from bao_backup.executor.restore import RestoreOutcome
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.hints import DocumentLookupHints, LookupHints
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.warnings import collecting_warnings


class RestoreRequest(ABC):
    """The settings of a restore, its confirmation, and the last lines of its output."""

    #: The warnings that were shown with the proposal. They are not repeated.
    shown_warnings: tuple[str, ...] = ()
    #: Whether it only checks, and shows what it would do.
    dry_run: bool = False
    #: Whether routine steps are shown, too. A Job's log has them all.
    verbose: bool = True

    @property
    def hints(self) -> LookupHints:
        """The formatter for hints, such as how to read from another target."""
        return DocumentLookupHints()

    def reword(self, message: str) -> str:
        """Translate a message into the requester's terms: options or document fields."""
        return message

    def collect_warnings(self) -> AbstractContextManager[None]:
        """Return a context manager that collects the warnings reported during the run.

        The default collects nothing, since the user sees them as they occur.
        """
        return nullcontext()

    def record_warnings(self, outcome: RestoreOutcome) -> Sequence[str]:  # noqa: ARG002
        """Save the restore's warnings in the state of the local manager. Returns any failure messages.

        The default saves nothing, because the manager of a Job reads the warnings from the Job's result.
        """
        return ()

    def key_checker(self, reporter: ScopedReporter) -> CheckKeys | None:  # noqa: ARG002
        """Return a function that reads and checks the unseal keys, or None if no keys are given."""
        return None

    @abstractmethod
    def load_settings(self) -> RestoreSettings:
        """Load the restore's settings."""

    @abstractmethod
    def confirm(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        """Show the proposal, and obtain confirmation. Raises if the restore is not confirmed."""

    @abstractmethod
    def hold_lock(self) -> AbstractContextManager[None]:
        """Return a context manager that holds the operation lock."""

    @abstractmethod
    def summary_lines(self, outcome: RestoreOutcome) -> list[str]:
        """Return the final lines of output, excluding errors and warnings."""


class JobRestoreRequest(RestoreRequest):
    """A restore from a document: the environment has the settings, and the manager holds the lock."""

    def load_settings(self) -> RestoreSettings:
        return from_environment(os.environ)

    def reword(self, message: str) -> str:
        return options_to_fields(message)

    def collect_warnings(self) -> AbstractContextManager[None]:
        return collecting_warnings()

    def confirm(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        stop.raise_if_cancelled()
        # Keep these warnings out of the run's collection: the result has those that still apply at the end.
        with collecting_warnings():
            for line in proposal.lines():
                reporter.report(options_to_fields(line))

    @contextmanager
    def hold_lock(self) -> Iterator[None]:
        yield

    def summary_lines(self, outcome: RestoreOutcome) -> list[str]:
        return [outcome.result.message] if outcome.error is None else []
