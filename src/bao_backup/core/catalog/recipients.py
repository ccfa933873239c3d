"""Says where copies differ from what the recipients of their target promise."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.catalog.selection import newest_good
from bao_backup.core.text import count_in_words

#: An RSA key has hundreds of characters, and a result has room for few warnings. An age key fits.
_MAX_SHOWN = 62


def describe_other_recipients(
    wanted: Sequence[str], copies: Mapping[str, Collection[str]], location: str
) -> Iterator[str]:
    """Warnings about encrypted copies that a recipient of their target cannot open.

    Args:
        wanted: the recipients of the target.
        copies: each copy's key -> the recipients in its receipt; none if they are not known.
        location: of the target, for people.
    """
    lacking: dict[tuple[str, ...], list[str]] = {}
    for recipient in wanted:
        if keys := tuple(key for key, actual in copies.items() if actual and recipient not in actual):
            lacking.setdefault(keys, []).append(recipient)
    total = count_in_words(len(copies), "encrypted backup")
    for keys, recipients in lacking.items():
        yield (
            f"{_name(recipients)} cannot decrypt {len(keys)} of {total} in {location}, such as {max(keys)}:"
            " encrypted backups are copied without re-encryption. Keep the earlier identities;"
            " bao-backup show KEY lists the recipients"
        )
    if unknown := [key for key, actual in copies.items() if not actual]:
        yield (
            f"cannot tell whether {_name(wanted)} can decrypt {len(unknown)} of {total} in {location},"
            f" such as {max(unknown)}: no readable receipt names the recipients. Keep the earlier identities"
        )


def describe_plain_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], copies: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """A warning if older plain backups were copied as they are, although the newest backup is encrypted.

    `backups` are the originals, and `copies` what the target held before. Both are newest first.
    """
    plain = sum(not is_encrypted(key) for key in copied)
    newest = max((*newest_good(backups), *newest_good(copies)), key=age_order, default=None)
    if plain and newest is not None and is_encrypted(newest.key):
        yield (
            f"{count_in_words(plain, 'older backup')} went to {location} in plaintext, although the newest"
            " one is encrypted: that target has no recipients. Set recipients to encrypt such copies"
        )


def describe_encrypted_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """A warning if a fallback's encrypted backups went to a target without recipients."""
    keys = [b.key for b in backups if b.taken_by_fallback and b.key in copied and is_encrypted(b.key)]
    if keys:
        yield (
            f"{location} has no recipients, but has {count_in_words(len(keys), 'encrypted backup')} from a"
            f" fallback target, such as {max(keys)}: only the fallback's identities can decrypt these copies"
        )


def _name(recipients: Sequence[str]) -> str:
    first = recipients[0]
    shown = first if len(first) <= _MAX_SHOWN else f"{first.partition(' ')[0]} ...{first[-24:]}"
    more = len(recipients) - 1
    return f"{shown} and {count_in_words(more, 'other recipient')}" if more else shown
