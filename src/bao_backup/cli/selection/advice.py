"""Prints commands for another target, built from the command line that ran."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bao_backup.cli.printed_commands import CommandLine, Part, format_command, has_pipe
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import short_name
from bao_backup.core.catalog.spellings import backup_path
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.file_names import PLACEHOLDER, may_be_secret, shown_name


@dataclass(frozen=True)
class CommandAdvice:
    """The `Advice` for a person at the command line."""

    source: ClusterSelection
    line: CommandLine

    def read_from(self, target: str) -> str:
        """The same command with --target-name, and with IDs in place of URLs, which name a store."""
        line = CommandLine(tuple(map(_with_id_for_url, self.line.without("target_name").parts)))
        words = line.with_options("--target-name", target)
        return f"to use the target {target}, {_run(words)}"

    def restore_key(self, key: str) -> str:
        """The same restore with --key."""
        return self._with("--key", key, without=("latest", "before"))

    def with_identity(self) -> str:
        """The same command with --identity."""
        return f"with the private key of a recipient in FILE, {self._with('--identity', 'FILE')}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:
        """The `copy` of this slot alone: `latest` trusts all that a copy brings into the primary target."""
        given, slot = self.source, f"{backup.taken:%Y-%m-%dT%H:%M:%SZ}"
        words = ["copy", "--config", str(given.config)]
        words += ["--cluster", given.cluster] if given.cluster else []
        words += ["--secrets", shown_name(given.secrets)] if given.secrets else []
        words += [word for file in given.trusted_keys for word in ("--trusted-key", str(file))]
        words += ["--target-name", source] if source != PRIMARY else []
        words += ["--into", into, "--since", slot, "--until", slot]
        if decrypts:
            files = [str(file) for file in given.identity_files if not may_be_secret(file)] or ["FILE"]
            words += [word for file in files for word in ("--identity", file)]
        return f"to repair it, {_run(words)}"

    def _with(self, *options: str, without: Sequence[str] = ()) -> str:
        """Ask to run the same command with further options, in the same target."""
        picked = ("--target-name", name) if (name := self.source.target_name) else ()
        return _run(self.line.without("target_name", *without).with_options(*picked, *options))


def _with_id_for_url(part: Part) -> Part:
    path = backup_path(part.words[-1])
    if part.parameter not in {"", "key"} or "://" not in path:
        return part
    return part._replace(words=(*part.words[:-1], short_name(path)))


def _run(words: Sequence[str]) -> str:
    again = f"give each pipe again in place of {PLACEHOLDER}, and " if has_pipe(words) else ""
    return f"{again}run: {format_command(words)}"


def advice_for(source: ClusterSelection) -> CommandAdvice:
    """The advice for the command that runs."""
    return CommandAdvice(source, CommandLine.current())
