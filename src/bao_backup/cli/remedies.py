"""Completes the commands that findings name, for the cluster and the manager that they are about."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from bao_backup.cli.printed_commands import PROGRAM, CommandLine, Part
from bao_backup.cli.program import program
from bao_backup.core.health.finding import Finding, with_commands
from bao_backup.file_names import absolute_name, shown_name

#: The options that select a manager, with their parameters.
_PARAMETERS = {
    "--config": "config",
    "--secrets": "secrets",
    "--state": "state",
    "--notify-file": "notify_file",
    "--kubernetes": "kubernetes",
    "--kubeconfig": "kubeconfig",
    "--context": "kube_context",
}


class RemedyCompleter:
    """The `CompleteCommands` of the command line. Any thread may call it."""

    def __init__(self, selection: CommandLine) -> None:
        # A finding names its own cluster and target.
        self._parts = selection.without("cluster", "target_name").parts

    @classmethod
    def of_manager(cls, options: Mapping[str, str]) -> RemedyCompleter:
        """For the manager that these options select. A flag has the empty value."""
        known = ((name, value) for name, value in options.items() if name in _PARAMETERS)
        parts = (Part(_PARAMETERS[name], (name, value) if value else (name,)) for name, value in known)
        return cls(CommandLine(tuple(parts)))

    @classmethod
    def of_command(cls, config: Path | None) -> RemedyCompleter:
        """For the command that runs. Its message is read elsewhere, without cron's folder and variables."""
        typed = CommandLine.current()
        parts = tuple(part for part in typed.parts if part.parameter)
        if config is not None and "target" not in typed.parameters and str(config) != "-":
            document = Part("config", ("--config", shown_name(absolute_name(config))))
            parts = (document, *(part for part in parts if part.parameter != "config"))
        return cls(CommandLine(parts))

    def __call__(self, text: str, cluster: str) -> str:
        """The text with complete commands. `cluster` is NAMESPACE/NAME, or empty."""
        if f"{PROGRAM} " not in text:
            return text
        from bao_backup.cli.hints import HintCompleter  # it loads the commands that the text names

        chosen = (Part("cluster", ("--cluster", cluster)),) if cluster else ()
        return HintCompleter(program, (), CommandLine((*self._parts, *chosen)))(text)

    def findings(self, findings: Iterable[Finding], cluster: str = "") -> tuple[Finding, ...]:
        """The findings of one cluster, or of the manager, with complete commands."""
        return tuple(with_commands(finding, cluster, self) for finding in findings)


def path_options(paths: Mapping[str, Path | None]) -> dict[str, str]:
    """The options that have a path, with paths that work from any folder."""
    return {name: shown_name(absolute_name(path)) for name, path in paths.items() if path}
