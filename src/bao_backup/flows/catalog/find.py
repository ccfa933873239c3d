"""Finds one backup by its key, by a part of the key, or as "latest", "oldest" or "random".

If nothing matches, it searches the neighbouring folders, so that the error can say where the backups are.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.name_matching import (
    describe_candidates,
    find_backups,
    is_id_prefix,
    parse_backup_path,
    qualify_key,
    similar_backups,
)
from bao_backup.core.catalog.names import BACKUP_SUFFIXES, plain_key, twin_key
from bao_backup.core.catalog.selection import (
    Selection,
    describe_recorded_damage,
    good_backups,
    parse_instant,
)
from bao_backup.core.catalog.unmanaged import foreign_key_candidates, is_backup_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.formatting import format_count, format_names
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.catalog.latest import find_latest
from bao_backup.flows.catalog.trust_check import TrustCheck
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.ports import Reporter

LATEST = "latest"
OLDEST = "oldest"
RANDOM = "random"
_MOVED_HINT = "if the backup was moved here, use its key in this folder: {}"

#: How many objects are listed. A shared bucket may hold millions.
_MAX_LISTED_OBJECTS = 2000
#: How many folders a message names.
_MAX_NAMED_FOLDERS = 5


def find_backup(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    key: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
    now: datetime,
) -> StoredBackup:
    """Find the backup that `key` names, as `core.catalog.name_matching.find_backups` does.

    "latest", "oldest" and "random" find one of the good backups.

    Args:
        store: where the backups are.
        prefix: their folder in the store, for errors.
        backups: the backups of one cluster, newest first.
        key: an ID, a key, another name of a backup, or one of these keywords.
        trusted: if not empty, only a backup that one of these keys signed is good.
        reporter: receives the warnings about skipped backups.
        now: the current time.

    Raises:
        ObjectNotFoundError: no backup matches.
        ConfigurationError: several backups match.
        UntrustedBackupError: for a keyword, no trusted key fits. For "latest", they may also be outdated.
    """
    is_keyword = key in {LATEST, OLDEST, RANDOM}
    if moment := parse_instant(key):  # it may come from a table
        backups = with_real_times(store, backups, Selection(until=moment))
    matches = (
        _select_by_keyword(store, backups, key, trusted, reporter, now)
        if is_keyword
        else find_backups(backups, key)
    )
    doing = f"find the backup {key} in {store.location}/{prefix}"
    if not matches:
        raise _not_found_error(store, prefix, backups, key, doing)
    backup = require_single_match(matches, doing)
    if backup.damaged:
        reporter.report(f"warning: {describe_recorded_damage(backup.key)}")
    return backup


def _not_found_error(
    store: Readable, prefix: str, backups: Sequence[StoredBackup], key: str, doing: str
) -> ObjectNotFoundError:
    """Build the error for a name that matches nothing. Its hint names what the target has instead."""
    is_keyword = key in {LATEST, OLDEST, RANDOM}
    among = f"among {format_count(len(backups), 'backup')}"
    why = f"no good backup {among}" if is_keyword else f"no backup has this name {among}"
    # A key from a log or a notification has the prefix of the folder that the backup was made in.
    folder, _, name = (parse_backup_path(key) or key).rpartition("/")
    if folder and (same_name := find_backups(backups, name)):
        return ObjectNotFoundError(doing, why, hint=_MOVED_HINT.format(same_name[0].key))
    if not is_keyword:
        hint = describe_nearby_folders(store, prefix, name)
    elif not backups:
        hint = describe_nearby_folders(store, prefix)
    else:
        hint = ""
    if not hint and not is_keyword and key.lower() in {LATEST, OLDEST, RANDOM}:
        hint = f"did you mean {key.lower()}?"
    if not hint and (similar := similar_backups(backups, key)):
        hint = f"did you mean {describe_candidates(similar)}?"
    return ObjectNotFoundError(doing, why, hint=hint or "bao-backup list shows the backups")


def require_single_match(matches: Sequence[StoredBackup], doing: str) -> StoredBackup:
    """Return the only backup among the matches. Raises ConfigurationError if there are several."""
    count = len({plain_key(backup.key) for backup in matches})
    if count > 1:
        why = f"{count} backups match: {describe_candidates(matches)}"
        raise ConfigurationError(doing, why, hint="name one of them")
    # A target may have one backup both plain and encrypted.
    return next((backup for backup in matches if backup.good), matches[0])


def complete_key(
    store: Readable, prefix: str, key: str, trusted: Sequence[PublicKey], context: RunContext
) -> str:
    """Resolve the user's name for a backup, such as "5c7ad90e" or "PREFIX/5c7ad90e", to a full key.

    `prefix` is the cluster's folder, which is listed only if the name is incomplete. The name may also be
    that of another tool's snapshot, as in `find_foreign_object`. Raises like `find_backup`.
    """
    if "/" in key or not _exists(store, key):  # an OpenBaoRestore may give the name alone
        key = qualify_key(prefix, key).removeprefix(f"{store.location}/")
    folder, _, name = key.rpartition("/")
    if is_backup_key(key):
        if folder != prefix:
            _raise_if_moved(store, prefix, key)
        return key
    text = name if folder == prefix else key
    reporter = context.reporter
    now = context.clock.now()
    if folder == prefix and not name.endswith(BACKUP_SUFFIXES):
        backups = build_catalog(store.list(prefix), prefix)
        return find_backup_or_foreign(store, prefix, backups, text, trusted, reporter, now).key
    foreign = find_foreign_object(store, prefix, text)
    if foreign is None and folder == prefix:
        with suppress(StorageDeniedError):  # reading the key reports what is missing
            backups = build_catalog(store.list(prefix), prefix)
            return find_backup(store, prefix, backups, text, trusted, reporter, now).key
    return foreign.key if foreign else key


def find_encryption_variant(store: Readable, prefix: str, key: str) -> str:
    """If `key` is missing but its encrypted or plain variant exists, return that key. Otherwise "".

    A backup has one name, whether a target encrypts it or not.
    """
    key = qualify_key(prefix, key).removeprefix(f"{store.location}/")
    if not is_backup_key(key) or _exists(store, key):
        return ""
    variant = twin_key(key)
    return variant if _exists(store, variant) else ""


def _raise_if_moved(store: Readable, prefix: str, key: str) -> None:
    """Raise ObjectNotFoundError if `key` is missing, but the folder `prefix` has a backup of that name."""
    moved = f"{prefix}/{key.rpartition('/')[2]}"
    if _exists(store, moved) and not _exists(store, key):
        doing = f"find the backup {key} in {store.location}"
        raise ObjectNotFoundError(doing, "no backup has this key", hint=_MOVED_HINT.format(moved))


def _exists(store: Readable, key: str) -> bool:
    # Least-privilege credentials are denied outside the cluster's folder, even for a missing object.
    try:
        store.head(key)
    except ObjectNotFoundError, StorageDeniedError:
        return False
    return True


def find_backup_or_foreign(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    key: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
    now: datetime,
) -> StoredBackup:
    """Find a backup like `find_backup`, or else another tool's snapshot. For read-only commands."""
    # An object with exactly this name wins over a backup whose ID only starts with it.
    foreign = None
    if is_id_prefix(key) or not find_backups(backups, key):
        foreign = find_foreign_object(store, prefix, key)
    if foreign is None:
        return find_backup(store, prefix, backups, key, trusted, reporter, now)
    return StoredBackup(
        key=foreign.key, taken=foreign.modified, size=foreign.size, modified=foreign.modified, proven=False
    )


def find_foreign_object(store: Readable, prefix: str, text: str) -> Stored | None:
    """Return the metadata of another tool's object that `text` names, or None.

    The name is tried in the cluster's folder `prefix`, below the target's path prefix, and as a full key.
    """
    if text in {LATEST, OLDEST, RANDOM}:
        return None
    text = text.removeprefix(f"{store.location}/").strip("/")
    path_prefix = "/".join(prefix.split("/")[:-2])
    for key in foreign_key_candidates(text, prefix, path_prefix):
        # Least-privilege credentials are denied outside the cluster's folder, even for a missing object.
        with suppress(ObjectNotFoundError, StorageDeniedError, ConfigurationError):
            return store.head(key)
    return None


def _select_by_keyword(
    store: Readable,
    backups: Sequence[StoredBackup],
    keyword: str,
    trusted: Sequence[PublicKey],
    reporter: Reporter,
    now: datetime,
) -> tuple[StoredBackup, ...]:
    """Select the "latest", "oldest" or a "random" good backup. The tuple is empty if there is none."""

    def warn(warning: str) -> None:
        reporter.report(f"warning: {warning}")

    if keyword == LATEST:
        latest = find_latest(store, backups, trusted, warn, now)
        return (latest.backup,) if latest else ()
    good = list(good_backups(backups))
    readable = [backup for backup in good if not backup.archived]
    if readable and readable != good:
        reporter.report(f"{keyword}: skipped {format_count(len(good) - len(readable), 'archived backup')}")
        good = readable
    if keyword == OLDEST:
        good.reverse()
    else:
        random.shuffle(good)
    return _first_trusted(store, good, trusted, warn) if trusted else tuple(good[:1])


def _first_trusted(
    store: Readable,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    warn: Callable[[str], None],
) -> tuple[StoredBackup, ...]:
    """Return a tuple with the first backup that a trusted key signed, or an empty tuple."""
    trust = TrustCheck(trusted)
    for backup in backups:
        try:
            receipt = trust.read_trusted_receipt(store, backup, backups)
        except UntrustedBackupError:  # `TrustCheck` reports all of those at once
            continue
        except VerificationError as error:
            warn(f"skipped the backup {backup.key}: {error.why}")
        else:
            trust.confirm(backup, receipt, warn, latest_at=None)
            return (backup,)
    trust.raise_if_skipped()
    return ()


def backups_by_folder(store: Readable, prefix: str) -> dict[str, tuple[StoredBackup, ...]]:
    """List the backups below `prefix`, grouped by folder.

    The result may be incomplete: the listing stops after `_MAX_LISTED_OBJECTS` objects, or at an error.
    """
    objects: dict[str, list[Stored]] = defaultdict(list)
    with suppress(StorageError):  # least-privilege credentials list only their own folder
        for stored in islice(store.list(prefix), _MAX_LISTED_OBJECTS):
            if parse_backup_path(stored.key):
                objects[stored.key.rpartition("/")[0]].append(stored)
    catalogs = {folder: build_catalog(contents, folder) for folder, contents in objects.items()}
    return {folder: backups for folder, backups in catalogs.items() if backups}


def describe_nearby_folders(store: Readable, prefix: str, name: str = "") -> str:
    """Return a hint that names the other folders that have the backup `name`, or "" if none has it.

    The search covers the path prefix above the cluster's folder `prefix`. Without `name`, any backup counts.
    """
    path_prefix = "/".join(prefix.split("/")[:-2])
    folders = [
        folder
        for folder, backups in sorted(backups_by_folder(store, path_prefix).items())
        if folder != prefix and (not name or find_backups(backups, name))
    ]
    if not folders:
        return ""
    locations = [f"{store.location}/{folder}".removesuffix("/") for folder in folders]
    subject = "a backup of this name is" if name else "there are backups"
    if folders == [path_prefix]:
        return (
            f"{subject} directly in {locations[0]}: remove NAMESPACE/NAME from the end of the target's path"
        )
    return f"{subject} in {format_names(locations, _MAX_NAMED_FOLDERS)}: select that cluster and target"
