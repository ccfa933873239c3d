"""Runs all cases of Jobs at the same time on a control plane, and returns the observed objects."""

import time
from collections.abc import Sequence
from datetime import timedelta

from tests.adapters.kubernetes.job_outcome.recorded import Seen
from tests.cluster.node.job_cases import Case, clear, end, is_over, is_running, job_of, look, nothing, prepare
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import SLOWER

from bao_backup.adapters.kubernetes.job_outcome.outcome import START_TIMEOUT, find_fatal_start_failure
from bao_backup.adapters.kubernetes.job_outcome.reasons import format_ended_because

#: The cases take half a minute on an idle machine.
TIMEOUT = 150.0 * SLOWER


def play(plane: ControlPlane, cases: Sequence[Case], image: str) -> dict[str, list[Seen]]:
    """Run the cases, and return the objects that were observed for each.

    A case whose Pod cannot start is observed twice: before and after its Job is ended as by the manager.
    """
    prepare(plane, cases)
    try:
        for case in cases:
            plane.create(f"/apis/batch/v1/namespaces/{case.namespace}/jobs", job_of(case, image))
        return _watch(plane, cases)
    finally:
        clear(plane, cases)


def _watch(plane: ControlPlane, cases: Sequence[Case]) -> dict[str, list[Seen]]:
    seen: dict[str, list[Seen]] = {case.name: [] for case in cases}
    acted, done = set[str](), set[str]()
    until = time.monotonic() + TIMEOUT
    while len(done) < len(cases):
        if time.monotonic() > until:
            missing = [case.name for case in cases if case.name not in done]
            raise HarnessError(f"these Jobs came to nothing in {TIMEOUT:.0f} s: {missing}")
        for case in (each for each in cases if each.name not in done):
            moment = look(plane, case)
            if case.act is not nothing and case.name not in acted and is_running(moment):
                case.act(plane, moment)
                acted.add(case.name)
            if _next(plane, case, moment, seen[case.name]):
                done.add(case.name)
        time.sleep(0.5)
    return seen


def _next(plane: ControlPlane, case: Case, moment: Seen, seen: list[Seen]) -> bool:
    """Record the observation if the case is waiting for it. Return whether the case is finished."""
    if not case.stuck:
        if case.until(moment):
            seen.append(moment)
        return bool(seen)
    if seen:
        if is_over(moment):
            seen.append(moment)
        return len(seen) == 2
    if is_over(moment):
        raise HarnessError(f"the Job of {case.name} ended, and should not have started")
    verdict = find_fatal_start_failure(
        moment.job, moment.pods, moment.events, moment.at + START_TIMEOUT + timedelta(minutes=1)
    )
    if case.until(moment) and verdict is not None:
        seen.append(moment)
        end(plane, case, format_ended_because(*verdict))
    return False
