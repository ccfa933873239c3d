"""Checks the age encryption of backups: the target's recipients, and the identities that decrypt them.

Identities are tested on a probe for each recipient, and on the beginning of stored backups.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.check.identities import IdentityTrial, judge_identities
from bao_backup.core.check.report import CheckLine, LineState, failed, passed, skipped, warned
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.text import count_in_words
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_small
from bao_backup.flows.transfer.age import MAX_HEADER_BYTES, as_identities, can_decrypt, decrypt, none_fits
from bao_backup.flows.verify.reader import read_chunks
from bao_backup.flows.verify.source import open_source
from bao_backup.ports import Store
from bao_backup.ports.keys import Identity

_ON_CHANGE = (
    "upgrade every machine that restores, because earlier releases treat the newest unencrypted backup as "
    "the latest; also reapply bao-backup policy store --for verify and --for prune, because older policies "
    "do not match .snap.age"
)

#: The store, and its backups, the newest first. None: they could not be listed.
Listed = tuple[Store, Sequence[StoredBackup]] | None
#: The header, and the first block of 64 KiB with its nonce and tag.
_BEGINNING_BYTES = MAX_HEADER_BYTES + 65 * 1024


def judge_recipients(recipients: Sequence[str], backups: Sequence[StoredBackup]) -> Iterator[CheckLine]:
    """Report whether new backups are encrypted, and whether stored ones differ in that.

    `backups` are newest first. Yields nothing for a target that does not use encryption.
    """
    good_backups = [backup for backup in backups if backup.good]
    plain_count = sum(not is_encrypted(backup.key) for backup in good_backups)
    if not recipients:
        if good_backups and is_encrypted(good_backups[0].key):
            message = (
                "the newest backup in this target is encrypted, but a new one would be stored in plaintext"
            )
            yield warned(
                "recipients", message, "set encryption.recipients in the target, or give --encrypt-to"
            )
        return
    message = f"backups are encrypted to {count_in_words(len(recipients), 'recipient')}"
    remedies = []
    if len(recipients) == 1:
        remedies.append("add a second recipient: if the only identity is lost, so is every backup")
    if plain_count:
        message += f"; {plain_count} stored in plaintext will remain unencrypted"
        remedies.append(_ON_CHANGE)
    yield passed("recipients", message, "; ".join(remedies))


def try_identities(
    recipients: Sequence[str], other_targets: Mapping[str, Sequence[str]], listed: Listed, context: RunContext
) -> Iterator[CheckLine]:
    """Test the context's identities, and yield their lines. `other_targets` maps names to recipients."""
    keys = _newest_and_oldest(listed)
    if not recipients and not keys:
        yield skipped("identity", "this target has no recipients, and no encrypted backup was found")
        return
    try:
        heads = {key: _beginning_of(listed[0], key) for key in keys} if listed else {}
    except StorageError as error:
        yield failed("identity", error)
        return
    trials = [
        IdentityTrial(
            name=identity.name,
            recipients=tuple(recipient for recipient in recipients if can_decrypt([identity], [recipient])),
            backup=next((key for key in keys if _opens(identity, heads[key])), ""),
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
    lines = list(judge_identities(trials, recipients))
    if listed and keys and all(trial.backup != keys[0] for trial in trials):
        lines = _with_newest_unopened(lines, listed[0], keys[0], context)
    yield from lines


def _with_newest_unopened(
    lines: list[CheckLine], store: Store, key: str, context: RunContext
) -> list[CheckLine]:
    """Return the lines, with a failure for the newest backup, which no identity decrypted.

    A restore of `latest` would fail, so the check does, too. The error comes from the regular reader, which
    distinguishes damage from a wrong key.
    """
    try:
        with closing(read_chunks(open_source(store, store.head(key), context))) as chunks:
            next(chunks, None)
    except InterruptedRunError:
        raise
    except BaoBackupError as error:
        if len(context.identities) > 1:
            return [*lines, failed("newest backup", error)]
        if lines[0].state is not LineState.FAILED:
            return [failed(lines[0].name, error), *lines[1:]]
    return lines


def try_drill_identities(
    identities: Sequence[object], recipients: Sequence[str], listed: Listed
) -> CheckLine:
    """Check that a manager's drills can decrypt the backups. Raises IdentityError and StorageError."""
    doing = "drill encrypted backups"
    hint = "put a recipient's private key in the Secret that identitySecretRef names"
    if recipients and not can_decrypt(identities, recipients):
        raise none_fits(doing, "no drill identity matches a recipient", identities, hint)
    keys = _newest_and_oldest(listed)
    if listed and keys:
        store, _ = listed
        newest = keys[0]
        head = _beginning_of(store, newest)
        if not any(_opens(identity, head) for identity in as_identities(identities)):
            raise none_fits(doing, f"no drill identity decrypts {newest}", identities, hint)
    return passed("drill identity", "the drill identities decrypt the target's backups")


def _newest_and_oldest(listed: Listed) -> list[str]:
    """Return the keys of the newest and the oldest good, encrypted backup that is not archived.

    After a key rotation, the previous identity opens the oldest.
    """
    backups = listed[1] if listed else ()
    keys = [
        backup.key for backup in backups if backup.good and is_encrypted(backup.key) and not backup.archived
    ]
    return list(dict.fromkeys(keys[:1] + keys[-1:]))


def _beginning_of(store: Store, key: str) -> bytes:
    return read_small(store, key, _BEGINNING_BYTES)


def _opens(identity: Identity, beginning: bytes) -> bool:
    try:
        with closing(decrypt([beginning], [identity], "a backup")) as chunks:
            return bool(next(chunks, b""))
    except (IdentityError, ArchiveError):
        return False
