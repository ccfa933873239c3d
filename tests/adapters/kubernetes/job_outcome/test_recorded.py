"""Jobs recorded on a real Kubernetes 1.36 have the expected outcomes."""

import pytest
from tests.adapters.kubernetes.job_outcome.recorded import EXPECTED, cases, recorded
from tests.adapters.kubernetes.job_outcome.verdicts import check


@pytest.mark.parametrize("case", cases())
def test_each_job_recorded_on_a_real_cluster_is_reported_with_the_cause_of_its_end(case: str) -> None:
    """The cases include a success, an out-of-memory kill, a missing image or Secret, and a lost node.

    `EXPECTED` lists the reason and a part of the message for each.
    """
    check(case, recorded(case))


def test_every_recorded_job_has_an_expected_outcome_and_vice_versa() -> None:
    """The names of the recorded test cases are exactly the keys of `EXPECTED`."""
    assert cases() == sorted(EXPECTED)
