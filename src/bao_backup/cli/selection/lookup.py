"""Opens the lookup that searches all targets of the selected document for a backup.

The lookup's hints, such as how to read from another target, are built from the current command line.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.printed_commands import CommandLine, CommandPart, format_command, has_pipe
from bao_backup.cli.selection.cluster import ClusterSelection, open_document, resolve_secrets_folder
from bao_backup.cli.selection.prune_credentials import deleting_as_prune, prune_location
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.name_matching import parse_backup_path
from bao_backup.core.catalog.names import display_id
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.listings import NamedTarget, TargetListings
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.host.file_names import FILE_PLACEHOLDER, may_be_secret, redact_path
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import credentials_for_commands, open_store_at


def open_lookup(
    source: ClusterSelection,
    selected: SelectedBackups,
    context: RunContext | None = None,
    *,
    tiers: bool = False,
) -> Lookup | None:
    """Return a lookup that searches all targets of the document, and start listing them.

    Return None if the document has only one target, or if the options select one. With `tiers`, the listings
    show which backups are archived.
    """
    spec = selected.spec
    if source.target_name or spec is None or not spec.secondaries:
        return None
    return _build_lookup(source, spec, selected, context, tiers=tiers)


def open_document_lookup(source: ClusterSelection, selected: SelectedBackups) -> Lookup | None:
    """Like `open_lookup`, but ignore --target-name, so that an error can suggest another target."""
    if source.config is None:
        return None
    with open_document(source.config, source.cluster) as document:
        spec = document.spec.backup
    return (
        _build_lookup(source, spec, selected, None, tiers=False)
        if spec is not None and spec.secondaries
        else None
    )


def _build_lookup(
    source: ClusterSelection,
    spec: BackupSpec,
    selected: SelectedBackups,
    context: RunContext | None,
    *,
    tiers: bool,
) -> Lookup:
    secrets = resolve_secrets_folder(source.config or Path(), source.secrets)
    prefix = selected.prefix

    def build_target(name: str) -> NamedTarget:
        target = spec.for_target(name).target
        folder = f"{secrets}/{target.credentials_secret}" if target.credentials_secret else ""
        location = BackupLocation(target=target, credentials=CredentialFiles(folder=folder), prefix=prefix)
        authoritative = name == PRIMARY or name in spec.fallback_names
        credentials = credentials_for_commands(location.credentials)
        recorder = DamageRecorder(
            target, lambda: selected.signing_key, credentials=credentials, target_name=name
        )
        prune = prune_location(source, spec.for_target(name), prefix)
        return NamedTarget(
            name, target, lambda: deleting_as_prune(open_store_at(location), prune), authoritative, recorder
        )

    clock = SystemClock()
    context = context or RunContext(clock, Cancellation(clock), LogReporter())
    targets = TargetListings([build_target(name) for name in spec.target_names], prefix, context, tiers=tiers)
    return Lookup(targets, selected.trusted, hints_for_current_command(source))


@dataclass(frozen=True)
class CommandLineHints:
    """The `LookupHints` of the command line: commands that the user can paste."""

    source: ClusterSelection
    line: CommandLine

    def read_from(self, target: str) -> str:
        """Suggest the same command with --target-name.

        Backup URLs become IDs, since a URL would still point to the original target.
        """
        line = CommandLine(tuple(map(_replace_url_with_id, self.line.without("target_name").parts)))
        words = line.with_options("--target-name", target)
        return f"to use the target {target}, {_format_run_hint(words)}"

    def restore_key(self, key: str) -> str:
        """Suggest the same restore with --key."""
        return self._rerun_hint("--key", key, without=("latest", "before", "expect_sha256"))

    def with_identity(self) -> str:
        """Suggest the same command with --identity."""
        return f"with the private key of a recipient in FILE, {self._rerun_hint('--identity', 'FILE')}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:
        """Suggest the `copy` command that repairs the backup in the target `into` from the target `source`.

        `decrypts` means that the copy must be decrypted, and so needs --identity. The command copies only
        this backup's slot, because `latest` trusts everything that is copied into the primary target.
        """
        selection = self.source
        slot = f"{backup.taken:%Y-%m-%dT%H:%M:%SZ}"
        arguments = ["copy", "--config", str(selection.config)]
        if selection.cluster:
            arguments += ["--cluster", selection.cluster]
        if selection.secrets:
            arguments += ["--secrets", redact_path(selection.secrets)]
        for key_file in selection.trusted_keys:
            arguments += ["--trusted-key", str(key_file)]
        if source != PRIMARY:
            arguments += ["--target-name", source]
        arguments += ["--into", into, "--since", slot, "--until", slot]
        if decrypts:
            files = [str(file) for file in selection.identity_files if not may_be_secret(file)] or ["FILE"]
            for file in files:
                arguments += ["--identity", file]
        return f"to repair it, {_format_run_hint(arguments)}"

    def _rerun_hint(self, *options: str, without: Sequence[str] = ()) -> str:
        """Suggest the same command with additional options, for the same target."""
        name = self.source.target_name
        target_option = ("--target-name", name) if name else ()
        return _format_run_hint(
            self.line.without("target_name", *without).with_options(*target_option, *options)
        )


def _replace_url_with_id(part: CommandPart) -> CommandPart:
    path = parse_backup_path(part.words[-1])
    if part.parameter not in {"", "key"} or "://" not in path:
        return part
    return part._replace(words=(*part.words[:-1], display_id(path)))


def _format_run_hint(words: Sequence[str]) -> str:
    pipe_note = f"give each pipe again in place of {FILE_PLACEHOLDER}, and " if has_pipe(words) else ""
    return f"{pipe_note}run: {format_command(words)}"


def hints_for_current_command(source: ClusterSelection) -> CommandLineHints:
    """Return the hints for the running command."""
    return CommandLineHints(source, CommandLine.current())
