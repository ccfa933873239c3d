"""The messages about the outcome of a restore."""

import pytest
from msgspec.structs import replace
from tests.core.restore.samples import ACCEPTED, BEFORE, LOST, WELL, A, B, C, sample

from bao_backup.core.errors.restore import RestoreSealedError, RestoreUnknownError
from bao_backup.core.restore.data_origin import (
    Basis,
    Evidence,
    combine_evidence,
    evidence_from_marker,
    evidence_from_records,
)
from bao_backup.core.restore.outcome import (
    evidence_warnings,
    not_applied_error,
    sealed_error,
    steps_after_restore,
    unknown_outcome_error,
    unverifiable_outcome_warnings,
)
from bao_backup.core.restore.settling import Stability, SubmittedSnapshot, assess_stability
from bao_backup.core.snapshot.record_comparison import DataOrigin, RecordComparison


def test_steps_after_a_restore_name_sealed_nodes_changed_keys_and_lost_tokens() -> None:
    (gone,) = steps_after_restore(WELL, other_keys=False)
    assert "tokens and leases issued since the backup are gone" in gone
    unseal, gone = steps_after_restore(sample("axx"), other_keys=False)
    assert unseal == f"unseal {B}, {C} with the unseal keys from the time of the backup"
    assert "tokens and leases" in gone
    unseal, keys, gone = steps_after_restore(sample("asx"), other_keys=True)
    assert unseal.startswith(f"unseal {C} with")
    assert keys == (
        "after the next restart, only the unseal keys from the time of the backup unseal the server: keep"
        " them, or rekey now"
    )
    assert steps_after_restore(WELL, other_keys=True) == (keys, gone)


def test_a_restore_warns_if_its_records_differ_from_the_backups_or_were_not_compared() -> None:
    """The warning says which applies, and how many records differ. A full match causes no warning."""
    records = evidence_from_records(RecordComparison(backup=9, backup_held=9))
    assert evidence_warnings(records) == ()
    marker = evidence_from_marker(BEFORE, found=False)
    (doubt,) = evidence_warnings(marker)
    assert "its records were not compared with the backup's" in doubt
    assert "bao-backup restore --find-out" in doubt
    changed = RecordComparison(
        backup=9, backup_encrypted_held=6, backup_differences=3, backup_missing=3, backup_lost=1
    )
    (doubt,) = evidence_warnings(combine_evidence(changed, marker, settled=False))
    assert "2 of the backup's records have changed and 1 have disappeared: clients did that, unless" in doubt


@pytest.mark.parametrize(
    ("submitted", "kind", "why", "hint"),
    [
        (
            replace(ACCEPTED, may_seal=True),
            RestoreSealedError,
            f"{A}: sealed, {B}: sealed, {C}: sealed",
            "restart every server, and unseal it with the unseal keys from the time of the backup",
        ),
        (
            replace(LOST, may_seal=True),
            RestoreUnknownError,
            "the server's response was lost",
            "or with those from before the restore if it refuses them; then check which data",
        ),
        (ACCEPTED, RestoreUnknownError, "it failed while it applied the snapshot", "its log says why"),
        (LOST, RestoreUnknownError, "it is unknown which data it has", "its log says why; remove the cause"),
    ],
)
def test_a_sealed_server_gives_restore_sealed_error_only_if_the_seal_was_expected(
    submitted: SubmittedSnapshot, kind: type[Exception], why: str, hint: str
) -> None:
    """A seal is expected if the server accepted a snapshot that was known to be able to seal it.

    Otherwise the outcome is unknown. The hint depends on whose keys the server may now need.
    """
    error = sealed_error("restore", submitted, sample("xxx"))
    assert type(error) is kind
    assert why in error.why
    assert f"{A}: sealed" in error.why
    assert hint in error.hint
    assert "do not restore again" in error.hint
    assert ("the unseal keys from the time of the backup" in error.hint) == submitted.may_seal
    assert ("the addresses of all servers" in error.hint) == (kind is RestoreUnknownError)


@pytest.mark.parametrize(("sent", "kind"), [(ACCEPTED, RestoreSealedError), (LOST, RestoreUnknownError)])
def test_advice_for_a_sealed_server_names_its_automatic_seal_and_not_unseal_keys(
    sent: SubmittedSnapshot, kind: type[Exception]
) -> None:
    error = sealed_error(
        "restore", replace(sent, may_seal=True, automatic_seal="awskms, key k"), sample("xxx")
    )
    assert type(error) is kind
    assert "awskms, key k" in error.hint
    assert (
        "unseal keys"
        not in error.message + steps_after_restore(sample("ax"), other_keys=False, automatic_seal=True)[0]
    )


def test_a_failing_server_counts_as_sealed_only_if_the_backup_has_another_seal() -> None:
    """Such a server responds with 500 until it is started with the backup's seal."""
    sent, failing = replace(ACCEPTED, may_seal=True, other_seal=True), [sample("ooo")] * 3
    assert assess_stability(sent, failing).stability is Stability.SEALED
    assert assess_stability(replace(sent, other_seal=False), failing).stability is Stability.NOT_YET
    error = sealed_error("restore", sent, failing[0])
    assert type(error) is RestoreUnknownError
    assert "configure the backup's seal" in error.hint


def test_the_error_for_an_unapplied_snapshot_names_the_new_leader_and_the_evidence() -> None:
    """After a restore, a new leader still has the old data. The exit code is 4."""
    evidence = Evidence(
        origin=DataOrigin.BEFORE, basis=Basis.RECORDS, text="holds 1 of the 9 records of the backup"
    )
    error = not_applied_error("restore", ACCEPTED, sample("-as", since="2"), evidence)
    assert error.why == f"the new leader, {B}, holds 1 of the 9 records of the backup: nothing was restored"
    assert error.hint.startswith(f"{A} received the snapshot and may be the only node with the backup's data")
    assert error.hint.endswith("restore again")
    assert error.exit_code == 4


@pytest.mark.parametrize(
    ("submitted", "began"), [(ACCEPTED, " accepted the snapshot"), (LOST, "'s response was lost")]
)
def test_the_unknown_outcome_error_lists_what_was_missing_and_exits_9(
    submitted: SubmittedSnapshot, began: str
) -> None:
    """The error lists what kept the restore from checking its outcome, such as a missing permission.

    Its hint suggests `--find-out`, and warns against restoring again.
    """
    error = unknown_outcome_error(
        "restore", submitted, "it leads", "after 600 s", missing=("no right", "no login")
    )
    assert error.why == (
        f"the server{began}, and after 600 s the outcome is still unknown;"
        " last seen: it leads; no right; no login"
    )
    assert "bao-backup restore --find-out" in error.hint
    assert "do not restore again" in error.hint
    assert error.exit_code == 9
    assert unknown_outcome_error("restore", submitted, "it leads", "after 600 s").why.endswith(
        "last seen: it leads"
    )


NO_CAPABILITIES = "the token cannot look up its own capabilities"


@pytest.mark.parametrize(
    ("may_read", "may_mark", "why"),
    [
        (True, True, ""),
        (False, True, ""),
        (True, False, "the token cannot write a marker"),
        (False, False, "the token can neither read snapshots nor write a marker"),
        (None, None, NO_CAPABILITIES),
    ],
)
def test_a_token_that_may_be_unable_to_write_a_marker_gets_a_policy_warning(
    may_read: bool | None, may_mark: bool | None, why: str
) -> None:
    """The marker, written just before the restore, shows afterwards whether the data was replaced.

    Without it, the outcome of the restore may stay unknown.
    """
    found = unverifiable_outcome_warnings(may_read=may_read, may_mark=may_mark)
    assert len(found) == bool(why)
    for doubt in found:
        assert why in doubt
        assert doubt.endswith('the policy needs: path "sys/wrapping/wrap" { capabilities = ["update"] }')
