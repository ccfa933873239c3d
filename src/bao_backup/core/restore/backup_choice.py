"""Selects the backup to restore: by key, the newest good one, the newest good one until a time, or a file.

Without an explicit key, only proven backups in the cluster's own folder count. `pre-restore` backups do not,
because somebody replaced their data on purpose, nor do `break-glass` backups, which need other keys.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import KINDS_BY_NAME, parse_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.restore.settings import BackupChoice, RestoreSettings
from bao_backup.core.text import count_in_words, time_in_words


def check_backup_choice(settings: RestoreSettings) -> None:
    """Check that exactly one selection is set, and that it has a store if it needs one.

    Raises ConfigurationError.
    """
    choice = settings.choice
    given = {"key": choice.key, "latest": choice.latest, "before": choice.before, "file": choice.file}
    names = [name for name, value in given.items() if value]
    if len(names) != 1:
        there = " and ".join(names) or "none of them"
        raise ConfigurationError(
            "choose a backup", f"expected one of key, latest, before and file; got {there}"
        )
    if choice.file and settings.source is not None:
        raise ConfigurationError("choose a backup", "both a file and a target were given")
    if not choice.file and settings.source is None:
        raise ConfigurationError("choose a backup", "no target was given")


def with_latest_spelled_out(choice: BackupChoice, prefix: str) -> BackupChoice:
    """The key "latest", as other commands take it, gets the same checks as the selection `latest`."""
    if choice.key.removeprefix(f"{prefix}/") != "latest":
        return choice
    return replace(choice, key="", latest=True)


def candidates(
    choice: BackupChoice, prefix: str, backups: Iterable[StoredBackup]
) -> tuple[StoredBackup, ...]:
    """The backups that `latest` or `before` may select, the best first.

    Raises ObjectNotFoundError, which describes the existing backups.
    """
    everything = sorted(backups, key=age_order, reverse=True)
    if found := fitting(choice, everything):
        return found
    raise ObjectNotFoundError(
        f"find {_describe(choice)} below {prefix}/", _describe_existing(everything, choice)
    )


def fitting(choice: BackupChoice, backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """As `candidates`, in the order of `backups`. There may be none."""
    return tuple(
        backup
        for backup in backups
        if backup.good
        and backup.kind not in KINDS_BY_NAME
        and (choice.before is None or backup.taken <= choice.before)
    )


def taken_too_late(choice: BackupChoice, receipt: Receipt) -> bool:
    """Whether the snapshot was taken after the selected time, because the run was late."""
    return choice.before is not None and receipt.taken is not None and receipt.taken > choice.before


def taken_later_error(choice: BackupChoice, prefix: str) -> ObjectNotFoundError:
    """The error if all backups with an early enough slot were taken too late."""
    return ObjectNotFoundError(
        f"find {_describe(choice)} below {prefix}/",
        "the backups scheduled before this time were all taken after it",
    )


def is_in_folder(key: str, prefix: str) -> bool:
    """Whether the key is that of a backup in this folder."""
    return parse_key(key, prefix) is not None


def _describe(choice: BackupChoice) -> str:
    if choice.before is None:
        return "the newest good backup"
    return f"the newest good backup until {time_in_words(choice.before)}"


def _describe_existing(backups: list[StoredBackup], choice: BackupChoice) -> str:
    if not backups:
        return "there is no backup"
    proven = [backup for backup in backups if backup.good]
    wrong = sum(backup.damaged or backup.misdated for backup in backups)
    ordinary = [backup for backup in proven if backup.kind not in KINDS_BY_NAME]
    parts = [
        _counted(
            len(backups) - len(proven) - wrong,
            "backup",
            " without a receipt (bao-backup verify can write it)",
        ),
        _counted(wrong, "damaged or misdated one", " (select it by its ID or key)"),
        *(
            _counted(
                sum(backup.kind == kind for backup in proven), f"{kind} one", " (select it by its ID or key)"
            )
            for kind in sorted(KINDS_BY_NAME)
        ),
        _later(ordinary, choice.before),
    ]
    found = " and ".join(part for part in parts if part)
    return f"there {'is' if found.startswith('1 ') else 'are'} only {found}"


def _counted(count: int, one: str, remark: str) -> str:
    return f"{count_in_words(count, one)}{remark}" if count else ""


def _later(ordinary: list[StoredBackup], before: datetime | None) -> str:
    if not ordinary or before is None:
        return ""
    return (
        f"{count_in_words(len(ordinary), 'later one')}, the oldest from {time_in_words(ordinary[-1].taken)}"
    )
