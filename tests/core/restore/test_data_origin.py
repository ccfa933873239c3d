"""How evidence shows whether a server holds the backup's data, or still its data from before the restore."""

import pytest
from msgspec.structs import replace
from tests.core.restore.samples import ACCEPTED, BEFORE, LOST, A, D, sample

from bao_backup.core.restore.data_origin import (
    Basis,
    Evidence,
    Verdict,
    combine_evidence,
    decide_verdict,
    evidence_from_cluster_id,
    evidence_from_marker,
    evidence_from_records,
)
from bao_backup.core.restore.settling import HealthSample, SubmittedSnapshot
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison


@pytest.mark.parametrize(
    ("nodes", "found", "origin"),
    [
        ("ass", True, DataOrigin.BEFORE),
        ("ass", False, DataOrigin.BACKUP),
        ("ass", None, DataOrigin.UNKNOWN),
        ("sss", True, DataOrigin.BEFORE),
        ("sss", False, DataOrigin.UNKNOWN),
        ("sss", None, DataOrigin.UNKNOWN),
    ],
)
def test_a_present_marker_proves_old_data_and_its_absence_on_a_leader_proves_a_restore(
    nodes: str, found: bool | None, origin: DataOrigin
) -> None:
    """The marker is written just before the snapshot is sent, so only replaced data lacks it.

    Its absence on a standby proves nothing: the standby may not have received it yet.
    """
    evidence = evidence_from_marker(sample(nodes, led_by=D), found=found)
    assert evidence.origin is origin
    assert (evidence.basis is Basis.MARKER) == (origin is not DataOrigin.UNKNOWN)
    assert bool(evidence.doubt) == (origin is DataOrigin.BACKUP)


@pytest.mark.parametrize(
    ("before", "now", "is_evidence"),
    [
        ("own", "other", True),
        ("own", "own", False),
        ("", "other", False),
        ("own", "", False),
        ("", "", False),
    ],
)
def test_the_cluster_id_is_evidence_of_a_restore_only_if_it_has_changed(
    before: str, now: str, is_evidence: bool
) -> None:
    """The id is part of the data. An unchanged or unknown id proves nothing."""
    submitted = replace(ACCEPTED, leader=Leader(address=A, cluster_id=before))
    evidence = evidence_from_cluster_id(submitted, Leader(address=A, cluster_id=now))
    if not is_evidence:
        assert evidence is None
        return
    assert evidence is not None
    assert (evidence.origin, evidence.basis) == (DataOrigin.BACKUP, Basis.IDENTITY)
    assert evidence.text == "has the cluster id other, and had own before"
    assert "its records were not compared" in evidence.doubt


@pytest.mark.parametrize(
    ("comparison", "origin"),
    [
        (RecordComparison(backup=9, backup_held=9), DataOrigin.BACKUP),
        (RecordComparison(backup=9, backup_held=8, backup_differences=1), DataOrigin.UNKNOWN),
        (
            RecordComparison(
                backup=9, backup_differences=9, with_before=True, before_witnesses=4, before_witnesses_held=4
            ),
            DataOrigin.BEFORE,
        ),
    ],
)
def test_a_record_comparison_becomes_evidence_with_its_origin_and_description(
    comparison: RecordComparison, origin: DataOrigin
) -> None:
    """After a restore, the server's records are compared with the backup's.

    The origin is the backup if all match, the old data if those from before remain, and unknown after a
    partial match.
    """
    assert evidence_from_records(comparison) == Evidence(
        origin=origin, basis=Basis.RECORDS, text=f"holds {comparison.describe()}"
    )


ANEW = sample("-as", since="2")
ELSEWHERE = sample("sss", led_by=D)
VERDICTS = [
    (DataOrigin.BACKUP, BEFORE, Verdict.RESTORED),
    (DataOrigin.BACKUP, ANEW, Verdict.RESTORED),
    (DataOrigin.BACKUP, ELSEWHERE, Verdict.RESTORED),
    (DataOrigin.BEFORE, BEFORE, Verdict.NOT_YET),
    (DataOrigin.BEFORE, ANEW, Verdict.NOT_RESTORED),
    (DataOrigin.BEFORE, sample("ass", since="2"), Verdict.NOT_RESTORED),
    (DataOrigin.BEFORE, sample("-as", since=""), Verdict.NOT_YET),
    (DataOrigin.BEFORE, ELSEWHERE, Verdict.NOT_YET),
    (DataOrigin.UNKNOWN, BEFORE, Verdict.NOT_YET),
    (DataOrigin.UNKNOWN, ANEW, Verdict.NOT_YET),
]


@pytest.mark.parametrize(("origin", "seen", "verdict"), VERDICTS)
@pytest.mark.parametrize("basis", Basis)
@pytest.mark.parametrize("submitted", [ACCEPTED, LOST])
def test_the_verdict_is_restored_for_backup_data_and_not_for_a_new_leaders_old_data(
    origin: DataOrigin, seen: HealthSample, verdict: Verdict, basis: Basis, submitted: SubmittedSnapshot
) -> None:
    """After a snapshot was sent, data of unknown origin leaves the verdict open.

    So does old data without a known new leader, since the leader that received the snapshot may still apply
    it.
    """
    assert decide_verdict(submitted, seen, Evidence(origin=origin, basis=basis, text="holds it")) is verdict


EQUAL = RecordComparison(backup=9, backup_held=9)
ALONE = RecordComparison(
    backup=9, backup_held=8, backup_encrypted_held=7, backup_differences=1, backup_missing=1
)
TIE = replace(ALONE, with_before=True, before_differences=1)
OF_BEFORE = replace(TIE, before_witnesses_held=1)
GONE, NO_MARKER = DataOrigin.BACKUP, DataOrigin.UNKNOWN
#: Inputs: the records, the marker's evidence, and whether the leader has settled. Expected: the origin, and
#: whether an unknown origin is final.
COMBINED = {
    "equal": (EQUAL, NO_MARKER, False, DataOrigin.BACKUP, False),
    "no safety backup, marker gone": (ALONE, GONE, False, DataOrigin.BACKUP, False),
    "every witness written again, marker gone": (TIE, GONE, False, DataOrigin.BACKUP, False),
    "deleted again, marker gone": (replace(TIE, before_differences=0), GONE, False, DataOrigin.BACKUP, False),
    "a later backup, marker gone": (OF_BEFORE, GONE, False, DataOrigin.UNKNOWN, True),
    "another cluster": (replace(TIE, backup_encrypted_held=0), GONE, False, DataOrigin.UNKNOWN, True),
    "most keys lost": (replace(ALONE, backup_lost=5), GONE, False, DataOrigin.UNKNOWN, True),
    "not applied": (OF_BEFORE, NO_MARKER, True, DataOrigin.BEFORE, False),
    "may still be applied": (TIE, NO_MARKER, False, DataOrigin.UNKNOWN, False),
    "cannot be applied any more": (TIE, NO_MARKER, True, DataOrigin.UNKNOWN, True),
    "a backup between": (
        replace(OF_BEFORE, backup_witnesses_held=1),
        NO_MARKER,
        False,
        DataOrigin.UNKNOWN,
        True,
    ),
}


@pytest.mark.parametrize(("records", "marker", "settled", "origin", "final"), COMBINED.values(), ids=COMBINED)
def test_a_missing_marker_proves_a_restore_if_the_records_nearly_match_the_backup(
    records: RecordComparison, marker: DataOrigin, settled: bool, origin: DataOrigin, final: bool
) -> None:
    """The marker is written just before the snapshot is sent, so its absence shows that data was replaced.

    If the records suggest another backup or cluster, or most keys are lost, the verdict is UNKNOWN. Without
    evidence from the marker, the result depends on the records and on whether the leader has settled.
    """
    found = combine_evidence(
        records, Evidence(origin=marker, basis=Basis.MARKER, text="is gone"), settled=settled
    )
    assert (found.origin, found.final) == (origin, final)
    assert (decide_verdict(ACCEPTED, BEFORE, found) is Verdict.UNKNOWN) == final
