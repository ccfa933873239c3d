"""Jobs on a real node fail in every way, and the manager derives the right outcomes."""

from __future__ import annotations

import pytest
from tests.adapters.kubernetes.job_outcome.recorded import EXPECTED, Seen
from tests.adapters.kubernetes.job_outcome.verdicts import check
from tests.cluster.node.job_cases import CASES
from tests.cluster.node.job_rounds import play
from tests.harness.kubernetes.control_plane import ControlPlane

pytestmark = pytest.mark.servers


@pytest.fixture(scope="module")
def seen(control_plane: ControlPlane, operator_image: str) -> dict[str, list[Seen]]:
    """The observed objects of all cases, which run at once."""
    return play(control_plane, CASES, operator_image)


@pytest.mark.parametrize("case", EXPECTED)
def test_each_way_a_real_job_ends_or_gets_stuck_is_mapped_to_its_expected_outcome(
    seen: dict[str, list[Seen]], case: str
) -> None:
    """The messages that name a Secret, an image or a limit come from a live Kubernetes, not a recording."""
    check(case, seen[case])
