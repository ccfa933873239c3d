"""Runs a command once for each target of the document, and merges the output."""

import functools
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec

from bao_backup.cli.notifications import record_run_result, record_run_targets, recorded_run_result
from bao_backup.cli.selection.cluster import ClusterSelection, open_document
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.executor.runner import SETTINGS_LOAD_TIMEOUT, save_result
from bao_backup.host.blocking import call_with_timeout
from bao_backup.terminal.output import collecting_json, print_error, print_json, write_out
from bao_backup.terminal.warnings import collected_warnings, warnings_for_target

Command = Callable[..., Any]
#: Decides from a command's options and a secondary target's spec whether the command covers that target.
TargetFilter = Callable[[Mapping[str, Any], BackupSpec], bool]


def for_each_target(applies: TargetFilter = lambda _options, _spec: True) -> Callable[[Command], Command]:
    """Return a decorator that runs a command for the primary target and each applicable secondary one.

    Apply it directly above the function, which must take `source` and `output`. The JSON output keeps its
    shape. The exit code and the result are those of the first target that failed.
    """

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def run(*arguments: Any, source: ClusterSelection, **options: Any) -> Any:
            names = _read_secondary_names(source, lambda spec: applies(options, spec))
            run_once = functools.partial(command, *arguments)
            if names == []:
                record_run_targets([PRIMARY])
            return (
                _run_for_targets(run_once, source, options, names)
                if names
                else run_once(source=source, **options)
            )

        return run

    return decorate


def _read_secondary_names(
    source: ClusterSelection, applies: Callable[[BackupSpec], bool]
) -> list[str] | None:
    """Return the names of the document's secondary targets for which `applies` is true.

    Return None if there is no document, if it cannot be read, or if the options select a single target.
    """
    config = source.config
    if config is None or source.target is not None or source.target_name:
        return None

    def read() -> list[str]:
        with open_document(config, source.cluster) as document:
            backup = document.spec.backup
            if backup is None:
                return []
            return [
                target.name for target in backup.secondary_targets if applies(backup.for_target(target.name))
            ]

    # The command reports a document that cannot be read.
    with suppress(BaoBackupError, TimeoutError):
        return call_with_timeout(SETTINGS_LOAD_TIMEOUT, read)
    return None


def _run_for_targets(
    command: Command, source: ClusterSelection, options: dict[str, Any], names: list[str]
) -> int:
    """Run the command for the primary target and for `names`. Return the first non-zero exit code, or 0."""
    outputs: dict[str, Any] = {}
    results: dict[str, Result] = {}
    record_run_targets([PRIMARY, *names], results)
    first_code = 0
    first_result = None
    result_file = options.get("result")
    for name in (PRIMARY, *names):
        if options["output"] != "json":
            separator = "" if name == PRIMARY else "\n"
            write_out(f"{separator}target {name}:")
        started = datetime.now(UTC)
        interrupted = False
        previous_result = recorded_run_result()
        with collecting_json() as printed, warnings_for_target("" if name == PRIMARY else name):
            try:
                code = command(source=replace(source, target_name=name), **options) or 0
            except BaoBackupError as error:
                code = print_error(error, verbose=False)
                interrupted = error.reason == InterruptedRunError.reason
                record_run_result(build_failure_result(error, started=started, finished=datetime.now(UTC)))
                printed[:] = printed or [{"reason": error.reason, "message": error.message}]
        outputs[name] = msgspec.json.decode(msgspec.json.encode(printed[0])) if printed else {}
        result = recorded_run_result()
        if result is not None and result is not previous_result:
            results[name] = result
        if not first_code and result and result.exit_code:
            first_result = result  # `verify` reports damaged backups that it skipped, but exits with 0
        if code and not first_code:
            first_code = code
            first_result = result
            if "result" in options:
                options = options | {"result": None}  # later targets must not overwrite the failure
        if interrupted:
            break
    if final_result := first_result or recorded_run_result():
        _record_with_all_warnings(final_result, result_file)
    if options["output"] == "json":
        print_json(_merge_outputs(outputs))
    return first_code


def _record_with_all_warnings(result: Result, result_file: Path | None) -> None:
    """Record the result with the warnings of all targets, and rewrite its file if that adds any."""
    warnings = tuple(dict.fromkeys((*result.warnings, *collected_warnings())))
    merged = msgspec.structs.replace(result, warnings=warnings)
    record_run_result(merged)
    if result_file is not None and warnings != result.warnings:
        save_result(result_file, merged)


def _merge_outputs(outputs: dict[str, Any]) -> Any:
    """Merge the JSON outputs of all targets into one document.

    Objects are nested under `secondaryTargets` in the primary target's object. Lists are concatenated, and
    each entry gets a `target` field.
    """
    if not any(isinstance(output, list) for output in outputs.values()):
        return {**outputs.pop(PRIMARY), "secondaryTargets": outputs}
    lists = {name: output if isinstance(output, list) else [output] for name, output in outputs.items()}
    return [{**entry, "target": name} for name, entries in lists.items() for entry in entries]
