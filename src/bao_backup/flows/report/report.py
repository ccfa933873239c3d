"""Builds the audit report from the evidence of a cluster's stored and deleted backups."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.history import HistoryEntry
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import (
    HistoryName,
    attestation_key,
    history_key,
    parse_attestation_keys,
    parse_history_key,
    restore_record_key,
)
from bao_backup.core.catalog.selection import Selection, good_backups
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.core.report.report import (
    RejectedAttestation,
    Report,
    ReportedBackup,
    count_totals,
    find_last_before,
    measure_recovery_point,
    measure_recovery_time,
    merge_checks,
)
from bao_backup.core.restore.records import RecordedRestore
from bao_backup.core.retention.holds import MARKS_BY_RELEASE, Release
from bao_backup.flows.attestations.history import HistoryEntryStore, read_history_record
from bao_backup.flows.attestations.restores import list_restores, read_restores
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.report.examine import REJECTION_ERRORS, Examiner
from bao_backup.flows.retention.holds import read_holds, read_releases
from bao_backup.flows.storage.read import Readable, map_concurrently
from bao_backup.flows.storage.real_times import with_real_times

_NO_RECORD = "it was deleted without a record"


class _History(NamedTuple):
    """The contents of history records. A backup may appear several times, and may still be stored."""

    backups: list[ReportedBackup]
    discards: list[Release]
    rejected: list[RejectedAttestation]


class ReportFlow:
    """Builds the report on one cluster.

    Args:
        store: where the backups are.
        trusted: if not empty, only what one of these keys signed counts.
        since: the start of the report period.
        now: the time of the report.
        secondary: whether the store is known to be a secondary target.
    """

    def __init__(
        self,
        store: Readable,
        trusted: Sequence[PublicKey],
        since: datetime,
        now: datetime,
        *,
        secondary: bool = False,
    ) -> None:
        self._store = store
        self._trusted = trusted
        self._since = since
        self._now = now
        self._is_secondary = secondary
        self._examiner = Examiner(store, trusted, since, now, stored=True, secondary=secondary)

    def build(self, prefix: str, backups: Sequence[StoredBackup]) -> Report:
        """Build the report on the backups below `prefix`, which are newest first. Raises StorageError."""
        backups = with_real_times(self._store, backups, Selection(since=self._since))
        keys = [stored.key for stored in self._store.list(prefix)]
        history = self._read_history(prefix, keys)
        checked_keys = {backup.key for backup in history.backups if backup.findings}
        relevant = {
            backup.key: backup
            for backup in backups
            if self._examiner.is_relevant(backup) or backup.key in checked_keys
        }
        examined = map_concurrently(lambda key: self._examiner.examine(relevant[key]), list(relevant))
        stored = {key: backup for key, (backup, _) in examined.items()}
        deleted = _merge_history(stored, {backup.key for backup in backups}, history.backups)
        deleted_in_period = [
            backup for backup in deleted if backup.taken >= self._since or backup.findings or not backup.good
        ]
        reported = [*stored.values(), *deleted_in_period]
        releases, invalid_releases = self._read_releases(prefix, keys)
        rejected = [attestation for _, rejections in examined.values() for attestation in rejections]
        rejected += invalid_releases
        rejected += history.rejected
        unique_releases = dict.fromkeys((*releases, *history.discards))
        rpo_backups = {
            backup.key: backup
            for backup in (*self._last_good_before_period(backups), *stored.values(), *deleted)
        }
        return Report(
            location=self._store.location,
            prefix=prefix,
            since=self._since,
            until=self._now,
            trusted_keys=tuple(key.key_id for key in self._trusted),
            totals=count_totals(reported, self._since),
            recovery_point=measure_recovery_point(list(rpo_backups.values()), self._since, self._now),
            recovery_time=measure_recovery_time(reported),
            backups=tuple(stored.values()),
            rejected=tuple(dict.fromkeys(rejected)),
            older=len(backups) - len(stored),
            holds=tuple(hold for backup in backups for hold in read_holds(self._store, backup, self._now)),
            releases=tuple(sorted(unique_releases, key=lambda release: release.time, reverse=True)),
            deleted=tuple(deleted_in_period),
            last_before=find_last_before(rpo_backups.values(), self._since),
        )

    def read_restores(self, prefix: str) -> dict[str, RecordedRestore]:
        """Read the restore records of the report period, by their keys. Raises StorageError."""
        names = list_restores(self._store, prefix, self._since)
        return dict(zip(map(restore_record_key, names), read_restores(self._store, names), strict=True))

    def _read_releases(
        self, prefix: str, keys: Iterable[str]
    ) -> tuple[list[Release], list[RejectedAttestation]]:
        """Read the `accepted` and `unpinned` attestations of the report period among `keys`.

        Returns the valid releases, newest first, and the rejected attestations. Their backups may have been
        deleted since.
        """
        names = [
            name
            for name in parse_attestation_keys(keys, MARKS_BY_RELEASE)
            if name.moment >= self._since and name.backup.rpartition("/")[0] == prefix
        ]
        releases, errors = read_releases(self._store, names, self._trusted)
        rejected = [
            RejectedAttestation(key=attestation_key(*name), why=error.why) for name, error in errors.items()
        ]
        return releases[::-1], rejected

    def _last_good_before_period(self, backups: Sequence[StoredBackup]) -> tuple[ReportedBackup, ...]:
        """Return the last good backup before the report period, if any: the first gap may start there."""
        for backup in good_backups(backups):
            if backup.real_time < self._since:
                reported, _ = self._examiner.examine(backup)
                if reported.good:
                    return (reported,)
        return ()

    def _read_history(self, prefix: str, keys: Iterable[str]) -> _History:
        """Read the history records that were written during the report period.

        Earlier records are not needed, even to find the last backup before the period: retention keeps that
        backup until a newer one exists.
        """
        names = {key: parse_history_key(key, prefix) for key in keys}
        period_start = self._since.replace(microsecond=0)
        in_period = {key: name for key, name in names.items() if name and name.moment >= period_start}
        history = _History([], [], [])
        for record in map_concurrently(
            lambda key: self._read_record(in_period[key]), list(in_period)
        ).values():
            history.backups.extend(record.backups)
            history.discards.extend(record.discards)
            history.rejected.extend(record.rejected)
        return history

    def _read_record(self, name: HistoryName) -> _History:
        history = _History([], [], [])
        try:
            record = read_history_record(self._store, name)
        except REJECTION_ERRORS as error:
            history.rejected.append(RejectedAttestation(key=history_key(name), why=error.why))
            return history
        for entry in record.backups:
            self._add_entry(history, entry, name)
        return history

    def _add_entry(self, history: _History, entry: HistoryEntry, record: HistoryName) -> None:
        """Evaluate the backup in one history entry, and add the result to `history`."""
        objects = HistoryEntryStore(entry)
        examiner = Examiner(
            objects, self._trusted, self._since, self._now, stored=False, secondary=self._is_secondary
        )
        for backup in build_catalog(objects.list(record.prefix), record.prefix):
            reported, rejected = examiner.examine(backup)
            history.rejected.extend(rejected)
            reported = replace(reported, deleted=record.moment)
            if not entry.deleted:
                # It only adds checks to what the store, or another record, says about the backup.
                if reported.findings:
                    history.backups.append(replace(reported, good=False, why=_NO_RECORD, sha256=""))
            elif not self._trusted or reported.signed_by:
                history.backups.append(reported)
            # The leftover of a killed run has no attestation to reject. A discarded backup is listed as such.
            elif entry.objects and not parse_attestation_keys(
                backup.attestations, {AttestationKind.DISCARDED}
            ):
                why = f"{backup.key.rpartition('/')[2]} in it: {reported.why}"
                history.rejected.append(RejectedAttestation(key=history_key(record), why=why))
            self._add_discards(history, objects, backup)

    def _add_discards(self, history: _History, objects: Readable, backup: StoredBackup) -> None:
        """Add the backup's `discarded` attestations to `history`.

        An attestation without a trusted signature is listed too, with no signer. It affects no totals.
        """
        for name in parse_attestation_keys(backup.attestations, {AttestationKind.DISCARDED}):
            try:
                try:
                    attestation = read_attestation(objects, name, DiscardedBackup, self._trusted)
                except UntrustedBackupError:
                    attestation = read_attestation(objects, name, DiscardedBackup)
            except REJECTION_ERRORS as error:
                history.rejected.append(RejectedAttestation(key=attestation_key(*name), why=error.why))
                continue
            discarded = attestation.predicate
            history.discards.append(
                Release(
                    kind=AttestationKind.DISCARDED,
                    backup=backup.key,
                    time=discarded.time,
                    by=discarded.by,
                    reason=discarded.reason,
                    ended=(f"{discarded.damage}: {discarded.message}",),
                    signed_by=next(iter(attestation.signed_by), ""),
                )
            )


def _merge_history(
    stored: dict[str, ReportedBackup], existing_keys: set[str], history_backups: Iterable[ReportedBackup]
) -> list[ReportedBackup]:
    """Merge the history's checks into `stored` in place, and return the deleted backups, newest first.

    `stored` has only the backups that the report lists. `existing_keys` has the keys of all backups that are
    still in the store, which never count as deleted.
    """
    deleted: dict[str, ReportedBackup] = {}
    for backup in sorted(history_backups, key=_record_precedence):
        if backup.key in stored:
            stored[backup.key] = merge_checks(stored[backup.key], backup)
        elif backup.key in deleted:
            deleted[backup.key] = merge_checks(deleted[backup.key], backup)
        elif backup.key not in existing_keys:
            deleted[backup.key] = backup
    return sorted(deleted.values(), key=lambda backup: (backup.taken, backup.key), reverse=True)


def _record_precedence(backup: ReportedBackup) -> tuple[bool, ...]:
    """Return the sort key that decides which of a backup's several history entries is reported.

    An entry with a receipt comes first. After that, one that shows damage comes before a good one.
    """
    damaged = not backup.good and not all(check.passed for check in backup.findings)
    return not backup.sha256, not damaged, not backup.good
