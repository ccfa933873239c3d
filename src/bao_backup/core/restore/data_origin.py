"""Evidence of the origin of a settled leader's data: the backup, or the time before the restore.

A comparison of records is the best evidence. If records cannot be read, a marker is the evidence: it was
written into the server's data just before the snapshot was sent, so only other data lacks it. A refusal,
silence, and a login that is gone are no evidence (docs/decisions/0017-evidence-of-a-restore.md).

Tells a backup from its neighbours: the other backups of its cluster, which share most of its records.

A server whose records differ from the backup's was written to since, or has the data of a neighbour
(docs/decisions/0017-evidence-of-a-restore.md).
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.restore.settling import HealthSample, Submitted, leadership_changed
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.core.values import Value

#: How many newer backups are compared at most, and how many older ones.
MOST_NEIGHBOURS = 5


class Basis(StrEnum):
    """The kind of evidence."""

    RECORDS = "records"
    #: The cluster's id.
    IDENTITY = "identity"
    MARKER = "marker"
    #: There was nothing to ask for.
    NONE = "none"


_NOT_COMPARED = (
    "the server has other data than before, but its records were not compared with the backup's: no login"
    " with permission to read them works"
)


class Evidence(Value, frozen=True, kw_only=True):
    """The origin of a leader's data at one moment, and the basis of this finding."""

    origin: DataOrigin
    basis: Basis = Basis.NONE
    #: For people, after "https://a:8200": "holds 131 of the 132 records of the backup; ...".
    text: str
    #: What the evidence does not cover, for people. Empty if it covers everything.
    doubt: str = ""
    #: The origin is unknown, and asking this leader again cannot change that.
    final: bool = False


def evidence_of_records(comparison: RecordComparison) -> Evidence:
    """Evidence from a comparison of records."""
    text, doubt = f"holds {comparison.describe()}", comparison.doubt
    return Evidence(origin=comparison.origin, basis=Basis.RECORDS, text=text, doubt=doubt)


def evidence_of_identity(submitted: Submitted, now: Leader) -> Evidence | None:
    """Evidence from the cluster's id, which is part of the data. None if it did not change or is unknown."""
    before = submitted.leader.cluster_id
    if not before or not now.cluster_id or now.cluster_id == before:
        return None
    text = f"has the cluster id {now.cluster_id}, and had {before} before"
    return Evidence(origin=DataOrigin.BACKUP, basis=Basis.IDENTITY, text=text, doubt=_NOT_COMPARED)


def evidence_of_marker(sample: HealthSample, *, found: bool | None) -> Evidence:
    """Evidence from the marker.

    Args:
        sample: who leads. A standby may not have received the marker yet, so its "no" shows nothing.
        found: whether the server's data has the marker. None without a marker, after its expiry, or without
            an answer.
    """
    if found:
        text = "still has the marker that was written just before the snapshot was sent"
        return Evidence(origin=DataOrigin.BEFORE, basis=Basis.MARKER, text=text)
    if found is False and sample.leader is not None:
        text = "no longer has the marker that was written just before the snapshot was sent"
        return Evidence(origin=DataOrigin.BACKUP, basis=Basis.MARKER, text=text, doubt=_NOT_COMPARED)
    return Evidence(origin=DataOrigin.UNKNOWN, text="does not show which data it has")


def combine(comparison: RecordComparison, other: Evidence, *, settled: bool) -> Evidence:
    """The evidence of the records together with that of the cluster's id or of the marker.

    If those show that the data was replaced, the records need only be related to the backup's: clients may
    have changed any number since.

    Args:
        comparison: of the records.
        other: of the cluster's id or of the marker.
        settled: no snapshot can still be applied, whatever `other` shows.
    """
    records = evidence_of_records(comparison)
    if records.origin is DataOrigin.BACKUP:
        return records
    if other.origin is DataOrigin.BACKUP:
        if comparison.related and not comparison.before_witnesses_held:
            return replace(records, origin=DataOrigin.BACKUP, basis=other.basis)
        text = f"{other.text}, but {records.text}: another backup was restored"
        return replace(records, origin=DataOrigin.UNKNOWN, text=text, final=True)
    if records.origin is DataOrigin.BEFORE:
        return records
    final = settled or comparison.backup_witnesses_held > 0
    return replace(records, text=f"{records.text}: {comparison.why_unknown}", final=final)


class Verdict(StrEnum):
    """The conclusion from the evidence of a settled leader."""

    RESTORED = "restored"
    NOT_RESTORED = "not restored"
    NOT_YET = "not yet"
    #: Waiting will not tell.
    UNKNOWN = "unknown"


def conclude(submitted: Submitted, sample: HealthSample, evidence: Evidence) -> Verdict:
    """The verdict on a settled leader.

    Old data means "not restored" only under a new leader: the one that received the snapshot may still apply
    it. A standby never proves "not restored", because its data may be older than the leader's.
    """
    if evidence.origin is DataOrigin.BACKUP:
        return Verdict.RESTORED
    if (
        evidence.origin is DataOrigin.BEFORE
        and sample.leader is not None
        and leadership_changed(submitted.before, sample)
    ):
        return Verdict.NOT_RESTORED
    return Verdict.UNKNOWN if evidence.final else Verdict.NOT_YET


class Likeness(StrEnum):
    """How well a neighbour fits a server's data, compared with the backup."""

    #: The server has a write of the neighbour that the backup lacks: its data is not the backup's.
    CERTAIN = "certain"
    #: The server differs less from the neighbour. Clients that delete records can cause that, too.
    CLOSER = "closer"
    #: It makes no difference to the server's data which of the two was restored.
    NO_CLOSER = "no closer"
    #: The server has a write of the backup that the neighbour lacks. So do the backups beyond it.
    RULED_OUT = "ruled out"


def neighbours_of(key: str, backups: Iterable[StoredBackup]) -> tuple[list[StoredBackup], ...]:
    """The newer and the older backups, each nearest first. `backups` are sorted newest first."""
    present = [backup for backup in backups if not backup.lost]
    for place, backup in enumerate(present):
        if backup.key == key:
            return present[:place][::-1], present[place + 1 :]
    return ()


def likeness(comparison: RecordComparison) -> Likeness:
    """Judge a comparison in which a neighbour took the place of the data from before."""
    if comparison.before_witnesses_held:
        return Likeness.CERTAIN
    if comparison.backup_witnesses_held:
        return Likeness.RULED_OUT
    closer = comparison.before_differences < comparison.backup_differences
    return Likeness.CLOSER if closer else Likeness.NO_CLOSER


def needs_neighbours(comparison: RecordComparison) -> bool:
    """Whether a restore that was seen to be applied must rule out the neighbours: over 1% has changed."""
    return 100 * comparison.backup_missing > comparison.backup


def describe_likeness(key: str, comparison: RecordComparison) -> str:
    """Why the server's data may be that of the neighbour `key`."""
    if likeness(comparison) is Likeness.CERTAIN:
        count = comparison.before_witnesses_held
        return f"it holds another backup's data: {count:,} of its records are in {key}, and not in this one"
    return (
        f"it differs less from {key} ({comparison.before_differences:,} records) than from this backup"
        f" ({comparison.backup_differences:,}): that one was restored, or clients deleted the same records"
    )
