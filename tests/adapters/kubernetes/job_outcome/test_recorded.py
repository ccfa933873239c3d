"""Jobs recorded on a real Kubernetes 1.36 have the expected outcomes."""

from __future__ import annotations

import pytest
from tests.adapters.kubernetes.job_outcome.recorded import EXPECTED, cases, recorded
from tests.adapters.kubernetes.job_outcome.verdicts import check


@pytest.mark.parametrize("case", cases())
def test_each_recorded_job_gives_the_expected_reason_and_message(case: str) -> None:
    check(case, recorded(case))


def test_the_recorded_cases_are_exactly_those_with_an_expected_outcome() -> None:
    assert cases() == sorted(EXPECTED)
