"""Watches the server after a snapshot was sent, until the outcome is known."""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.restore.data_origin import Basis, Evidence, Verdict, conclude
from bao_backup.core.restore.outcome import not_applied_error, sealed_error, unknown_error
from bao_backup.core.restore.settling import (
    LONGEST_SAMPLES,
    Assessment,
    HealthSample,
    Stability,
    Submitted,
    assess,
)
from bao_backup.flows.restore.data_origin import EvidenceGatherer
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail

#: A server usually settles within so many seconds. Until then, its states are details.
_USUAL_WAIT = 15.0


class RestoreFinding(NamedTuple):
    """A successful restore: the nodes at the end, and the evidence."""

    sample: HealthSample
    evidence: Evidence


def watch_until_known(
    doing: str,
    submitted: Submitted,
    gatherer: EvidenceGatherer,
    server: RestoreServer,
    context: RunContext,
    *,
    longest: float,
) -> RestoreFinding:
    """Wait until a settled leader has the backup's data.

    Args:
        doing: the action, for errors.
        submitted: what was sent.
        gatherer: collects evidence from leaders.
        server: the cluster.
        context: of the run.
        longest: how many seconds to watch.

    Raises RestoreNotAppliedError, RestoreSealedError; RestoreUnknownError as soon as waiting cannot tell,
    after `longest` seconds, or if the run must end.
    """
    clock, cancellation, reporter, _ = context
    begun = clock.monotonic()
    samples: deque[HealthSample] = deque(maxlen=LONGEST_SAMPLES)
    reported = ("", False)
    while True:
        sample, failed = _sample(server)
        samples.append(sample)
        assessment = assess(submitted, tuple(samples))
        if assessment.stability is Stability.SEALED:
            raise sealed_error(doing, submitted, sample)
        seen, verdict = failed or assessment.why, Verdict.NOT_YET
        try:
            if assessment.stability is Stability.SETTLED:
                evidence = gatherer.gather(sample)
                verdict = conclude(submitted, sample, evidence)
                if verdict is Verdict.NOT_RESTORED:
                    raise not_applied_error(doing, submitted, sample, evidence)
                out_of_time = clock.monotonic() - begun >= longest
                # Nodes that are behind will catch up later.
                if verdict is Verdict.RESTORED and (assessment.complete or out_of_time):
                    return RestoreFinding(sample, evidence)
                seen = _describe(assessment, sample, evidence, gatherer.missing, verdict)
            else:
                gatherer.glance(sample)
            if verdict is Verdict.UNKNOWN:
                ended = "although the server has settled"
                raise unknown_error(doing, submitted, seen, ended, missing=gatherer.missing)
            is_late = clock.monotonic() - begun >= _USUAL_WAIT
            if (seen, is_late) != reported:
                message = f"waiting for the server: {seen}"
                reporter.report(message if is_late else Detail(message))
                reported = (seen, is_late)
            if clock.monotonic() - begun >= longest:
                ended = f"after {longest:g} s"
                raise unknown_error(doing, submitted, seen, ended, missing=gatherer.missing)
            reporter.waiting("the server")
            cancellation.wait(server.retry_policy.pause)
        except InterruptedRunError as error:
            ended = f"when this run was interrupted ({error.why})"
            raise unknown_error(doing, submitted, seen, ended, missing=gatherer.missing) from error


def _sample(server: RestoreServer) -> tuple[HealthSample, str]:
    """A sample, or an empty one with the reason.

    No failure ends the watch: a CA file that is being replaced, or a new certificate, says nothing about what
    the server did with the snapshot.
    """
    try:
        return server.sample(), ""
    except BaoBackupError as error:
        return HealthSample(nodes=()), error.summary


def _describe(
    assessment: Assessment,
    sample: HealthSample,
    evidence: Evidence,
    missing: tuple[str, ...],
    verdict: Verdict,
) -> str:
    who = sample.leader.address if sample.leader is not None else "the leader"
    if verdict is Verdict.RESTORED:
        return f"{assessment.why}, and {evidence.text}"
    if evidence.basis is Basis.NONE and missing:
        return f"{who} leads; {missing[0]}"
    return f"{who} leads, and {evidence.text}"
