"""Lists a cluster's restores for the report, from restore records and safety backups."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from enum import StrEnum

from bao_backup.core.catalog.names import PRE_RESTORE_KIND, folder_of, parse_key, plain_key
from bao_backup.core.report.report import ReportedBackup
from bao_backup.core.restore.compatibility import are_other_members
from bao_backup.core.restore.records import RecordedRestore
from bao_backup.core.values import Moment, Value

#: The longest that a restore is assumed to take, from its safety backup to its record.
_MAX_DURATION = timedelta(hours=4)


class RestoreEvidence(StrEnum):
    """How the report knows of a restore."""

    RECORD = "record"
    UNREADABLE_RECORD = "unreadable record"
    #: The restore may have failed, or an earlier release ran it.
    SAFETY_BACKUP = "safety backup without a record"


class ReportedRestore(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One restore. The fields are those of `RestoreRecord`, and none of them is authenticated."""

    time: Moment
    evidence: RestoreEvidence
    backup: str | None = None
    safety_backup: str | None = None
    by: str | None = None
    document: str | None = None
    outcome: str | None = None
    servers: tuple[str, ...] = ()


def list_restores(
    recorded: Iterable[RecordedRestore], backups: Sequence[ReportedBackup], since: datetime
) -> tuple[list[ReportedRestore], int]:
    """Return the cluster's restores, newest first, and the number of restores into other servers.

    The cluster's servers are those that its regular `backups` were taken from. Rehearsals and refreshes of
    staging leave their records and safety backups in the same folder.
    """
    restores = list(map(_from_record, recorded))
    restores += _without_record(backups, restores, since)
    servers = list(
        {server for backup in backups if not _is_safety_backup(backup) for server in backup.servers}
    )
    own = [restore for restore in restores if not are_other_members(restore.servers, servers)]
    return sorted(own, key=lambda restore: restore.time, reverse=True), len(restores) - len(own)


def _from_record(restore: RecordedRestore) -> ReportedRestore:
    time, record = restore
    if record is None:
        return ReportedRestore(time=time, evidence=RestoreEvidence.UNREADABLE_RECORD)
    return ReportedRestore(
        time=time,
        evidence=RestoreEvidence.RECORD,
        backup=record.backup,
        safety_backup=record.safety_backup,
        by=record.by,
        document=record.document,
        outcome=record.outcome,
        servers=record.servers,
    )


def _without_record(
    backups: Iterable[ReportedBackup], recorded: Iterable[ReportedRestore], since: datetime
) -> Iterator[ReportedRestore]:
    """Yield an entry for each safety backup of the report period that belongs to no record."""
    safety_backups = [backup for backup in backups if _is_safety_backup(backup) and backup.taken >= since]
    listed = {_name(_safety_key(restore, safety_backups)) for restore in recorded}
    for backup in safety_backups:
        if _name(backup.key) not in listed:
            listed.add(_name(backup.key))  # other targets have copies
            yield ReportedRestore(
                time=backup.taken,
                evidence=RestoreEvidence.SAFETY_BACKUP,
                safety_backup=backup.key,
                servers=backup.servers,
            )


def _safety_key(restore: ReportedRestore, safety_backups: Iterable[ReportedBackup]) -> str:
    """Return the key of a recorded restore's safety backup, or "" if it has none.

    A record of 0.11.0 has neither that key nor an outcome. It gets its servers' last safety backup before it.
    """
    if restore.outcome:
        return restore.safety_backup or ""
    earlier = [
        (backup.taken, backup.key)
        for backup in safety_backups
        if restore.time - _MAX_DURATION <= backup.taken <= restore.time
        and not are_other_members(restore.servers, backup.servers)
    ]
    return max(earlier, default=(restore.time, ""))[1]


def _is_safety_backup(backup: ReportedBackup) -> bool:
    name = parse_key(backup.key, folder_of(backup.key))
    return name is not None and name.kind == PRE_RESTORE_KIND


def _name(key: str) -> str:
    """Return the part of a backup's key that encryption and a move to another folder leave unchanged."""
    return plain_key(key).rpartition("/")[2]
