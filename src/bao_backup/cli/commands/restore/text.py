"""The texts that a person reads before and after a restore."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import pairwise

from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.core.text import age_in_words, size_in_words, time_in_words
from bao_backup.file_names import PLACEHOLDER, ends_with_command, shown_name

_WIDTH = 16

#: The options of a printed command that name a file which the restore may not have needed, or a pipe.
_OF_FILES = frozenset(
    {"--identity", "--token-file", "--credentials", "--secrets", "--ca-file", "--trusted-key"}
)


def proposal_in_words(proposal: Proposal, now: datetime) -> list[str]:
    """Describe the current data and the backup that would overwrite it, one fact per line."""
    return [
        "This restore overwrites everything in",
        *(_pair(*pair) for pair in _overwritten(proposal)),
        "with the backup",
        *(_pair(*pair) for pair in _backup(proposal, now)),
        *_areas(proposal),
        *(f"warning: {one_line(warning)}" for warning in proposal.warnings),
        _first(proposal),
    ]


def _pair(name: str, value: str) -> str:
    return f"  {name:<{_WIDTH}} {one_line(value)}"


def _overwritten(proposal: Proposal) -> Iterator[tuple[str, str]]:
    leader, named = proposal.leader, f"{proposal.namespace}/{proposal.name}"
    yield "cluster", f"{named} ({leader.cluster_name})" if leader.cluster_name else named
    yield "cluster id", leader.cluster_id or "unknown"
    yield "leader", leader.address
    yield "nodes", proposal.nodes_in_words
    yield "version", leader.version or "unknown"
    yield "seal", proposal.seal.describe()
    yield "unseal keys", proposal.keys_in_words


def _backup(proposal: Proposal, now: datetime) -> Iterator[tuple[str, str]]:
    contents, receipt = proposal.contents, proposal.receipt
    yield "key", proposal.location
    if receipt is not None and receipt.taken is not None:
        yield "taken", f"{time_in_words(receipt.taken)}, {age_in_words(receipt.taken, now)}"
    else:
        modified = proposal.stored.modified
        yield "taken", f"unknown; stored {time_in_words(modified)}, {age_in_words(modified, now)}"
    yield "size", f"{size_in_words(contents.size)} ({contents.size} bytes)"
    yield "sha256", f"{contents.sha256}, verified just now"
    if receipt is not None:
        there = receipt.cluster
        yield "of cluster", f"{there.namespace}/{there.name}, id {there.id or 'unknown'}"
    yield "version", proposal.version or "unknown"
    yield "seal", contents.inventory.seal_in_words or "unknown"
    if contents.inventory.sealed_namespaces:
        yield "own seals", contents.inventory.sealed_namespaces_in_words
    yield "Raft index", str(contents.meta.index)
    inventory = contents.inventory
    yield "holds", f"{inventory.entries} entries, {size_in_words(inventory.size)}"


def _areas(proposal: Proposal) -> Iterator[str]:
    areas = sorted(proposal.contents.inventory.areas, key=lambda area: -area.size)
    width = max((len(str(area.entries)) for area in areas), default=0)
    for area in areas:
        yield f"  {'':<{_WIDTH}} {area.entries:>{width}} {area.name}, {size_in_words(area.size)}"


def _first(proposal: Proposal) -> str:
    sent = f"then the backup is sent to {proposal.path}"
    if proposal.safety:
        return f"First the old data is backed up to {proposal.safety}, {sent}."
    return (
        f"The old data is NOT backed up first: there is no way back. The backup is sent to {proposal.path}."
    )


# --- the way back ------------------------------------------------------------------------------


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
        needs.append("the way back needs the private key of a recipient: add --identity FILE")
    which = ["--key", safety_key]
    if settings.trusted_keys and not settings.signing_key and "--config" in place:
        cluster = f"{settings.namespace}/{settings.name}"
        file = safety_key.rpartition("/")[2]
        fetch = shlex.join(["bao-backup", "download", *place, "--cluster", cluster, safety_key, file])
        needs.append(f"the way back needs the backup in a file, since no trusted key signed it: {fetch}")
        which = ["--from", file]
    words = [*which, *place, *_server(choice, settings)]
    words += _options({"--deadline": choice.deadline, "--state": state})
    if choice.force:  # the old data may have other unseal keys
        words.append("--force")
    if choice.accept_other_keys:
        words.append("--accept-other-keys")
    words += ["--follow-leader"] * choice.follow_leader
    if token := choice.token_file or choice.token_variable:
        place_of_token = _file(token) if choice.token_file else token
        needs.append(f"the way back needs a token that the restored data knows: put it into {place_of_token}")
    elif choice.token_helper:
        needs.append("the way back needs a token that the restored data knows: give it to bao login")
    if any(map(ends_with_command, words)):
        needs.append(
            f"the way back needs each secret that came from a pipe again: give it in place of {PLACEHOLDER}"
        )
    return [*needs, f"the way back: {_command(words)}"]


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
    for file in source.trusted_keys:
        words += ["--trusted-key", str(file)]
    return f"find out: {_command(['--find-out', *words, *_identities(source)])}"


def _identities(source: ClusterSelection) -> list[str]:
    return [word for file in source.identity_files for word in ("--identity", str(file))]


def _command(words: Sequence[str]) -> str:
    named = (_file(word) if before in _OF_FILES else word for before, word in pairwise(["", *words]))
    return shlex.join(["bao-backup", "restore", *named])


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


def done_in_words(result: Result, done: CompletedRestore, back: Sequence[str], find_out: str) -> list[str]:
    """Describe a successful restore, its evidence, the next steps, and the way back. Stale standbys lead."""
    urgent = 1 if done.stale_standbys else 0
    return [
        *map(one_line, done.next_steps[:urgent]),
        f"{result.key} is restored: {done.leader.address} leads, and {done.evidence}",
        *(f"next: {step}" for step in done.next_steps[urgent:]),
        *[find_out] * urgent,
        *back,
    ]


def may_be_new_in_words(
    error: BaoBackupError, before: str, safety_key: str, back: Sequence[str], find_out: str
) -> list[str]:
    """Describe a failed restore after which the server may have the backup's data. The next step is first.

    Args:
        error: the error of the restore. Its hint says what to do.
        before: the name of the overwritten cluster, as the server reports it. May be empty.
        safety_key: the key of the safety backup. Empty without one.
        back: the commands that restore the old data.
        find_out: the command that finds out whose data the server has.
    """
    named = f" of the cluster {one_line(before)}" if before else ""
    kept = [f"the old data{named} is in {safety_key}, and the way back restores it"]
    return [f"next: {error.hint}", *(kept if safety_key else []), *back, find_out]
