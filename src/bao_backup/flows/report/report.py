"""Reads the evidence of a cluster's stored and deleted backups, for the report to an auditor."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.attestations.history import Entry
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import (
    HistoryName,
    attestation_key,
    history_key,
    named_statements,
    parse_history_key,
)
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.core.report.report import (
    RejectedStatement,
    Report,
    ReportedBackup,
    measure_recovery_point,
    merged,
    recovery_time,
    totals,
)
from bao_backup.core.retention.holds import RELEASES, Release
from bao_backup.flows.attestations.history import EntryObjects, read_record
from bao_backup.flows.attestations.statements import read_statement
from bao_backup.flows.report.examine import UNREADABLE, Examiner
from bao_backup.flows.retention.holds import holds_of, read_release
from bao_backup.flows.storage.read import Readable, concurrently

_NO_RECORD = "it was deleted without a record"


class _Past(NamedTuple):
    """What records of the history say. A backup may be there several times, and may still be stored."""

    backups: list[ReportedBackup]
    discards: list[Release]
    rejected: list[RejectedStatement]


class ReportFlow:
    """Makes the report about one cluster.

    Args:
        store: where the backups are.
        trusted: with any key here, only what one of them signed counts.
        since: the report is about backups and statements from then on.
        now: the time of the report.
    """

    def __init__(self, store: Readable, trusted: Sequence[PublicKey], since: datetime, now: datetime) -> None:
        self._store = store
        self._trusted = trusted
        self._since = since
        self._now = now
        self._examiner = Examiner(store, trusted, since, now, stored=True)

    def make(self, prefix: str, backups: Sequence[StoredBackup]) -> Report:
        """Examine the backups below `prefix`, which are sorted, the newest first. Raises StorageError."""
        keys = [stored.key for stored in self._store.list(prefix)]
        past = self._history(prefix, keys)
        checked = {each.key for each in past.backups if each.findings}
        by_key = {b.key: b for b in backups if self._examiner.concerns(b) or b.key in checked}
        examined = concurrently(lambda key: self._examiner.examine(by_key[key]), list(by_key))
        stored = {key: backup for key, (backup, _) in examined.items()}
        deleted = _with_history(stored, {backup.key for backup in backups}, past.backups)
        listed = [each for each in deleted if each.taken >= self._since or each.findings]
        known = [*stored.values(), *listed]
        releases, invalid = self._releases(prefix, keys)
        rejected = (*(each for _, some in examined.values() for each in some), *invalid, *past.rejected)
        for_gaps = {each.key: each for each in (*self._last_before(backups), *stored.values(), *deleted)}
        return Report(
            location=self._store.location,
            prefix=prefix,
            since=self._since,
            until=self._now,
            trusted_keys=tuple(key.key_id for key in self._trusted),
            totals=totals(known, self._since),
            recovery_point=measure_recovery_point(list(for_gaps.values()), self._since, self._now),
            recovery_time=recovery_time(known),
            backups=tuple(stored.values()),
            rejected=tuple(dict.fromkeys(rejected)),
            older=len(backups) - len(stored),
            holds=tuple(hold for backup in backups for hold in holds_of(self._store, backup, self._now)),
            releases=tuple(
                sorted(dict.fromkeys((*releases, *past.discards)), key=lambda each: each.time, reverse=True)
            ),
            deleted=tuple(listed),
        )

    def _releases(self, prefix: str, keys: Iterable[str]) -> tuple[list[Release], list[RejectedStatement]]:
        """What people accepted and unpinned, the newest first. These statements outlive their backups."""
        releases, rejected = [], []
        for name in reversed(named_statements(keys, RELEASES)):
            if name.moment >= self._since and name.backup.rpartition("/")[0] == prefix:
                try:
                    releases.append(read_release(self._store, name, self._trusted))
                except UNREADABLE as error:
                    rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
        return releases, rejected

    def _last_before(self, backups: Sequence[StoredBackup]) -> tuple[ReportedBackup, ...]:
        """The last good backup before the report's time: the first gap may begin there."""
        for backup in good_backups(backups):
            if backup.taken < self._since and (reported := self._examiner.examine(backup)[0]).good:
                return (reported,)
        return ()

    def _history(self, prefix: str, keys: Iterable[str]) -> _Past:
        """Read the records of the report's time.

        Earlier ones hold nothing of it, not even the start of the first gap: a backup stays until the next.
        """
        names = {key: parse_history_key(key, prefix) for key in keys}
        first = self._since.replace(microsecond=0)
        wanted = {key: name for key, name in names.items() if name and name.moment >= first}
        past = _Past([], [], [])
        for each in concurrently(lambda key: self._record(wanted[key]), list(wanted)).values():
            past.backups.extend(each.backups)
            past.discards.extend(each.discards)
            past.rejected.extend(each.rejected)
        return past

    def _record(self, name: HistoryName) -> _Past:
        past = _Past([], [], [])
        try:
            record = read_record(self._store, name)
        except UNREADABLE as error:
            past.rejected.append(RejectedStatement(key=history_key(name), why=error.why))
            return past
        for entry in record.backups:
            self._add_entry(past, entry, name)
        return past

    def _add_entry(self, past: _Past, entry: Entry, record: HistoryName) -> None:
        objects = EntryObjects(entry)
        examiner = Examiner(objects, self._trusted, self._since, self._now, stored=False)
        for backup in catalogue(objects.list(record.prefix), record.prefix):
            reported, rejected = examiner.examine(backup)
            past.rejected.extend(rejected)
            reported = replace(reported, deleted=record.moment)
            if not entry.deleted:
                # It only adds checks to what the store, or another record, says about the backup.
                if reported.findings:
                    past.backups.append(replace(reported, good=False, why=_NO_RECORD, sha256=""))
            elif self._trusted and not entry.objects:
                continue  # what a killed run left claims nothing
            elif self._trusted and not reported.signed_by:
                why = f"{backup.key.rpartition('/')[2]} in it: {reported.why}"
                past.rejected.append(RejectedStatement(key=history_key(record), why=why))
            else:
                past.backups.append(reported)
            self._add_discards(past, objects, backup)

    def _add_discards(self, past: _Past, objects: Readable, backup: StoredBackup) -> None:
        """As for `accept` and `unpin`, an unsigned one is shown as a claim. It changes no number."""
        for name in named_statements(backup.attestations, {AttestationKind.DISCARDED}):
            try:
                try:
                    statement = read_statement(objects, name, DiscardedBackup, self._trusted)
                except UntrustedBackupError:
                    statement = read_statement(objects, name, DiscardedBackup)
            except UNREADABLE as error:
                past.rejected.append(RejectedStatement(key=attestation_key(*name), why=error.why))
                continue
            said = statement.predicate
            past.discards.append(
                Release(
                    kind=AttestationKind.DISCARDED,
                    backup=backup.key,
                    time=said.time,
                    by=said.by,
                    reason=said.reason,
                    ended=(f"{said.damage}: {said.message}",),
                    signed_by=next(iter(statement.signed_by), ""),
                )
            )


def _with_history(
    stored: dict[str, ReportedBackup], there: set[str], past: Iterable[ReportedBackup]
) -> list[ReportedBackup]:
    """Add the history's checks to the `stored` backups. Returns the backups that are not `there` any more."""
    deleted: dict[str, ReportedBackup] = {}
    for each in sorted(past, key=_precedence):
        if each.key in stored:
            stored[each.key] = merged(stored[each.key], each)
        elif each.key in deleted:
            deleted[each.key] = merged(deleted[each.key], each)
        elif each.key not in there:
            deleted[each.key] = each
    return sorted(deleted.values(), key=lambda each: (each.taken, each.key), reverse=True)


def _precedence(backup: ReportedBackup) -> tuple[bool, ...]:
    """Which of several records describes a backup: one with a receipt; there, damage before success."""
    damaged = not backup.good and not all(each.passed for each in backup.findings)
    return not backup.sha256, not damaged, not backup.good
