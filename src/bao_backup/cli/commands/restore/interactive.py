"""A restore that the user starts from the command line, and confirms."""

import dataclasses
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.cli.commands.restore.logins import with_other_logins
from bao_backup.cli.commands.restore.messages import (
    CHECK_NEEDS_LOGIN,
    confirmation_prompt,
    format_init_proposal,
    format_init_success,
    format_possibly_applied,
    format_proposal,
    format_reminder,
    format_success,
)
from bao_backup.cli.commands.restore.request import RestoreRequest
from bao_backup.cli.commands.restore.undo import format_find_out_command, format_undo_instructions
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import hints_for_current_command
from bao_backup.cli.selection.restore import (
    DOING,
    RestoreChoice,
    build_restore_settings,
    check_can_confirm,
    check_choice,
    with_resolved_target,
    with_server_from_environment,
)
from bao_backup.cli.selection.target import select_backups
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError, StoredDiffersError
from bao_backup.core.restore.initialization import CompletedInit, InitProposal
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.executor.keys.validation import check_unseal_keys, require_key_files
from bao_backup.executor.restore import RestoreOutcome
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.host.file_names import redact_path
from bao_backup.terminal.confirm import is_terminal, prompt_confirmation
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter

_NEW_SERVERS_HINT = "if the servers are new and not initialised, add --init, which needs no login"


@dataclass
class InteractiveRestoreRequest(RestoreRequest):
    """A restore from the command line. The user confirms it, or has given --yes."""

    source: ClusterSelection
    choice: RestoreChoice
    yes: bool
    state: Path
    #: Whether `state` was set explicitly.
    state_given: bool
    dry_run: bool = False
    verbose: bool = False
    settings: RestoreSettings | None = None
    proposal: Proposal | None = field(default=None, repr=False)
    shown_warnings: tuple[str, ...] = ()
    locks: RestoreLocks | None = field(default=None, repr=False)

    @property
    def hints(self) -> LookupHints:
        return hints_for_current_command(self.source)

    def key_checker(self, reporter: ScopedReporter) -> CheckKeys | None:
        if not self.choice.unseal_keys:
            return None
        return partial(check_unseal_keys, self.choice.unseal_keys, reporter)

    def load_settings(self) -> RestoreSettings:
        check_choice(self.choice)
        check_can_confirm(yes=self.yes, dry_run=self.dry_run)
        self.choice = with_server_from_environment(self.source, self.choice, no_login_hint=_NEW_SERVERS_HINT)
        settings = with_other_logins(
            build_restore_settings(self.source, self.choice), self.source, self.choice
        )
        if self.yes or not is_terminal():  # nobody would see in time whose login restores
            settings = replace(settings, shell_login=None)
        self.settings = replace(settings, unattended=self.yes)
        self.source = with_resolved_target(self.source, settings)
        _check_files(self.choice)
        self._check_manager(self.settings)
        return self.settings

    def _check_manager(self, settings: RestoreSettings) -> None:
        """Set up `self.locks`, and fail early if the manager on this machine is working on the cluster."""
        overwritten = RestoreTarget(
            settings.namespace,
            settings.name,
            settings.bao.connection.addresses,
            match_by_name=bool(settings.uid) and not self.choice.to,
        )
        if self.state_given:
            from bao_backup.cli.commands.manager.database import open_state

            open_state(self.state).close()  # only checks that the state directory is usable
        self.locks = RestoreLocks(self.state, overwritten)
        if not self.locks.check() and self.state_given:
            print_message(f"no lock is needed: the manager in {self.state} does not manage this cluster")

    def confirm(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        stop.raise_if_cancelled()
        self.proposal = proposal
        now = datetime.now(UTC)
        lines = (
            format_init_proposal(proposal, now, verbose=self.verbose)
            if isinstance(proposal, InitProposal)
            else format_proposal(proposal, now, verbose=self.verbose)
        )
        for line in lines:
            reporter.report(line)
        self.shown_warnings = proposal.warnings
        if self.yes or self.dry_run:
            return
        cluster = f"{proposal.namespace}/{proposal.name}"
        doing = f"restore {cluster}"
        hint = "nothing was changed"
        try:
            with reporter.hide_progress(), stop.deadline_paused():
                confirmed = prompt_confirmation(
                    confirmation_prompt(cluster), {cluster, proposal.name, "yes"}, stop
                )
        except InterruptedRunError as error:
            raise InterruptedRunError(doing, error.why, hint=hint) from error
        if not confirmed:
            raise ConfigurationError(doing, "the restore was not confirmed", hint=hint)

    @contextmanager
    def hold_lock(self) -> Iterator[None]:
        if self.locks is None:
            yield
            return
        with self.locks.hold(datetime.now(UTC)):
            yield

    def record_warnings(self, outcome: RestoreOutcome) -> Sequence[str]:
        return self.locks.record_warnings(outcome.result) if self.locks else ()

    def summary_lines(self, outcome: RestoreOutcome) -> list[str]:
        safety_key = outcome.result.safety_key
        error = outcome.error
        if self.settings is None:
            return []
        if self.choice.initialize:
            return self._init_summary_lines(outcome)
        undo_lines: list[str] = []
        if safety_key:
            state = str(self.state) if self.state_given else ""
            undo_lines = format_undo_instructions(self.source, self.choice, self.settings, safety_key, state)
        check_lines = self._check_lines(self.settings, outcome)
        if (completed := outcome.restored) is not None:
            warned = not set(completed.warnings) <= set(self.shown_warnings)
            needs_check = completed.stale_standbys or outcome.no_login_works or warned
            lines = format_success(
                completed, undo_lines, check_lines if needs_check else (), verbose=self.verbose, warned=warned
            )
            # The error's step comes first, because the others may restart nodes.
            return [f"next: {error.hint}", *lines] if error else lines
        if error is not None and outcome.may_be_applied:
            old_cluster_name = self.proposal.leader.cluster_name if self.proposal is not None else ""
            return format_possibly_applied(error, old_cluster_name, safety_key, undo_lines, check_lines)
        if not safety_key:
            return self._suggest_other_target(error)
        return [f"nothing was restored; the safety backup is {safety_key}"]

    def _check_lines(self, settings: RestoreSettings, outcome: RestoreOutcome) -> list[str]:
        """Return the lines that suggest `restore --find-out`, without a token that the restore has erased."""
        choice = dataclasses.replace(self.choice, token_file=None) if outcome.login_lost else self.choice
        result = outcome.result
        command = format_find_out_command(self.source, choice, settings, result.key, result.safety_key)
        return [CHECK_NEEDS_LOGIN, command] if outcome.no_login_works else [command]

    def _init_summary_lines(self, outcome: RestoreOutcome) -> list[str]:
        """Return the last lines of `--init`. Its errors already describe the server's state."""
        if not isinstance(self.proposal, InitProposal):
            return self._suggest_other_target(outcome.error)
        if isinstance(outcome.restored, CompletedInit):
            return format_init_success(outcome.restored)
        # An interrupted restore has steps once the server has the backup.
        has_steps = outcome.error and outcome.error.steps
        return [format_reminder()] if outcome.may_be_applied or has_steps else []

    def _suggest_other_target(self, error: BaoBackupError | None) -> list[str]:
        """If the backup was unreadable in the target of --target-name, suggest another that has it."""
        unreadable = isinstance(error, StorageError | ArchiveError | StoredDiffersError)
        if (
            self.settings is None
            or self.proposal
            or self.choice.file
            or not (self.source.target_name and unreadable)
        ):
            return []
        choice = self.settings.choice
        key = choice.key.rpartition("/")[2] or LATEST
        suggestion = select_backups(self.source).describe_other_location(key, choice.before)
        return [f"next: {suggestion}"] if suggestion else []


def _check_files(choice: RestoreChoice) -> None:
    """Raise ConfigurationError for missing files, before a large backup is read."""
    for option, path in (("--token-file", choice.token_file), ("--ca-file", choice.ca_file)):
        if path is not None and not os.access(path, os.R_OK):
            why = f"{option} {redact_path(path)} is missing or unreadable"
            raise ConfigurationError(DOING, why, hint="check the file's path and permissions")
    require_key_files(choice.unseal_keys)
