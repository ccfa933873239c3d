"""Checks the age encryption of backups: the target's recipients, and the identities that decrypt them.

Identities are tested on a probe for each recipient, and on the beginning of stored backups.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, is_encrypted
from bao_backup.core.catalog.plaintext import PlaintextRule, judge_encryption, plaintext_refusal
from bao_backup.core.check.identities import IdentityTrial, evaluate_identities
from bao_backup.core.check.report import (
    CheckLine,
    LineState,
    failed_line,
    passed_line,
    skipped_line,
    warning_line,
)
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.formatting import format_count
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_small
from bao_backup.flows.transfer.age import (
    MAX_HEADER_BYTES,
    as_identities,
    can_decrypt,
    decrypt,
    no_matching_identity_error,
)
from bao_backup.flows.verify.reader import read_chunks
from bao_backup.flows.verify.source import open_source
from bao_backup.ports import Store
from bao_backup.ports.keys import Identity

#: The store, and its backups, the newest first. None: they could not be listed.
StoreListing = tuple[Store, Sequence[StoredBackup]] | None
#: The header, and the first block of 64 KiB with its nonce and tag.
_HEAD_BYTES = MAX_HEADER_BYTES + 65 * 1024


def evaluate_recipients(
    recipients: Sequence[str], rule: PlaintextRule, listing: StoreListing
) -> Iterator[CheckLine]:
    """Report whether new backups will be encrypted, and point out a mismatch with the stored backups.

    The line fails if `rule` would refuse a backup. Yields nothing for a target that does not use encryption.
    """
    backups = listing[1] if listing else ()
    plain_count = sum(not is_encrypted(backup.key) for backup in backups if backup.good)
    if not recipients:
        if listing and (refusal := plaintext_refusal(rule, backups)):
            yield failed_line("recipients", refusal)
        elif judge_encryption(backups).is_in_use:
            message = (
                "the newest backup in this target is encrypted, but a new one would be stored in plaintext"
            )
            yield warning_line(
                "recipients", message, "set encryption.recipients in the target, or give --encrypt-to"
            )
        return
    message = f"backups are encrypted to {format_count(len(recipients), 'recipient')}"
    remedy = ""
    if len(recipients) == 1:
        remedy = "add a second recipient: if the only identity is lost, so is every backup"
    if plain_count:
        message += f"; {plain_count} stored in plaintext will remain unencrypted"
    yield passed_line("recipients", message, remedy)


def check_identities(
    recipients: Sequence[str],
    other_targets: Mapping[str, Sequence[str]],
    listing: StoreListing,
    context: RunContext,
) -> Iterator[CheckLine]:
    """Test what each age identity in `context` can decrypt, and yield the resulting check lines.

    Each identity is tested against this target's `recipients`, and against the beginning of the newest and
    the oldest encrypted backup. `other_targets` has the recipients of the cluster's other targets, by target
    name.
    """
    keys = _newest_and_oldest_encrypted(listing)
    if not recipients and not keys:
        yield skipped_line("identity", "this target has no recipients, and no encrypted backup was found")
        return
    try:
        heads = {key: _read_head(listing[0], key) for key in keys} if listing else {}
    except StorageError as error:
        yield failed_line("identity", error)
        return
    trials = [
        IdentityTrial(
            name=identity.name,
            recipients=tuple(recipient for recipient in recipients if can_decrypt([identity], [recipient])),
            backup=next((key for key in keys if _decrypts_head(identity, heads[key])), ""),
            other_targets=tuple(
                name
                for name, their_recipients in other_targets.items()
                if can_decrypt([identity], their_recipients)
            ),
            problems=identity.problems,
            hint=identity.hint,
        )
        for identity in as_identities(context.identities)
    ]
    lines = list(evaluate_identities(trials, recipients))
    if listing and keys and all(trial.backup != keys[0] for trial in trials):
        lines = _add_newest_backup_failure(lines, listing[0], keys[0], context)
    yield from lines


def _add_newest_backup_failure(
    lines: list[CheckLine], store: Store, key: str, context: RunContext
) -> list[CheckLine]:
    """Return the identities' check `lines`, with a failure because none decrypted the newest backup.

    A restore of `latest` would fail, so the check does, too. The backup at `key` is read again with the
    regular reader, whose error distinguishes damage from a wrong key. With several identities, the failure is
    an additional line. With only one, it replaces that identity's line, unless that line has already failed.
    """
    try:
        with closing(read_chunks(open_source(store, store.head(key), context))) as chunks:
            next(chunks, None)
    except InterruptedRunError:
        raise
    except BaoBackupError as error:
        if len(context.identities) > 1:
            return [*lines, failed_line("newest backup", error)]
        if lines[0].state is not LineState.FAILED:
            return [failed_line(lines[0].name, error), *lines[1:]]
    return lines


def check_drill_identities(
    identities: Sequence[object], recipients: Sequence[str], listing: StoreListing
) -> CheckLine:
    """Check that a manager's drills can decrypt the backups. Raises IdentityError and StorageError."""
    doing = "drill encrypted backups"
    if recipients and not can_decrypt(identities, recipients):
        hint = "add the drill identity's public key to the target's recipients, and take a new backup"
        raise no_matching_identity_error(doing, "no drill identity matches a recipient", identities, hint)
    # Drills never choose a safety backup, which may be encrypted only to whoever restored.
    keys = _newest_and_oldest_encrypted(listing, without_kinds=EXPLICIT_ONLY_KINDS)
    if listing and keys:
        store, _ = listing
        newest = keys[0]
        head = _read_head(store, newest)
        if not any(_decrypts_head(identity, head) for identity in as_identities(identities)):
            hint = "take a new backup: an identity decrypts only backups made since it became a recipient"
            raise no_matching_identity_error(doing, f"no drill identity decrypts {newest}", identities, hint)
    return passed_line("drill identity", "the drill identities decrypt the target's backups")


def _newest_and_oldest_encrypted(listing: StoreListing, without_kinds: Collection[str] = ()) -> list[str]:
    """Return the object keys of the newest and the oldest good, encrypted backup that is not archived.

    The oldest backup is included to test an identity from before a key rotation.
    """
    backups = listing[1] if listing else ()
    readable = [backup for backup in backups if backup.good and not backup.archived]
    keys = [
        backup.key for backup in readable if is_encrypted(backup.key) and backup.kind not in without_kinds
    ]
    return list(dict.fromkeys(keys[:1] + keys[-1:]))


def _read_head(store: Store, key: str) -> bytes:
    return read_small(store, key, _HEAD_BYTES)


def _decrypts_head(identity: Identity, head: bytes) -> bool:
    try:
        with closing(decrypt([head], [identity], "a backup")) as chunks:
            return bool(next(chunks, b""))
    except IdentityError, ArchiveError:
        return False
