"""Jobs on a real node succeed, fail or get stuck, and the manager derives the reason from their objects."""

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
def test_a_real_job_that_ends_or_cannot_start_gets_a_reason_that_names_the_cause(
    seen: dict[str, list[Seen]], case: str
) -> None:
    """For example, an OOM kill is OutOfMemory, and a missing image is ImageNotFound.

    The messages that name a Secret, an image or a limit come from a live Kubernetes, not a recording.
    """
    check(case, seen[case])
