"""Runs a command once for each target of the document, and joins its answers."""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import msgspec

from bao_backup.blocking import within
from bao_backup.cli.notifications import announce, announce_targets, announced_result
from bao_backup.cli.selection.cluster import ClusterSelection, open_document
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.executor.runner import LOAD_SECONDS, leave_result
from bao_backup.terminal.output import collecting_json, print_error, print_json, write_out
from bao_backup.terminal.warnings import collected_warnings, warnings_about

Command = Callable[..., Any]
#: Whether the command with these options is for a secondary target, which has this configuration.
Applies = Callable[[Mapping[str, Any], BackupSpec], bool]


def each_target(applies: Applies = lambda _options, _there: True) -> Callable[[Command], Command]:
    """Decorate a command that takes `source` and `output`, directly above its function.

    Its JSON keeps its form. The exit code and the result are those of the first target that failed.
    """

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def run(*arguments: Any, source: ClusterSelection, **options: Any) -> Any:
            names = _read_names(source, lambda there: applies(options, there))
            once = functools.partial(command, *arguments)
            if names == []:
                announce_targets([PRIMARY])
            return _run_each(once, source, options, names) if names else once(source=source, **options)

        return run

    return decorate


def secondary_names(
    source: ClusterSelection, applies: Callable[[BackupSpec], bool] = lambda _there: True
) -> list[str]:
    """The secondary targets that a command covers: none if its options pick one target."""
    return _read_names(source, applies) or []


def _read_names(source: ClusterSelection, applies: Callable[[BackupSpec], bool]) -> list[str] | None:
    """As `secondary_names`, but None unless a document was read."""
    config = source.config
    if config is None or source.target is not None or source.target_name:
        return None

    def read() -> list[str]:
        with open_document(config, source.cluster) as document:
            backup = document.spec.backup
            return [t.name for t in backup.secondary_targets if applies(backup.at(t.name))] if backup else []

    # The command reports a document that cannot be read.
    with suppress(BaoBackupError, TimeoutError):
        return within(LOAD_SECONDS, read)
    return None


def _run_each(command: Command, source: ClusterSelection, options: dict[str, Any], names: list[str]) -> int:
    answers: dict[str, Any] = {}
    results: dict[str, Result] = {}
    announce_targets([PRIMARY, *names], results)
    first_code, first_result, result_file = 0, None, options.get("result")
    for name in (PRIMARY, *names):
        if options["output"] != "json":
            write_out(f"{'' if name == PRIMARY else chr(10)}target {name}:")
        started, stopped = datetime.now(UTC), False
        before = announced_result()
        with collecting_json() as printed, warnings_about("" if name == PRIMARY else name):
            try:
                code = command(source=replace(source, target_name=name), **options) or 0
            except BaoBackupError as error:
                code, stopped = print_error(error, verbose=False), error.reason == InterruptedRunError.reason
                announce(failed(error, started=started, finished=datetime.now(UTC)))
                printed[:] = printed or [{"reason": error.reason, "message": error.message}]
        answers[name] = msgspec.json.decode(msgspec.json.encode(printed[0])) if printed else {}
        if (own := announced_result()) is not None and own is not before:
            results[name] = own
        if not first_code and (result := announced_result()) and result.exit_code:
            first_result = result  # `verify` tells of damage that it passed over, and exits with 0
        if code and not first_code:
            first_code, first_result = code, announced_result()
            options = options | ({"result": None} if "result" in options else {})
        if stopped:
            break
    if result := first_result or announced_result():
        # A later target's warnings belong to the result, too.
        warnings = tuple(dict.fromkeys((*result.warnings, *collected_warnings())))
        announce(joined := msgspec.structs.replace(result, warnings=warnings))
        if result_file is not None and warnings != result.warnings:
            leave_result(result_file, joined)
    if options["output"] == "json":
        print_json(_joined(answers))
    return first_code


def _joined(answers: dict[str, Any]) -> Any:
    """An object with those of the secondary targets in it; or one list, whose entries name their target."""
    if not any(isinstance(each, list) for each in answers.values()):
        return {**answers.pop(PRIMARY), "secondaryTargets": answers}
    lists = {name: each if isinstance(each, list) else [each] for name, each in answers.items()}
    return [{**entry, "target": name} for name, entries in lists.items() for entry in entries]
