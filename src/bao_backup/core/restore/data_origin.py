"""Decides whether a settled leader holds the backup's data, or still its data from before the restore.

The best evidence is a comparison of records. If records cannot be read, a marker is used: it is written into
the server's data just before the snapshot is sent, so it is missing only if the data was replaced. A denied
request, a missing response and an invalidated login are not evidence.

A server whose records differ from the backup's has either been written to since, or holds the data of a
neighbour: another backup of the same cluster, which shares most of its records. `Similarity` distinguishes
the two cases. See docs/decisions/0017-evidence-of-a-restore.md.
"""

from collections.abc import Iterable
from enum import StrEnum

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.restore.settling import HealthSample, SubmittedSnapshot, leadership_changed
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison
from bao_backup.core.values import Value

#: The maximum number of backups to compare in each direction, newer and older.
MAX_NEIGHBOURS = 5


class Basis(StrEnum):
    """The kind of evidence."""

    RECORDS = "records"
    #: The cluster's id.
    IDENTITY = "identity"
    MARKER = "marker"
    #: No evidence was available.
    NONE = "none"


NOT_COMPARED_PREFIX = (
    "the server has other data than before, but its records were not compared with the backup's: "
)
_NOT_COMPARED_WARNING = f"{NOT_COMPARED_PREFIX}no login with permission to read them works"


class Evidence(Value, frozen=True, kw_only=True):
    """The origin of a leader's data at one moment, and the basis of this finding."""

    origin: DataOrigin
    basis: Basis = Basis.NONE
    #: A message that follows the server's address: "holds 131 of the 132 records of the backup; ...".
    text: str
    #: A message about what the evidence does not cover. Empty if it covers everything.
    doubt: str = ""
    #: The origin is unknown, and querying this leader again cannot change that.
    final: bool = False


def evidence_from_records(comparison: RecordComparison) -> Evidence:
    """Convert a comparison of records to evidence."""
    text = f"holds {comparison.describe()}"
    return Evidence(origin=comparison.origin, basis=Basis.RECORDS, text=text, doubt=comparison.caveat)


def evidence_from_cluster_id(submitted: SubmittedSnapshot, leader: Leader) -> Evidence | None:
    """Return evidence of a restore if the cluster id has changed, or None if it is unchanged or unknown.

    The id is part of the server's data.
    """
    previous_id = submitted.leader.cluster_id
    if not previous_id or not leader.cluster_id or leader.cluster_id == previous_id:
        return None
    text = f"has the cluster id {leader.cluster_id}, and had {previous_id} before"
    return Evidence(origin=DataOrigin.BACKUP, basis=Basis.IDENTITY, text=text, doubt=_NOT_COMPARED_WARNING)


def evidence_from_marker(sample: HealthSample, *, found: bool | None) -> Evidence:
    """Derive evidence from the marker's presence or absence.

    Args:
        sample: the cluster's health. Only absence on the leader counts: a standby may not have received
            the marker yet.
        found: whether the server's data contains the marker. None if there is no marker, it has expired, or
            the server did not respond.
    """
    if found:
        text = "still has the marker that was written just before the snapshot was sent"
        return Evidence(origin=DataOrigin.BEFORE, basis=Basis.MARKER, text=text)
    if found is False and sample.leader is not None:
        text = "no longer has the marker that was written just before the snapshot was sent"
        return Evidence(origin=DataOrigin.BACKUP, basis=Basis.MARKER, text=text, doubt=_NOT_COMPARED_WARNING)
    return Evidence(origin=DataOrigin.UNKNOWN, text="does not show which data it has")


def combine_evidence(comparison: RecordComparison, other: Evidence, *, settled: bool) -> Evidence:
    """Combine a comparison of records with the evidence from the cluster id or the marker.

    If `other` shows that the data was replaced, the records need only be related to the backup's: clients
    may have changed any number of them since.

    Args:
        comparison: the comparison of the server's records with the backup's.
        other: the evidence from the cluster id or the marker.
        settled: whether it is too late for any snapshot to be applied, regardless of `other`.
    """
    records = evidence_from_records(comparison)
    if records.origin is DataOrigin.BACKUP:
        return records
    if other.origin is DataOrigin.BACKUP:
        if comparison.is_related and not comparison.before_witnesses_held:
            return replace(records, origin=DataOrigin.BACKUP, basis=other.basis)
        text = f"{other.text}, but {records.text}: another backup was restored"
        return replace(records, origin=DataOrigin.UNKNOWN, text=text, final=True)
    if records.origin is DataOrigin.BEFORE:
        return records
    final = settled or comparison.backup_witnesses_held > 0
    return replace(records, text=f"{records.text}: {comparison.unknown_origin_reason}", final=final)


class Verdict(StrEnum):
    """The conclusion from the evidence of a settled leader."""

    RESTORED = "restored"
    NOT_RESTORED = "not restored"
    NOT_YET = "not yet"
    #: Further waiting cannot decide it.
    UNKNOWN = "unknown"


def decide_verdict(submitted: SubmittedSnapshot, sample: HealthSample, evidence: Evidence) -> Verdict:
    """Decide from a settled leader's evidence whether the backup was restored.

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


class Similarity(StrEnum):
    """Whether the server's data matches a neighbouring backup better than the selected backup."""

    #: The server has a write that only the neighbour contains: its data is not the backup's.
    CERTAIN = "certain"
    #: The server differs less from the neighbour. Clients that delete records can cause that, too.
    CLOSER = "closer"
    #: It makes no difference to the server's data which of the two was restored.
    NO_CLOSER = "no closer"
    #: The server has a write that only the backup contains. This rules out more distant neighbours too.
    RULED_OUT = "ruled out"


def split_neighbours(key: str, backups: Iterable[StoredBackup]) -> tuple[list[StoredBackup], ...]:
    """Return two lists: the backups newer than `key` and those older, each nearest first.

    `backups` must be sorted newest first. Returns () if `key` is not among them.
    """
    present = [backup for backup in backups if not backup.lost]
    for index, backup in enumerate(present):
        if backup.key == key:
            return present[:index][::-1], present[index + 1 :]
    return ()


def classify_similarity(comparison: RecordComparison) -> Similarity:
    """Decide whether the server's data matches a neighbouring backup better than the selected backup.

    In `comparison`, the `backup_*` fields refer to the selected backup, and the `before_*` fields to the
    neighbour. A witness is a write that only one of the two backups contains.
    """
    if comparison.before_witnesses_held:
        return Similarity.CERTAIN
    if comparison.backup_witnesses_held:
        return Similarity.RULED_OUT
    closer = comparison.before_differences < comparison.backup_differences
    return Similarity.CLOSER if closer else Similarity.NO_CLOSER


def needs_neighbour_check(comparison: RecordComparison) -> bool:
    """Whether to check that the server did not receive an older or newer backup instead of this one.

    Call it after the restore was seen to be applied. The check is needed if the server is missing more than
    1% of the backup's records.
    """
    return 100 * comparison.backup_missing > comparison.backup


def describe_similarity(key: str, comparison: RecordComparison) -> str:
    """Explain why the server's data may come from the neighbouring backup `key`."""
    if classify_similarity(comparison) is Similarity.CERTAIN:
        count = comparison.before_witnesses_held
        return f"it holds another backup's data: {count:,} of its records are in {key}, and not in this one"
    return (
        f"it differs less from {key} ({comparison.before_differences:,} records) than from this backup"
        f" ({comparison.backup_differences:,}): that one was restored, or clients deleted the same records"
    )
