"""Validation of OpenBaoCluster fields: an invalid value is reported with its path and what was expected."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.documents.cluster_cases import NUMBERS, RIGHT, WRONG, T, with_service
from tests.core.documents.samples import document, problems_of

from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.errors.configuration import DocumentError


@pytest.mark.parametrize(("path", "least", "most"), NUMBERS)
def test_a_number_out_of_range_or_of_the_wrong_type_is_reported_with_its_bounds(
    path: str, least: int, most: int
) -> None:
    """The numbers are integer fields of an OpenBaoCluster. The bounds themselves are valid."""
    for value in (least, most):
        assert problems_of(with_service(path, value)) == {}
    others: tuple[object, ...] = (least - 1, most + 1, str(least), least + 0.5, True, [], {})
    for wrong in others:
        found = problems_of(with_service(path, wrong))
        assert found == {path: f"expected an integer from {least} to {most}"}


@pytest.mark.parametrize(("changes", "expected"), WRONG, ids=str)
def test_an_invalid_cluster_reports_exactly_the_invalid_fields_and_the_reason(
    changes: dict[str, Any], expected: dict[str, str]
) -> None:
    found = problems_of(document(changes))
    assert set(found) == set(expected)
    assert all(part in found[path] for path, part in expected.items()), found


@pytest.mark.parametrize("changes", RIGHT, ids=str)
def test_a_valid_cluster_document_survives_a_json_round_trip(changes: dict[str, Any]) -> None:
    """Both `parse_cluster` and msgspec's own decoder, which uses the same types and bounds, read it back."""
    cluster = parse_cluster(document(changes), strict=True)
    written = msgspec.json.encode(cluster)
    assert parse_cluster(msgspec.json.decode(written), strict=True) == cluster
    assert msgspec.json.decode(written, type=OpenBaoCluster) == cluster


# --- arbitrary documents -----------------------------------------------------------------------

scalars = st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=8)
anything = st.recursive(
    scalars,
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8) | st.integers(), inner, max_size=3)
    ),
    max_leaves=8,
)
more_paths = {"spec.selfInit", "spec.selfInit.oidc.enabled", "spec.upgrade", "status", f"{T}.azure.container"}
paths = st.sampled_from(
    sorted({path for changes, _ in WRONG for path in changes} | {path for path, *_ in NUMBERS} | more_paths)
)
values = st.sampled_from(sorted({str(v) for changes, _ in WRONG for v in changes.values()})) | anything


@given(anything, st.booleans())
def test_parse_cluster_parses_arbitrary_input_or_raises_an_error_with_problems(
    value: object, strict: bool
) -> None:
    try:
        parse_cluster(value, strict=strict)  # type: ignore[arg-type] # anything may be in a file
    except DocumentError as error:
        named = bool(error.problems)
    else:
        named = True
    assert named


@given(st.dictionaries(paths, values, max_size=4), st.booleans())
def test_arbitrary_cluster_field_values_are_refused_or_survive_a_round_trip(
    changes: dict[str, object], strict: bool
) -> None:
    changed = document()
    for path, value in changes.items():
        *parents, last = path.split(".")
        place: Any = changed
        for parent in parents:
            place = place.setdefault(parent, {}) if isinstance(place, dict) else None
        if isinstance(place, dict):
            place[last] = value
    if problems_of(changed, strict=strict):
        return
    cluster = parse_cluster(changed, strict=strict)
    again = parse_cluster(msgspec.to_builtins(cluster), strict=True)
    # Unknown fields are listed in `ignored`, but are not serialized.
    assert msgspec.structs.replace(again, ignored=cluster.ignored) == cluster
