"""Completes the commands in findings with the options that select their cluster and manager."""

from collections.abc import Iterable, Mapping
from pathlib import Path

from bao_backup.cli.printed_commands import PROGRAM, CommandLine, CommandPart
from bao_backup.cli.program import program
from bao_backup.core.health.finding import Finding, with_completed_commands
from bao_backup.host.file_names import absolute_unless_secret, redact_path

#: The options that select a manager, with their parameters.
_MANAGER_OPTIONS = {
    "--config": "config",
    "--secrets": "secrets",
    "--state": "state",
    "--notify-file": "notify_file",
    "--kubernetes": "kubernetes",
    "--kubeconfig": "kubeconfig",
    "--context": "kube_context",
}


class RemedyCompleter:
    """Adds the options that select a cluster to the commands in a finding's remedy.

    This implements `CompleteCommands` for the command line. Any thread may call it.
    """

    def __init__(self, selection: CommandLine) -> None:
        # A finding names its own cluster and target.
        self._parts = selection.without("cluster", "target_name").parts

    @classmethod
    def for_manager(cls, options: Mapping[str, str]) -> RemedyCompleter:
        """Create a completer for the manager that these options select. A flag has the value ""."""
        parts = []
        for name, value in options.items():
            if name in _MANAGER_OPTIONS:
                words = (name, value) if value else (name,)
                parts.append(CommandPart(_MANAGER_OPTIONS[name], words))
        return cls(CommandLine(tuple(parts)))

    @classmethod
    def for_current_command(cls, config: Path | None) -> RemedyCompleter:
        """Create a completer from the options of the running command.

        --config is made explicit and absolute: the message is read without cron's working directory and
        environment.
        """
        current = CommandLine.current()
        parts = tuple(part for part in current.parts if part.parameter)
        if config is not None and "target" not in current.parameters and str(config) != "-":
            document = CommandPart("config", ("--config", redact_path(absolute_unless_secret(config))))
            parts = (document, *(part for part in parts if part.parameter != "config"))
        return cls(CommandLine(parts))

    def __call__(self, text: str, cluster: str) -> str:
        """Complete the commands in the text. `cluster` is NAMESPACE/NAME, or empty."""
        if f"{PROGRAM} " not in text:
            return text
        from bao_backup.cli.hint_completion import HintCompleter  # it loads the commands that the text names

        cluster_option = (CommandPart("cluster", ("--cluster", cluster)),) if cluster else ()
        return HintCompleter(program, (), CommandLine((*self._parts, *cluster_option)))(text)

    def complete_findings(self, findings: Iterable[Finding], cluster: str = "") -> tuple[Finding, ...]:
        """Complete the commands in the findings of one cluster, or of the manager."""
        return tuple(with_completed_commands(finding, cluster, self) for finding in findings)


def path_options(paths: Mapping[str, Path | None]) -> dict[str, str]:
    """Return the path options that are set, with absolute paths."""
    return {name: redact_path(absolute_unless_secret(path)) for name, path in paths.items() if path}
