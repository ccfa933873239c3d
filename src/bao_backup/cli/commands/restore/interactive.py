"""A restore that the user starts from the command line, and confirms."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.cli.commands.restore.messages import (
    done_in_words,
    init_done_in_words,
    init_proposal_in_words,
    may_be_new_in_words,
    proposal_in_words,
    question_for,
)
from bao_backup.cli.commands.restore.request import RestoreOrder
from bao_backup.cli.commands.restore.undo import find_out, way_back
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import advice_for
from bao_backup.cli.selection.restore import (
    DOING,
    RestoreChoice,
    check_choice,
    settings_of,
    with_server_of_shell,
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
from bao_backup.file_names import shown_name
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.catalog.hints import Advice
from bao_backup.flows.restore.initialize import CheckKeys
from bao_backup.terminal.confirm import ask, is_terminal
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter

_NEW_SERVERS = "if the servers are new and not initialised, add --init, which needs no login"


@dataclass
class PersonOrder(RestoreOrder):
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
    seen: tuple[str, ...] = ()
    locks: RestoreLocks | None = field(default=None, repr=False)

    @property
    def advice(self) -> Advice:
        return advice_for(self.source)

    def key_check(self, reporter: ScopedReporter) -> CheckKeys | None:
        if not self.choice.unseal_keys:
            return None
        return partial(check_unseal_keys, self.choice.unseal_keys, reporter)

    def load(self) -> RestoreSettings:
        check_choice(self.choice)
        if not (self.yes or self.dry_run or is_terminal()):
            hint = "confirm with --yes, or see what would happen with --dry-run"
            raise ConfigurationError(DOING, "there is no terminal to ask for confirmation", hint=hint)
        self.choice = with_server_of_shell(self.source, self.choice, without_login=_NEW_SERVERS)
        self.settings = replace(settings_of(self.source, self.choice), unattended=self.yes)
        _check_files(self.choice)
        self._check_manager(self.settings)
        return self.settings

    def _check_manager(self, settings: RestoreSettings) -> None:
        """Fail early if the manager on this machine is working on the cluster."""
        overwritten = RestoreTarget(
            settings.namespace,
            settings.name,
            settings.bao.connection.addresses,
            by_name=bool(settings.uid) and not self.choice.to,
        )
        if self.state_given:
            from bao_backup.cli.commands.manager.database import open_state

            open_state(self.state).close()
        self.locks = RestoreLocks(self.state, overwritten)
        if not self.locks.check() and self.state_given:
            print_message(f"no lock is needed: the manager in {self.state} does not manage this cluster")

    def agree(self, proposal: Proposal, stop: Cancellation, reporter: ScopedReporter) -> None:
        stop.raise_if_cancelled()
        self.proposal = proposal
        now = datetime.now(UTC)
        lines = (
            init_proposal_in_words(proposal, now, verbose=self.verbose)
            if isinstance(proposal, InitProposal)
            else proposal_in_words(proposal, now, verbose=self.verbose)
        )
        for line in lines:
            reporter.report(line)
        self.seen = proposal.warnings
        if self.yes or self.dry_run:
            return
        cluster = f"{proposal.namespace}/{proposal.name}"
        doing = f"restore {cluster}"
        hint = "nothing was changed"
        try:
            with reporter.aside(), stop.paused():
                confirmed = ask(question_for(cluster), {cluster, proposal.name, "yes"}, stop)
        except InterruptedRunError as error:
            raise InterruptedRunError(doing, error.why, hint=hint) from error
        if not confirmed:
            raise ConfigurationError(doing, "the restore was not confirmed", hint=hint)

    @contextmanager
    def hold(self) -> Iterator[None]:
        if self.locks is None:
            yield
            return
        with self.locks.hold(datetime.now(UTC)):
            yield

    def record(self, ended: RestoreOutcome) -> Sequence[str]:
        return self.locks.record_warnings(ended.result) if self.locks else ()

    def ending(self, ended: RestoreOutcome) -> list[str]:
        safety_key = ended.result.safety_key
        error = ended.error
        if self.settings is None:
            return []
        if self.choice.initialize:  # its errors already describe the server's state
            completed = ended.restored
            return (
                init_done_in_words(completed)
                if isinstance(completed, CompletedInit)
                else self._other_target(error)
            )
        undo_lines: list[str] = []
        if safety_key:
            state = str(self.state) if self.state_given else ""
            undo_lines = way_back(self.source, self.choice, self.settings, safety_key, state)
        find_out_line = find_out(self.source, self.choice, self.settings, ended.result.key, safety_key)
        if ended.restored is not None:
            return done_in_words(ended.restored, undo_lines, find_out_line, verbose=self.verbose)
        if error is not None and ended.may_be_new:
            old_cluster_name = self.proposal.leader.cluster_name if self.proposal is not None else ""
            return may_be_new_in_words(error, old_cluster_name, safety_key, undo_lines, find_out_line)
        if not safety_key:
            return self._other_target(error)
        return [f"nothing was restored; the safety backup is {safety_key}"]

    def _other_target(self, error: BaoBackupError | None) -> list[str]:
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
        holder = select_backups(self.source).describe_holder(key, choice.before)
        return [f"next: {holder}"] if holder else []


def _check_files(choice: RestoreChoice) -> None:
    """Raise ConfigurationError for missing files, before a large backup is read."""
    for option, path in (("--token-file", choice.token_file), ("--ca-file", choice.ca_file)):
        if path is not None and not os.access(path, os.R_OK):
            why = f"{option} {shown_name(path)} is missing or unreadable"
            raise ConfigurationError(DOING, why, hint="check the file's path and permissions")
    require_key_files(choice.unseal_keys)
