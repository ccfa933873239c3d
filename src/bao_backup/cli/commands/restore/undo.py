"""The commands that a restore prints: the one that undoes it, and the one that finds out its outcome.

Both repeat every option of the restore, except those that are listed here.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from bao_backup.cli.commands.restore.messages import TO_CHECK, TO_UNDO, UNDOING_NEEDS
from bao_backup.cli.printed_commands import CommandLine, format_command
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice
from bao_backup.core.catalog.names import is_encrypted, short_name
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.file_names import PLACEHOLDER, ends_with_command, shown_name

#: Parameters that are about the restored backup, or about one call alone.
_NOT_REPEATED = frozenset(
    {"key", "latest", "before", "file", "expect_sha256", "expect_version", "expect_cluster_id"}
    | {"yes", "output", "result", "verbose", "no_safety_backup", "initialize", "unseal_keys", "dry_run"}
)
#: Parameters that are printed with the values that the restore used: variables may have given them.
_RESOLVED = frozenset(
    {"config", "secrets", "target", "target_name", "credentials", "cluster", "identity_files", "trusted_keys"}
    | {"to", "allow_insecure", "ca_file", "server_name", "token_file"}
    | {"deadline", "state", "force", "accept_other_keys", "follow_leader", "encrypt_to"}
)
#: The options of a printed command that name a file which the restore may not have needed, or a pipe.
_OF_FILES = frozenset(
    {"--identity", "--token-file", "--credentials", "--secrets", "--ca-file", "--trusted-key"}
)


def way_back(
    source: ClusterSelection, choice: RestoreChoice, settings: RestoreSettings, safety_key: str, state: str
) -> list[str]:
    """The command line that restores the data from before, after what it needs, one per line.

    It uses the same servers and options. The present token may be newer than the backup: then the restored
    data does not contain it.

    Args:
        source: the location of the restored backup.
        choice: the options of that restore.
        settings: the settings of that restore.
        safety_key: the key of the safety backup.
        state: the manager's folder, if it was given.
    """
    place, needs = [*_place(source), *_identities(source)], list[str]()
    if is_encrypted(safety_key) and not source.identity_files:
        needs.append("the private key of a recipient: add --identity FILE")
    which = ["--key", short_name(safety_key)]
    if settings.trusted_keys and not settings.signing_key and "--config" in place:
        cluster = f"{settings.namespace}/{settings.name}"
        file = safety_key.rpartition("/")[2]
        fetch = format_command(["download", *place, "--cluster", cluster, safety_key, file])
        needs.append(f"the safety backup in a file, because no trusted key signed it: {fetch}")
        which = ["--from", file]
    words = [*which, *place, *_server(choice, settings)]
    words += _options({"--deadline": choice.deadline, "--state": state})
    if choice.force:  # the old data may have other unseal keys
        words.append("--force")
    if choice.accept_other_keys:
        words.append("--accept-other-keys")
    words += ["--follow-leader"] * choice.follow_leader
    words += [word for recipient in source.recipients for word in ("--encrypt-to", recipient)]
    if settings.signing_key:  # an unsigned safety backup would be refused
        words += _trusted_keys(source)
    words += _other_options()
    if token := choice.token_file or choice.token_variable:
        place_of_token = _file(token) if choice.token_file else token
        needs.append(f"a token that is valid after the restore: put it in {place_of_token}")
    elif choice.token_helper:
        needs.append("a token that is valid after the restore: get one with bao login")
    if any(map(ends_with_command, words)):
        needs.append(f"each secret that came from a pipe again: pass it in place of {PLACEHOLDER}")
    return [*(UNDOING_NEEDS + need for need in needs), TO_UNDO + _command(words)]


def find_out(
    source: ClusterSelection, choice: RestoreChoice, settings: RestoreSettings, key: str, former: str
) -> str:
    """The command line that compares the server with the backup afterwards.

    Args:
        source: the location of the backup.
        choice: the options of that restore.
        settings: what it worked with.
        key: the key of the backup.
        former: the key of the safety backup. Empty without one.
    """
    which = ["--from", key] if choice.file is not None else ["--key", key]
    words = [*which, *_options({"--former": former}), *_place(source), *_server(choice, settings)]
    words += [*_trusted_keys(source), *_identities(source), *_options({"--deadline": choice.deadline})]
    words += ["--follow-leader"] * choice.follow_leader
    return TO_CHECK + _command(["--find-out", *words, *_other_options()])


def _other_options() -> list[str]:
    line = CommandLine.current()
    return line.options(line.parameters - _NOT_REPEATED - _RESOLVED)


def _trusted_keys(source: ClusterSelection) -> list[str]:
    return [word for file in source.trusted_keys for word in ("--trusted-key", str(file))]


def _identities(source: ClusterSelection) -> list[str]:
    return [word for file in source.identity_files for word in ("--identity", str(file))]


def _command(words: Sequence[str]) -> str:
    named = (_file(word) if before in _OF_FILES else word for before, word in pairwise(["", *words]))
    return format_command(["restore", *named])


def _file(name: object) -> str:
    """A file's name for a printed command. The pipe of a process substitution ends with this command."""
    return PLACEHOLDER if ends_with_command(str(name)) else shown_name(str(name))


def _server(choice: RestoreChoice, settings: RestoreSettings) -> list[str]:
    """The options that name the cluster, its servers and the login."""
    words = ["--cluster", f"{settings.namespace}/{settings.name}"]
    for address in choice.to:
        words += ["--to", address]
    words += ["--allow-insecure"] * choice.allow_insecure
    return words + _options(
        {
            "--ca-file": choice.ca_file,
            "--server-name": choice.server_name,
            "--token-file": choice.token_file,
        }
    )


def _options(given: Mapping[str, object]) -> list[str]:
    return [word for name, value in given.items() if value for word in (name, str(value))]


def _place(source: ClusterSelection) -> Sequence[str]:
    """The options for the store of the safety backup."""
    if source.config is not None and (source.target is None or source.config_by_hand):
        secrets = ["--secrets", str(source.secrets)] if source.secrets is not None else []
        return ["--config", str(source.config), *secrets, *_options({"--target-name": source.target_name})]
    folder = ["--credentials", str(source.credentials)] if source.credentials is not None else []
    return ["--target", source.target, *folder] if source.target else folder
