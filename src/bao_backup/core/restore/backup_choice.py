"""Selects the backup to restore: by key, the newest good one (optionally up to a time), or a file.

Without an explicit key, only good backups in the cluster's own folder are eligible. `pre-restore` backups are
not, because their data was replaced on purpose, nor are `break-glass` backups, which need other keys.
"""

from collections.abc import Iterable
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import EXPLICIT_ONLY_KINDS, parse_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.restore.settings import BackupChoice, RestoreSettings


def check_backup_choice(settings: RestoreSettings) -> None:
    """Check that exactly one of `key`, `latest`, `before` and `file` selects the backup.

    A `file` must come without a target, and the other three need one. Raises ConfigurationError otherwise.
    """
    choice = settings.choice
    selectors = {"key": choice.key, "latest": choice.latest, "before": choice.before, "file": choice.file}
    names = [name for name, value in selectors.items() if value]
    if len(names) != 1:
        actual = " and ".join(names) or "none of them"
        raise ConfigurationError(
            "choose a backup", f"expected one of key, latest, before and file; got {actual}"
        )
    if choice.file and settings.source is not None:
        raise ConfigurationError("choose a backup", "both a file and a target were given")
    if not choice.file and settings.source is None:
        raise ConfigurationError("choose a backup", "no target was given")


def normalize_latest_key(choice: BackupChoice, prefix: str) -> BackupChoice:
    """Return `choice` with `latest=True` and no key, if its key is the word "latest".

    Other commands accept "latest" in place of a key. The conversion gives it the same checks as `--latest`.
    """
    if choice.key.removeprefix(f"{prefix}/") != "latest":
        return choice
    return replace(choice, key="", latest=True)


def require_eligible_backups(
    choice: BackupChoice, prefix: str, backups: Iterable[StoredBackup]
) -> tuple[StoredBackup, ...]:
    """Return the backups that `latest` or `before` may select, newest first.

    Raises ObjectNotFoundError, which describes the existing backups.
    """
    newest_first = sorted(backups, key=age_sort_key, reverse=True)
    if eligible := eligible_backups(choice, newest_first):
        return eligible
    raise ObjectNotFoundError(
        f"find {_describe_choice(choice)} below {prefix}/", _describe_existing(newest_first, choice)
    )


def eligible_backups(choice: BackupChoice, backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Return the backups that `latest` or `before` may select, in their original order. May be empty."""
    return tuple(
        backup
        for backup in backups
        if backup.good
        and backup.kind not in EXPLICIT_ONLY_KINDS
        and (choice.before is None or backup.taken <= choice.before)
    )


def taken_too_late_error(choice: BackupChoice, prefix: str) -> ObjectNotFoundError:
    """Build the error for when no backup satisfies `choice.before` because runs were late.

    Some backups were scheduled before that time, but their snapshots were all taken after it.
    """
    return ObjectNotFoundError(
        f"find {_describe_choice(choice)} below {prefix}/",
        "the backups scheduled before this time were all taken after it",
    )


def is_in_folder(key: str, prefix: str) -> bool:
    """Whether `key` names a backup in the folder `prefix`."""
    return parse_key(key, prefix) is not None


def _describe_choice(choice: BackupChoice) -> str:
    if choice.before is None:
        return "the newest good backup"
    return f"the newest good backup until {format_time(choice.before)}"


def _describe_existing(backups: list[StoredBackup], choice: BackupChoice) -> str:
    """Describe the existing backups, and why none is eligible. `backups` are sorted newest first."""
    if not backups:
        return "there is no backup"
    good = [backup for backup in backups if backup.good]
    damaged_or_misdated = sum(backup.damaged or backup.misdated for backup in backups)
    ordinary = [backup for backup in good if backup.kind not in EXPLICIT_ONLY_KINDS]
    without_receipt = len(backups) - len(good) - damaged_or_misdated
    parts = [
        _count_with_remark(without_receipt, "backup", " without a receipt (select it by its ID or key)"),
        _count_with_remark(damaged_or_misdated, "damaged or misdated one", " (select it by its ID or key)"),
    ]
    for kind in sorted(EXPLICIT_ONLY_KINDS):
        count = sum(backup.kind == kind for backup in good)
        parts.append(_count_with_remark(count, f"{kind} one", " (select it by its ID or key)"))
    parts.append(_describe_later_backups(ordinary, choice.before))
    summary = " and ".join(part for part in parts if part)
    return f"there {'is' if summary.startswith('1 ') else 'are'} only {summary}"


def _count_with_remark(count: int, noun: str, remark: str) -> str:
    return f"{format_count(count, noun)}{remark}" if count else ""


def _describe_later_backups(backups: list[StoredBackup], before: datetime | None) -> str:
    """Describe the backups that are too new for `before`. `backups` are sorted newest first."""
    if not backups or before is None:
        return ""
    return f"{format_count(len(backups), 'later one')}, the oldest from {format_time(backups[-1].taken)}"
