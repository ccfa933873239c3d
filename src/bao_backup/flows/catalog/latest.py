"""Finds "latest" in one target. `core.catalog.latest` has the rule."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core import shell
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.latest import Candidate, choose_latest
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE, describe_skipped_newer, good_backups
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageDeniedError
from bao_backup.core.errors.verification import ReceiptVersionError, UntrustedBackupError, VerificationError
from bao_backup.flows.catalog.latest_checks import Fork, describe_missing_data, find_fork
from bao_backup.flows.catalog.trust_check import TrustCheck
from bao_backup.flows.storage.read import Readable

#: A receipt with one of these errors may be valid. Without trusted keys its backup is chosen, so that its
#: reader says how to get access: nobody asked for an older one.
INACCESSIBLE_ERRORS = (ObjectArchivedError, StorageDeniedError)


class Latest(NamedTuple):
    """The backup that "latest" means in one target."""

    backup: StoredBackup
    #: See `Candidate.receipt`.
    receipt: Receipt | None
    #: An unaccepted fork, if the backup may be on either side of it.
    fork: Fork | None


def find_latest(
    store: Readable,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    warn: Callable[[str], None],
    now: datetime,
    before: datetime | None = None,
    *,
    any_class: bool = False,
) -> Latest | None:
    """Find "latest" among one target's `backups`, and warn of what speaks against it. See `choose_latest`.

    Returns None if no backup is good. Raises like `TrustCheck` if the trusted keys are outdated or if none
    fits, and the newest receipt's error if all are invalid.
    """
    trust = TrustCheck(trusted)
    invalid: list[BaoBackupError] = []

    def check(backup: StoredBackup, last_resort: bool) -> Candidate | None:
        try:
            return Candidate(
                backup, trust.read_trusted_receipt(store, backup, backups, verify_moved=last_resort)
            )
        except ReceiptVersionError:
            raise
        except UntrustedBackupError:  # `TrustCheck` reports all of those at once
            return None
        except INACCESSIBLE_ERRORS:
            if trusted:
                raise
            return Candidate(backup, None)
        except (VerificationError, ObjectNotFoundError) as error:
            tip = "" if trusted else f"; --key {shell.quote(backup.key)} restores it"
            warn(f"{backup.key} is newer, but was skipped: {error.why}{tip}")
            invalid.append(error.detached())
            return None

    good = list(good_backups(backups, any_class=True))
    chosen = choose_latest(good, check, warn, now, before, any_class=any_class)
    if chosen is None:
        trust.raise_if_skipped()
        if invalid:
            raise invalid[0]
        return None
    backup, receipt = chosen
    if receipt:
        trust.confirm(backup, receipt, warn, now)
    fork = find_fork(store, backup, backups)
    for warning in (
        *describe_skipped_newer(backup, backups, before),
        describe_missing_data(store, backup, backups),
        fork.warning if fork else "",
    ):
        if warning:
            warn(warning)
    return Latest(backup, receipt, fork)


def find_newest(
    store: Readable, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> tuple[StoredBackup | None, list[str]]:
    """Return the newest backup that matches its receipt, and why each newer candidate was rejected.

    This is for monitoring and deletions, which read no snapshot, and believe their own clock. So unlike for
    "latest", a backup of the wrong size or from the future never counts. A backup whose receipt is archived
    is returned with `archived` set. Raises StorageError, and ReceiptVersionError for a later release's
    receipt.
    """
    trust = TrustCheck(trusted)
    rejections: list[str] = []

    def check(backup: StoredBackup, last_resort: bool) -> Candidate | None:
        try:
            receipt = trust.read_trusted_receipt(store, backup, backups, verify_moved=last_resort)
        except ReceiptVersionError:
            raise
        except ObjectArchivedError:
            return Candidate(replace(backup, archived=True), None)
        except (VerificationError, ObjectNotFoundError) as error:
            rejections.append(f"{backup.key} does not count: {error.why}")
            return None
        if receipt.size != backup.size:
            rejections.append(f"{backup.key} has {backup.size} bytes, and its receipt says {receipt.size}")
            return None
        return Candidate(backup, receipt)

    good = list(good_backups(backups))
    chosen = choose_latest(good, check, lambda _warning: None, now, now + CLOCK_TOLERANCE)
    return chosen.backup if chosen else None, rejections
