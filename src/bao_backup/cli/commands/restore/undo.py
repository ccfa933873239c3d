"""The commands that a restore suggests: one that undoes it, and one that checks its outcome.

They repeat every option of the restore, except those that are listed here.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise

from bao_backup.cli.commands.restore.messages import CHECK_PREFIX, UNDO_NEEDS_PREFIX, UNDO_PREFIX
from bao_backup.cli.printed_commands import CommandLine, format_command
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice
from bao_backup.cli.selection.server_options import TOKEN_FILE
from bao_backup.core.catalog.names import display_id, is_encrypted, plain_key
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.host.file_names import FILE_PLACEHOLDER, is_descriptor_path, redact_path

#: Parameters that concern the restored backup, or only a single invocation.
_NOT_REPEATED = frozenset(
    {"key", "latest", "before", "file", "expect_sha256", "expect_version", "expect_cluster_id"}
    | {"yes", "output", "result", "verbose", "no_safety_backup", "initialize", "unseal_keys", "dry_run"}
)
#: Parameters that are printed with their resolved values, which may come from environment variables.
_RESOLVED = frozenset(
    {"config", "secrets", "target", "target_name", "credentials", "cluster", "identity_files", "trusted_keys"}
    | {"to", "allow_insecure", "ca_file", "server_name", "token_file"}
    | {"deadline", "state", "force", "accept_other_keys", "follow_leader", "encrypt_to"}
)
#: Options whose value is a path. It may be a pipe, or a file that the restore never opened.
_FILE_OPTIONS = frozenset(
    {"--identity", "--token-file", "--credentials", "--secrets", "--ca-file", "--trusted-key"}
)


def format_undo_instructions(
    source: ClusterSelection, choice: RestoreChoice, settings: RestoreSettings, safety_key: str, state: str
) -> list[str]:
    """Return the lines that explain how to undo the restore: its requirements, then the command.

    The command uses the same servers and options. The current token may be newer than the backup, in which
    case the restored data does not contain it.

    Args:
        source: the location of the restored backup.
        choice: the options of that restore.
        settings: the settings of that restore.
        safety_key: the key of the safety backup.
        state: the manager's folder, if it was given.
    """
    store_options = [*_store_options(source), *_identity_options(source)]
    needs: list[str] = []
    if is_encrypted(safety_key) and not source.identity_files:
        needs.append("the private key of a recipient: add --identity FILE")
    selector = ["--key", display_id(safety_key)]
    if settings.trusted_keys and not settings.signing_key and "--config" in store_options:
        cluster = f"{settings.namespace}/{settings.name}"
        file = plain_key(safety_key).rpartition("/")[2]  # `download` decrypts
        download = format_command(["download", *store_options, "--cluster", cluster, safety_key, file])
        needs.append(
            "the safety backup in a file (delete it afterwards),"
            f" because no trusted key signed it: {download}"
        )
        selector = ["--from", file]
    arguments = [*selector, *store_options, *_server_options(choice, settings)]
    arguments += _to_arguments({"--deadline": choice.deadline, "--state": state})
    if choice.force:  # the old data may have other unseal keys
        arguments.append("--force")
    if choice.accept_other_keys:
        arguments.append("--accept-other-keys")
    if choice.follow_leader:
        arguments.append("--follow-leader")
    for recipient in source.recipients:
        arguments += ["--encrypt-to", recipient]
    if settings.signing_key:  # an unsigned safety backup would be refused
        arguments += _trusted_key_options(source)
    arguments += _other_options()
    if choice.token_helper or str(choice.token_file).endswith(f"/{TOKEN_FILE}"):
        needs.append("a token that is valid after the restore: get one with bao login")
    elif token := choice.token_file or choice.token_variable:
        token_source = _display_path(token) if choice.token_file else token
        needs.append(f"a token that is valid after the restore: put it in {token_source}")
    if any(map(is_descriptor_path, arguments)):
        needs.append(f"each secret that came from a pipe again: pass it in place of {FILE_PLACEHOLDER}")
    return [*(UNDO_NEEDS_PREFIX + need for need in needs), UNDO_PREFIX + _format_restore_command(arguments)]


def format_find_out_command(
    source: ClusterSelection, choice: RestoreChoice, settings: RestoreSettings, key: str, former: str
) -> str:
    """Return the line that suggests `restore --find-out`, to compare the server with the backup.

    Args:
        source: the location of the backup.
        choice: the options of that restore.
        settings: the settings of that restore.
        key: the key of the backup.
        former: the key of the safety backup. Empty without one.
    """
    selector = ["--from", key] if settings.choice.file else ["--key", key]
    arguments = [
        *selector,
        *_to_arguments({"--former": former}),
        *_store_options(source),
        *_server_options(choice, settings),
    ]
    arguments += [
        *_trusted_key_options(source),
        *_identity_options(source),
        *_to_arguments({"--deadline": choice.deadline}),
    ]
    if choice.follow_leader:
        arguments.append("--follow-leader")
    return CHECK_PREFIX + _format_restore_command(["--find-out", *arguments, *_other_options()])


def _other_options() -> list[str]:
    """Return the remaining options of the current command line, for a suggested command to repeat.

    Omits the options that must not be repeated, and those that the caller adds with their resolved values.
    """
    line = CommandLine.current()
    return line.options(line.parameters - _NOT_REPEATED - _RESOLVED)


def _trusted_key_options(source: ClusterSelection) -> list[str]:
    return [argument for file in source.trusted_keys for argument in ("--trusted-key", str(file))]


def _identity_options(source: ClusterSelection) -> list[str]:
    return [argument for file in source.identity_files for argument in ("--identity", str(file))]


def _format_restore_command(arguments: Sequence[str]) -> str:
    """Format a `restore` command line, passing the value of each file option through `_display_path`."""
    displayed = (
        _display_path(argument) if previous in _FILE_OPTIONS else argument
        for previous, argument in pairwise(["", *arguments])
    )
    return format_command(["restore", *displayed])


def _display_path(name: object) -> str:
    """Return a path for a printed command, or a placeholder for a pipe that closes with this command."""
    return FILE_PLACEHOLDER if is_descriptor_path(str(name)) else redact_path(str(name))


def _server_options(choice: RestoreChoice, settings: RestoreSettings) -> list[str]:
    """Return the options that name the cluster, its servers and the login."""
    arguments = ["--cluster", f"{settings.namespace}/{settings.name}"]
    for address in choice.to:
        arguments += ["--to", address]
    if choice.allow_insecure:
        arguments.append("--allow-insecure")
    return arguments + _to_arguments(
        {
            "--ca-file": choice.ca_file,
            "--server-name": choice.server_name,
            "--token-file": choice.token_file,
        }
    )


def _to_arguments(options: Mapping[str, object]) -> list[str]:
    """Flatten {option: value} to command-line arguments, skipping empty values."""
    arguments: list[str] = []
    for name, value in options.items():
        if value:
            arguments += [name, str(value)]
    return arguments


def _store_options(source: ClusterSelection) -> Sequence[str]:
    """Return the options that select the store of the safety backup."""
    if source.config is not None and (source.target is None or source.config_is_explicit):
        return _to_arguments(
            {"--config": source.config, "--secrets": source.secrets, "--target-name": source.target_name}
        )
    return _to_arguments({"--target": source.target, "--credentials": source.credentials})
