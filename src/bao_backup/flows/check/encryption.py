"""The lines of a check about encryption before the upload. Where nothing is encrypted, there are none."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.check.report import CheckLine, failed, passed, skipped, warned
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.text import count_in_words
from bao_backup.flows.catalog.reading import read_chunks
from bao_backup.flows.catalog.source import open_source
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.ports import Store

_ON_CHANGE = (
    "upgrade every machine that restores: earlier releases take the newest plain backup for latest; and apply"
    " bao-backup policy store --for verify and --for prune again: older policies do not match .snap.age"
)


def judge_recipients(recipients: Sequence[str], backups: Sequence[StoredBackup]) -> Iterator[CheckLine]:
    """Whether new backups are encrypted, and what follows from that. `backups` are newest first."""
    good = [each for each in backups if each.good]
    plain = sum(not is_encrypted(each.key) for each in good)
    if not recipients:
        if good and is_encrypted(good[0].key):
            words = "the newest backup here is encrypted, and a new one would be stored in plaintext"
            yield warned("recipients", words, "set encryption.recipients in the target, or give --encrypt-to")
        return
    words = f"backups are encrypted to {count_in_words(len(recipients), 'recipient')}"
    remedies = ["name a second recipient: a lost identity loses every backup"] * (len(recipients) == 1)
    if plain:
        words += f"; {plain} stored in plaintext will stay so"
        remedies.append(_ON_CHANGE)
    yield passed("recipients", words, "; ".join(remedies))


def judge_identities(
    recipients: Sequence[str], listed: tuple[Store, Sequence[StoredBackup]] | None, context: RunContext
) -> CheckLine:
    """Whether the identities decrypt new backups, and the beginning of the newest encrypted one."""
    store, backups = listed or (None, ())
    newest = next(
        (each for each in backups if each.good and is_encrypted(each.key) and not each.archived), None
    )
    opened = []
    try:
        if recipients:
            _try_recipients(recipients, context)
            opened.append("new backups")
        if store is not None and newest is not None:
            next(read_chunks(open_source(store, store.head(newest.key), context)))
            opened.append(f"the beginning of {newest.key}")
    except InterruptedRunError:
        raise
    except BaoBackupError as error:
        return failed("identity", error)
    if not opened:
        return skipped("identity", "this target has no recipients, and no encrypted backup was seen")
    return passed("identity", f"it decrypts {', and '.join(opened)}")


def _try_recipients(recipients: Sequence[str], context: RunContext) -> None:
    if not can_decrypt(context.identities, recipients):
        why = f"no given identity belongs to a recipient of the target: {', '.join(recipients)}"
        hint = "give a recipient's private key, or add this one's public key to the recipients"
        raise IdentityError("decrypt new backups", why, hint=hint)
