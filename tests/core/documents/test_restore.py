"""OpenBaoRestore documents: defaults, validation, and whether a restore has finished."""

from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.documents.restore_cases import KEY, RESTORE_NUMBERS, RIGHT_RESTORES, WRONG_RESTORES, S
from tests.core.documents.samples import problems_of_restore, restore_document

from bao_backup.core.documents.restore import (
    OpenBaoRestore,
    RestorePhase,
    RestoreStatus,
    cluster_under_restore,
    parse_restore,
)

DEFAULTS: dict[str, Any] = {
    "source.target": None,
    "source.key": "",
    "source.before": None,
    "source.expected_digest": "",
    "source.expected_cluster_id": "",
    "source.expected_version": "",
    "source.expected_size": None,
    "jwt_auth_role": "",
    "token_secret": "",
    "auth": None,
    "image": "",
    "force": False,
    "override_operation_lock": False,
    "safety_backup": True,
    "active_deadline_seconds": 14_400,
    "job_template": None,
}


@pytest.mark.parametrize(("path", "expected"), DEFAULTS.items())
def test_an_unset_restore_field_has_its_default(path: str, expected: object) -> None:
    """Fields that the OpenBao operator also has use that operator's default."""
    value: Any = parse_restore(restore_document(), strict=True).spec
    for name in path.split("."):
        value = getattr(value, name)
    assert value == expected


@pytest.mark.parametrize(("path", "least", "most"), RESTORE_NUMBERS)
def test_a_number_in_a_restore_is_accepted_at_its_bounds_and_refused_one_beyond_them(
    path: str, least: int, most: int
) -> None:
    for value in (least, most):
        assert problems_of_restore(restore_document({path: value})) == {}
    for wrong in (least - 1, most + 1):
        found = problems_of_restore(restore_document({path: wrong}))
        assert found == {path: f"expected an integer from {least} to {most}"}


@pytest.mark.parametrize(("changes", "expected"), WRONG_RESTORES, ids=str)
def test_an_invalid_restore_reports_exactly_the_invalid_fields_and_the_reason(
    changes: dict[str, Any], expected: dict[str, str]
) -> None:
    found = problems_of_restore(restore_document(changes))
    assert set(found) == set(expected)
    assert all(part in found[path] for path, part in expected.items()), found


@pytest.mark.parametrize("changes", RIGHT_RESTORES, ids=str)
def test_a_valid_restore_document_survives_a_json_round_trip(changes: dict[str, Any]) -> None:
    """Both `parse_restore` and msgspec's own decoder, which uses the same types and bounds, read it back."""
    restore = parse_restore(restore_document(changes), strict=True)
    written = msgspec.json.encode(restore)
    assert parse_restore(msgspec.json.decode(written), strict=True) == restore
    assert msgspec.json.decode(written, type=OpenBaoRestore) == restore


def test_a_restore_with_the_wrong_kind_or_api_version_is_refused() -> None:
    assert set(problems_of_restore(restore_document({"kind": "OpenBaoCluster"}))) == {"kind"}
    assert set(problems_of_restore(restore_document({"apiVersion": "openbao.org/v1"}))) == {"apiVersion"}


def test_strict_parsing_refuses_a_misspelled_restore_field_and_suggests_the_right_name() -> None:
    """Ignoring a misspelled field could restore the wrong backup."""
    changed = restore_document({f"{S}.expectedDigset": "x"})
    assert "expectedDigest" in problems_of_restore(changed)[f"{S}.expectedDigset"]
    assert problems_of_restore(changed, strict=False) == {}


def test_a_restores_target_lifecycle_and_cleanup_fields_are_listed_as_ignored() -> None:
    """Ignoring them is harmless, so even strict parsing accepts them."""
    later = {"spec.targetLifecycle": "Disposable", "spec.cleanupAfterSeconds": 60}
    restore = parse_restore(restore_document(later), strict=True)
    assert restore.ignored == ("spec.targetLifecycle", "spec.cleanupAfterSeconds")
    assert parse_restore(restore_document(), strict=True).ignored == ()


# --- whether a restore has finished ------------------------------------------------------------

OVER = {"phase": "Completed"}, {"phase": "Failed"}, {"phase": "Failed", "message": 5}
NOT_OVER: tuple[Any, ...] = (
    None,
    {},
    {"phase": ""},
    {"phase": "Pending"},
    {"phase": "Validating"},
    {"phase": "Running"},
    {"phase": "Unknown"},
    {"phase": "Rewinding"},
    {"phase": ["Completed"]},
    {"phase": None},
    "Completed",
    {"phase": "Running", "conditions": [5]},
)


@pytest.mark.parametrize("status", OVER, ids=str)
def test_a_completed_or_failed_restore_is_finished_and_does_not_block_its_cluster(status: object) -> None:
    document = restore_document({"status": status})
    assert not parse_restore(document, strict=True).unfinished
    assert cluster_under_restore(document) == ""


@pytest.mark.parametrize("status", NOT_OVER, ids=str)
def test_a_restore_neither_completed_nor_failed_is_unfinished_and_blocks_its_cluster(status: object) -> None:
    """A restore may still write even if its phase is unknown or its status is unreadable."""
    document = restore_document({"status": status})
    assert parse_restore(document, strict=True).unfinished
    assert cluster_under_restore(document) == "prod"


@pytest.mark.parametrize(
    ("status", "cluster"),
    [
        (None, ""),
        ({"phase": "Pending"}, ""),
        ({"phase": "Validating"}, ""),
        ({"phase": "Running"}, "prod"),
        ({"phase": "Unknown"}, "prod"),
        ({"phase": "Rewinding"}, "prod"),
        ({"phase": "Completed"}, ""),
    ],
)
def test_a_deleted_restore_blocks_its_cluster_only_if_it_may_be_running(status: object, cluster: str) -> None:
    """The document has a deletion timestamp. It blocks if its phase is Running, Unknown or unrecognised.

    Others need not block, since a restore that is deleted before its run starts never runs, even if a
    finalizer keeps the object.
    """
    document = restore_document({"status": status, "metadata.deletionTimestamp": "2026-11-26T02:00:00Z"})
    assert cluster_under_restore(document) == cluster


@pytest.mark.parametrize(
    ("phase", "disposition", "cluster"),
    [
        ("Unknown", "Resume", ""),
        ("Unknown", "Abandon", ""),
        ("Unknown", "", "prod"),
        ("Running", "Resume", "prod"),
    ],
)
def test_a_restore_in_phase_unknown_stops_blocking_once_an_administrator_releases_it(
    phase, disposition, cluster
) -> None:
    """The OpenBao operator leaves a released restore in the phase Unknown."""
    status = {"phase": phase, "administratorDisposition": disposition}
    assert cluster_under_restore(restore_document({"status": status})) == cluster


def test_an_invalid_restore_in_phase_running_still_blocks_its_cluster() -> None:
    """Another manager, of a newer version, may be running it."""
    document = restore_document({"spec.clusterTemplate": {}, "status": {"phase": "Running"}})
    assert cluster_under_restore(document) == "prod"


def test_the_restore_status_is_parsed_and_null_or_unknown_fields_are_skipped() -> None:
    written: dict[str, Any] = {
        "phase": "Completed",
        "startTime": "2026-11-22T02:00:00Z",
        "completionTime": None,
        "snapshotKey": KEY,
        "snapshotSize": 5,
        "safetyBackupKey": "a/b",
        "reason": "RestoreSucceeded",
        "message": "done",
        "conditions": [],
        "target": {"of": "a later version"},
    }
    assert parse_restore(restore_document({"status": written}), strict=True).status == RestoreStatus(
        phase=RestorePhase.COMPLETED,
        start_time=datetime(2026, 11, 22, 2, tzinfo=UTC),
        snapshot_key=KEY,
        snapshot_size=5,
        safety_backup_key="a/b",
        reason="RestoreSucceeded",
        message="done",
    )


anything = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8) | st.sampled_from(["Completed", "prod"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=6,
)
paths = st.sampled_from(
    sorted({path for changes, _ in WRONG_RESTORES for path in changes} | {"status", "status.phase"})
)


@given(paths, anything)
def test_arbitrary_restore_field_values_are_refused_or_survive_a_round_trip(path: str, value: object) -> None:
    changed = restore_document({path: value}) if path != "spec" else restore_document() | {"spec": value}
    assert isinstance(cluster_under_restore(changed), str)
    if not problems_of_restore(changed):
        restore = parse_restore(changed, strict=True)
        again = parse_restore(msgspec.to_builtins(restore), strict=True)
        # Unknown fields are listed in `ignored`, but are not serialized.
        assert msgspec.structs.replace(again, ignored=restore.ignored) == restore


def test_accept_other_keys_is_listed_as_ignored_when_initialize_is_set() -> None:
    """This field of a restore has no effect on empty servers."""
    document = restore_document()
    document["spec"] = {"cluster": "a", "source": {"latest": True}, "acceptOtherKeys": True}
    assert parse_restore(document, strict=True).ignored == ()
    document["spec"]["initialize"] = True
    assert parse_restore(document, strict=True).ignored == ("spec.acceptOtherKeys",)
