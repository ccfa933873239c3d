"""The lines of a check about encryption before the upload. Where nothing is encrypted, there are none."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.check.report import CheckLine, passed, warned
from bao_backup.core.text import count_in_words

_ON_CHANGE = (
    "upgrade every machine that restores, because earlier releases treat the newest unencrypted backup as "
    "the latest; also reapply bao-backup policy store --for verify and --for prune, because older policies "
    "do not match .snap.age"
)


def judge_recipients(recipients: Sequence[str], backups: Sequence[StoredBackup]) -> Iterator[CheckLine]:
    """Whether new backups are encrypted, and what follows from that. `backups` are newest first."""
    good = [each for each in backups if each.good]
    plain = sum(not is_encrypted(each.key) for each in good)
    if not recipients:
        if good and is_encrypted(good[0].key):
            words = (
                "the newest backup in this target is encrypted, but a new one would be stored in plaintext"
            )
            yield warned("recipients", words, "set encryption.recipients in the target, or give --encrypt-to")
        return
    words = f"backups are encrypted to {count_in_words(len(recipients), 'recipient')}"
    remedies = ["add a second recipient: if the only identity is lost, so is every backup"] * (
        len(recipients) == 1
    )
    if plain:
        words += f"; {plain} stored in plaintext will remain unencrypted"
        remedies.append(_ON_CHANGE)
    yield passed("recipients", words, "; ".join(remedies))
