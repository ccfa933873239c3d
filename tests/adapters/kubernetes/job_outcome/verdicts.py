"""Compares the outcomes of Jobs with the expected ones, for recordings and for a real cluster."""

from copy import deepcopy
from datetime import timedelta

from tests.adapters.kubernetes.job_outcome.recorded import EXPECTED, Expected, Seen

from bao_backup.adapters.kubernetes.api.objects import ENDED_BECAUSE_ANNOTATION
from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    START_TIMEOUT,
    find_fatal_start_failure,
    needs_pods,
    run_from_job,
)
from bao_backup.core.reconcile.backup.observed import RunState
from bao_backup.core.run.outcome import Outcome

#: This long after it was observed, a Job whose Pods have not disappeared counts as hung.
LONG_AFTER = timedelta(minutes=3)


def check(case: str, seen: list[Seen]) -> None:
    """Check each observed state of a case against its expected outcome."""
    expected = EXPECTED[case]
    if expected.stuck:
        stuck, ended = seen
        _check_stuck(stuck, expected)
    else:
        (ended,) = seen
    assert find_fatal_start_failure(ended.job, ended.pods, ended.events, ended.at + LONG_AFTER) is None
    _check_ended(ended, expected)
    # The outcome must be the same without the annotation that says why the Job was terminated.
    silent = deepcopy(ended.job)
    silent["metadata"]["annotations"].pop(ENDED_BECAUSE_ANNOTATION, None)
    _check_ended(Seen(ended.at, silent, ended.pods, ended.events), expected)


def _check_stuck(seen: Seen, expected: Expected) -> None:
    assert run_from_job(seen.job, seen.pods, seen.events, seen.at + LONG_AFTER).state is RunState.UNFINISHED
    assert find_fatal_start_failure(seen.job, seen.pods, seen.events, seen.at) is None
    assert needs_pods(seen.job, seen.at + START_TIMEOUT)
    verdict = find_fatal_start_failure(seen.job, seen.pods, seen.events, seen.at + START_TIMEOUT)
    assert verdict is not None
    assert verdict[0] == expected.reason
    assert expected.words in verdict[1]


def _check_ended(seen: Seen, expected: Expected) -> None:
    now = seen.at + LONG_AFTER
    assert needs_pods(seen.job, now)
    run = run_from_job(seen.job, seen.pods, seen.events, now)
    assert run.state is RunState.FINISHED
    result = run.result
    assert result is not None
    assert result.reason == expected.reason
    assert expected.words in result.message
    assert (result.outcome is Outcome.SUCCEEDED) == (expected.reason == "BackupSucceeded")
    assert result.started <= result.finished < now
