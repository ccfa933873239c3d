"""Decides what follows when a search for a backup has skipped some that no trusted key signed.

A few such backups may be forged, and must not block a recovery. Days of them usually mean that the signing
key was changed and the trusted keys were not. Then "latest" would silently go back to the day of that change.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import CLOCK_TOLERANCE, good_backups, latest_candidates
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.core.formatting import format_count

#: An untrusted backup that is this much newer than the newest trusted one stops "latest".
OUTDATED_AFTER = timedelta(days=2)


class UntrustedBackup(NamedTuple):
    """A backup with a valid receipt that no trusted key signed."""

    backup: StoredBackup
    receipt: Receipt
    error: UntrustedBackupError


def require_current_keys(
    chosen: StoredBackup, receipt: Receipt, skipped: Sequence[UntrustedBackup], now: datetime
) -> None:
    """Raise UntrustedBackupError if the cluster has an untrusted backup that is days newer than `chosen`.

    `chosen` is the newest trusted backup, with its `receipt`.
    """
    # A missed slot may be backed up days after the time in its key.
    chosen_time = max(chosen.taken, receipt.taken or chosen.taken)
    same_cluster = (other.backup for other in skipped if other.receipt.cluster.id == receipt.cluster.id)
    # If even the trusted backup is dated ahead, this machine's clock is behind, and cannot rule any out.
    is_clock_behind = chosen.taken > now + CLOCK_TOLERANCE
    newer = good_backups(same_cluster) if is_clock_behind else latest_candidates(same_cluster, now)
    newest = max(newer, key=age_sort_key, default=None)
    if newest is None or newest.taken - chosen_time < OUTDATED_AFTER:
        return
    why = (
        f"the trusted keys seem outdated: the newest trusted backup is {chosen.key}, but the same cluster "
        f"has the untrusted backup {newest.key}, which is {(newest.taken - chosen_time).days} days newer"
    )
    hint = (
        "if you changed the signing key, add its public key to the trusted keys, and never take a key from "
        "the store; otherwise find out who stores untrusted backups, and select the older backup by its ID, "
        f"{chosen.id}"
    )
    raise UntrustedBackupError("choose the newest backup", why, hint=hint)


def no_trusted_backup_error(skipped: Sequence[UntrustedBackup], location_hint: str) -> UntrustedBackupError:
    """Build the error for a search that found only untrusted backups.

    `location_hint` says which other target has a backup, and may be empty.
    """
    first = skipped[0]
    why = (
        f"none of the trusted keys fits, so {format_count(len(skipped), 'backup')} had to be skipped, "
        f"such as {first.backup.key}: {first.error.why}"
    )
    hint = (
        "check that the trusted keys include the public key of your signing key, and never take a key from "
        "the store; if they do, find out who stores untrusted backups"
    )
    return UntrustedBackupError(
        "find a trusted backup", why, hint="; ".join(filter(None, (hint, location_hint)))
    )


def describe_untrusted(chosen: StoredBackup, skipped: Sequence[UntrustedBackup]) -> str:
    """Return one warning for all the backups that were skipped before `chosen` was found."""
    first, *others = skipped
    verdict = "is newer, but was skipped" if first.backup.taken >= chosen.taken else "was skipped"
    warning = f"{first.backup.key} {verdict}: {first.error.why}"
    return f"{warning}; skipped {len(skipped)} untrusted backups in all" if others else warning
