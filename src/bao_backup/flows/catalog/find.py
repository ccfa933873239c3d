"""Finds one backup by its key, by a part of the key, or as "latest", "oldest" or "random".

Looks for backups in the folders around the one that was asked for, so that an error can name them.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.name_matching import (
    backup_path,
    describe_candidates,
    find_backups,
    is_id_prefix,
    key_in,
    similar_backups,
)
from bao_backup.core.catalog.names import BACKUP_SUFFIXES, is_encrypted, plain_key, stored_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import (
    candidates,
    describe_moved,
    describe_newer,
    good_backups,
)
from bao_backup.core.catalog.unmanaged import is_backup_key, possible_keys
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.core.errors.verification import ReceiptVersionError, VerificationError
from bao_backup.core.storage.objects import Stored
from bao_backup.core.text import count_in_words
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.catalog.latest_checks import describe_fuller, find_fork
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.ports import Reporter

LATEST, OLDEST, RANDOM = "latest", "oldest", "random"
_IF_MOVED = "if the backup was moved here, use its key in this folder: {}"

#: How many objects are listed. A shared bucket may hold millions.
_MAX_OBJECTS = 2000
#: How many folders a message names.
_MAX_NAMED = 5


def find_backup(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    key: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
) -> StoredBackup:
    """Find the backup that `key` names, as `core.catalog.name_matching.find_backups` does.

    "latest", "oldest" and "random" find one of the good backups.

    Args:
        store: where the backups are.
        prefix: their folder in the store, for errors.
        backups: the backups of one cluster, newest first.
        key: an ID, a key, another name of a backup, or one of these words.
        trusted: with any key here, only a backup that one of them signed is good.
        reporter: receives a warning for each backup that is skipped.

    Raises:
        ObjectNotFoundError: no backup matches.
        ConfigurationError: several backups match.
    """
    by_word = key in {LATEST, OLDEST, RANDOM}
    found = _choose(store, backups, key, trusted, reporter) if by_word else find_backups(backups, key)
    doing = f"find the backup {key} in {store.location}/{prefix}"
    if not found:
        raise _not_found(store, prefix, backups, key, doing)
    backup = only_match(found, doing)
    if backup.damaged:
        reporter.report(f"warning: {backup.key} is recorded as damaged")
    return backup


def _not_found(
    store: Readable, prefix: str, backups: Sequence[StoredBackup], key: str, doing: str
) -> ObjectNotFoundError:
    """The error for a name that matches nothing. Its hint names what the target has instead."""
    by_word, among = key in {LATEST, OLDEST, RANDOM}, f"among {count_in_words(len(backups), 'backup')}"
    why = f"no good backup {among}" if by_word else f"no backup has this name {among}"
    # A key from a log or a notification has the prefix of the folder that the backup was made in.
    folder, _, name = (backup_path(key) or key).rpartition("/")
    if folder and (namesakes := find_backups(backups, name)):
        return ObjectNotFoundError(doing, why, hint=_IF_MOVED.format(namesakes[0].key))
    hint = "" if by_word and backups else describe_nearby(store, prefix, "" if by_word else name)
    if not hint and not by_word and key.lower() in {LATEST, OLDEST, RANDOM}:
        hint = f"did you mean {key.lower()}?"
    if not hint and (similar := similar_backups(backups, key)):
        hint = f"did you mean {describe_candidates(similar)}?"
    return ObjectNotFoundError(doing, why, hint=hint or "bao-backup list shows the backups")


def only_match(found: Sequence[StoredBackup], doing: str) -> StoredBackup:
    """The one backup that a name matches. Raises ConfigurationError if it matches several."""
    if (count := len({plain_key(backup.key) for backup in found})) > 1:
        why = f"{count} backups match: {describe_candidates(found)}"
        raise ConfigurationError(doing, why, hint="name one of them")
    # A target may have one backup both plain and encrypted.
    return next((backup for backup in found if backup.good), found[0])


def native_first(
    store: Readable, backups: Iterable[StoredBackup], warn: Callable[[str], None]
) -> Iterator[tuple[StoredBackup, Receipt | BaoBackupError]]:
    """Yield the candidates for "latest", each with its receipt or the error of reading that.

    Moved backups come last, since a prefix may be all that separates two clusters. `warn` is told when the
    first of them is passed over or yielded.
    """
    moved: list[tuple[StoredBackup, Receipt]] = []
    warned = False
    for backup in backups:
        try:
            receipt = read_receipt(store, backup.key)
        except (VerificationError, ObjectNotFoundError, ObjectArchivedError, StorageDeniedError) as error:
            yield backup, error
            continue
        if receipt.moved:
            moved.append((backup, receipt))
            continue
        if moved and not warned:
            warned = True
            warn(describe_moved(moved[0][1], chosen=False))
        yield backup, receipt
    for backup, receipt in moved:
        warn(describe_moved(receipt, chosen=True))
        yield backup, receipt


def checked_receipt(store: Readable, read: Receipt | BaoBackupError, trusted: Sequence[PublicKey]) -> Receipt:
    """A receipt from `native_first`. Raises its error, or that of `signer_of` if there are trusted keys."""
    if isinstance(read, BaoBackupError):
        raise read
    if trusted:
        signer_of(store, read, trusted)
    return read


def complete_key(
    store: Readable, prefix: str, key: str, trusted: Sequence[PublicKey], reporter: Reporter
) -> str:
    """The full key for `key`, which may end in a part of a backup's name, such as "PREFIX/5c7ad90e".

    Only such a part needs a LIST. The name may also be that of another tool's snapshot, as for `find_other`.
    Raises as `find_backup`.
    """
    if "/" in key or not _is_found(store, key):  # an OpenBaoRestore may give the name alone
        key = key_in(prefix, key).removeprefix(f"{store.location}/")
    folder, _, name = key.rpartition("/")
    if is_backup_key(key):
        if folder != prefix:
            _raise_if_moved(store, prefix, key)
        return key
    text = name if folder == prefix else key
    if folder == prefix and not name.endswith(BACKUP_SUFFIXES):
        return find_readable(
            store, prefix, catalogue(store.list(prefix), prefix), text, trusted, reporter
        ).key
    other = find_other(store, prefix, text)
    if other is None and folder == prefix:
        with suppress(StorageDeniedError):  # reading the key reports what is missing
            backups = catalogue(store.list(prefix), prefix)
            return find_backup(store, prefix, backups, text, trusted, reporter).key
    return other.key if other else key


def find_twin(store: Readable, prefix: str, key: str) -> str:
    """The key of a missing backup's encrypted or plain form, if the store has that. Otherwise empty.

    A backup has one name, whether a target encrypts it or not.
    """
    key = key_in(prefix, key).removeprefix(f"{store.location}/")
    if not is_backup_key(key) or _is_found(store, key):
        return ""
    twin = stored_key(key, encrypted=not is_encrypted(key))
    return twin if _is_found(store, twin) else ""


def _raise_if_moved(store: Readable, prefix: str, key: str) -> None:
    """Raise ObjectNotFoundError if `key` is missing, and the folder `prefix` has its namesake."""
    moved = f"{prefix}/{key.rpartition('/')[2]}"
    if _is_found(store, moved) and not _is_found(store, key):
        doing = f"find the backup {key} in {store.location}"
        raise ObjectNotFoundError(doing, "no backup has this key", hint=_IF_MOVED.format(moved))


def _is_found(store: Readable, key: str) -> bool:
    # Least-privilege credentials are denied outside the cluster's folder, even for a missing object.
    try:
        store.head(key)
    except (ObjectNotFoundError, StorageDeniedError):
        return False
    return True


def find_readable(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    key: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
) -> StoredBackup:
    """As `find_backup`, or else another tool's snapshot with this key: for commands that only read."""
    # An object with exactly this name wins over a backup whose ID only starts with it.
    other = find_other(store, prefix, key) if is_id_prefix(key) or not find_backups(backups, key) else None
    if other is None:
        return find_backup(store, prefix, backups, key, trusted, reporter)
    return StoredBackup(
        key=other.key, taken=other.modified, size=other.size, modified=other.modified, proven=False
    )


def find_other(store: Readable, prefix: str, text: str) -> Stored | None:
    """The object of another tool that `text` names, or None.

    It is looked for in the cluster's folder `prefix`, below the target's path prefix, and as a full key.
    """
    if text in {LATEST, OLDEST, RANDOM}:
        return None
    text = text.removeprefix(f"{store.location}/").strip("/")
    for key in possible_keys(text, prefix, "/".join(prefix.split("/")[:-2])):
        # Least-privilege credentials are denied outside the cluster's folder, even for a missing object.
        with suppress(ObjectNotFoundError, StorageDeniedError, ConfigurationError):
            return store.head(key)
    return None


def find_newest(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> tuple[StoredBackup | None, list[str]]:
    """The newest backup that its receipt confirms, and why each good-looking one before it does not count.

    One whose receipt is archived is returned as archived.
    It reads no snapshot. Raises StorageError, and ReceiptVersionError for a receipt of a later release.
    """
    refused: list[str] = []
    for backup, read in native_first(store, candidates(backups, now), lambda _warning: None):
        try:
            receipt = checked_receipt(store, read, trusted)
        except ReceiptVersionError:
            raise
        except ObjectArchivedError:
            return replace(backup, archived=True), refused
        except (VerificationError, ObjectNotFoundError) as error:
            refused.append(f"{backup.key} does not count: {error.why}")
            continue
        if receipt.size == backup.size:
            return backup, refused
        refused.append(f"{backup.key} has {backup.size} bytes, and its receipt says {receipt.size}")
    return None, refused


def _choose(
    store: Readable,
    backups: Sequence[StoredBackup],
    word: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
) -> tuple[StoredBackup, ...]:
    """The first good backup in the order that the word means."""
    good = list(good_backups(backups))
    if word != LATEST and (readable := [each for each in good if not each.archived]) and readable != good:
        reporter.report(f"{word}: skipped {count_in_words(len(good) - len(readable), 'archived backup')}")
        good = readable
    if word == OLDEST:
        good.reverse()
    elif word == RANDOM:
        random.shuffle(good)
    if word != LATEST:
        return _first_trusted(store, good, trusted, reporter) if trusted else tuple(good[:1])
    found = _latest(store, good, trusted, reporter)
    for chosen in found:
        fork = find_fork(store, chosen, backups)
        for warning in (
            *describe_newer(chosen, backups),
            describe_fuller(store, chosen, backups),
            fork and fork.warning,
        ):
            if warning:
                reporter.report(f"warning: {warning}")
    return found


def _latest(
    store: Readable, good: Iterable[StoredBackup], trusted: Sequence[PublicKey], reporter: Reporter
) -> tuple[StoredBackup, ...]:
    """Without trusted keys, a backup with an unreadable receipt is chosen, too: its reader reports that."""
    for backup, read in native_first(store, good, lambda warning: reporter.report(f"warning: {warning}")):
        try:
            if trusted:
                checked_receipt(store, read, trusted)
        except VerificationError as error:
            reporter.report(f"warning: skipped the backup {backup.key}: {error.why}")
        else:
            return (backup,)
    return ()


def _first_trusted(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], reporter: Reporter
) -> tuple[StoredBackup, ...]:
    for backup in backups:
        try:
            signer_of(store, read_receipt(store, backup.key), trusted)
        except VerificationError as error:
            reporter.report(f"warning: skipped the backup {backup.key}: {error.why}")
        else:
            return (backup,)
    return ()


def backups_by_folder(store: Readable, below: str) -> dict[str, tuple[StoredBackup, ...]]:
    """Folder -> its backups, from the start of one LIST. A failed LIST gives what it had found."""
    objects: dict[str, list[Stored]] = defaultdict(list)
    with suppress(StorageError):  # least-privilege credentials list only their own folder
        for stored in islice(store.list(below), _MAX_OBJECTS):
            if backup_path(stored.key):
                objects[stored.key.rpartition("/")[0]].append(stored)
    return {folder: found for folder, inside in objects.items() if (found := catalogue(inside, folder))}


def describe_nearby(store: Readable, prefix: str, name: str = "") -> str:
    """Name the other folders that have the backup `name`, or without a name any backup. May be empty."""
    path_prefix = "/".join(prefix.split("/")[:-2])
    folders = [
        folder
        for folder, backups in sorted(backups_by_folder(store, path_prefix).items())
        if folder != prefix and (not name or find_backups(backups, name))
    ]
    if not folders:
        return ""
    locations = [f"{store.location}/{folder}".removesuffix("/") for folder in folders]
    more = f" and {len(locations) - _MAX_NAMED} more" if len(locations) > _MAX_NAMED else ""
    what = "a backup of this name is" if name else "there are backups"
    if folders == [path_prefix]:
        return f"{what} directly in {locations[0]}: remove NAMESPACE/NAME from the end of the target's path"
    return f"{what} in {', '.join(locations[:_MAX_NAMED])}{more}: select that cluster and target"
