"""Watches the server after a snapshot was sent, until the outcome is known."""

from collections import deque
from typing import NamedTuple

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.products import VAULT
from bao_backup.core.restore.data_origin import Basis, Evidence, Verdict, decide_verdict
from bao_backup.core.restore.outcome import (
    VAULT_HANG_HINT,
    not_applied_error,
    sealed_error,
    unknown_outcome_error,
)
from bao_backup.core.restore.settling import (
    MAX_WAIT_SAMPLES,
    Assessment,
    HealthSample,
    Stability,
    SubmittedSnapshot,
    assess_stability,
)
from bao_backup.flows.restore.data_origin import EvidenceGatherer
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Detail

#: A server usually settles within this time. Until then, its states are reported only as details.
_USUAL_SETTLE_SECONDS = 15.0


class ConfirmedRestore(NamedTuple):
    """A successful restore: the nodes at the end, and the evidence."""

    sample: HealthSample
    evidence: Evidence


def wait_for_restore(
    doing: str,
    submitted: SubmittedSnapshot,
    gatherer: EvidenceGatherer,
    server: RestoreServer,
    context: RunContext,
    *,
    timeout: float,
) -> ConfirmedRestore:
    """Wait until a settled leader has the backup's data.

    Args:
        doing: the action, for errors.
        submitted: the submission of the snapshot.
        gatherer: collects evidence from leaders.
        server: the cluster being restored.
        context: the run's context.
        timeout: how many seconds to watch.

    Raises RestoreNotAppliedError or RestoreSealedError. Raises RestoreUnknownError on timeout, on
    cancellation, or as soon as further waiting cannot decide the outcome.
    """
    clock, cancellation, reporter, _ = context
    started = clock.monotonic()
    samples: deque[HealthSample] = deque(maxlen=MAX_WAIT_SAMPLES)
    last_reported = ("", False)
    hang_hint_due = submitted.leader.product == VAULT
    while True:
        sample, sample_error = _try_sample_health(server)
        samples.append(sample)
        assessment = assess_stability(submitted, tuple(samples))
        if assessment.stability is Stability.SEALED:
            raise sealed_error(doing, submitted, sample)
        observation = sample_error or assessment.why
        verdict = Verdict.NOT_YET
        try:
            if assessment.stability is Stability.SETTLED:
                evidence = gatherer.gather(sample)
                verdict = decide_verdict(submitted, sample, evidence)
                if verdict is Verdict.NOT_RESTORED:
                    raise not_applied_error(doing, submitted, sample, evidence)
                timed_out = clock.monotonic() - started >= timeout
                # Nodes that are behind will catch up later.
                if verdict is Verdict.RESTORED and (assessment.complete or timed_out):
                    return ConfirmedRestore(sample, evidence)
                observation = _describe_observation(
                    assessment, sample, evidence, gatherer.missing_reasons, verdict
                )
            else:
                gatherer.announce_early(sample)
            if verdict is Verdict.UNKNOWN:
                when = "although the server has settled"
                raise unknown_outcome_error(
                    doing, submitted, observation, when, missing=gatherer.missing_reasons
                )
            is_late = clock.monotonic() - started >= _USUAL_SETTLE_SECONDS
            if (observation, is_late) != last_reported:
                message = f"waiting for the server: {observation}"
                reporter.report(message if is_late else Detail(message))
                last_reported = (observation, is_late)
            if hang_hint_due and is_late and sample.leader is None:
                reporter.report(f"{submitted.leader.address}: {VAULT_HANG_HINT}")
                hang_hint_due = False
            if clock.monotonic() - started >= timeout:
                when = f"after {timeout:g} s"
                raise unknown_outcome_error(
                    doing, submitted, observation, when, missing=gatherer.missing_reasons
                )
            reporter.waiting("the server")
            cancellation.wait(server.retry_policy.pause)
        except InterruptedRunError as error:
            when = f"when this run was interrupted ({error.why})"
            raise unknown_outcome_error(
                doing, submitted, observation, when, missing=gatherer.missing_reasons
            ) from error


def _try_sample_health(server: RestoreServer) -> tuple[HealthSample, str]:
    """Return a health sample and "", or on failure an empty sample and the error's summary.

    No failure ends the watch: a CA file that is being replaced, or a new certificate, says nothing about what
    the server did with the snapshot.
    """
    try:
        return server.sample_health(), ""
    except BaoBackupError as error:
        return HealthSample(nodes=()), error.summary


def _describe_observation(
    assessment: Assessment,
    sample: HealthSample,
    evidence: Evidence,
    missing_reasons: tuple[str, ...],
    verdict: Verdict,
) -> str:
    """Describe the leader and the evidence about its data, for progress and error messages."""
    leader_name = sample.leader.address if sample.leader is not None else "the leader"
    if verdict is Verdict.RESTORED:
        return f"{assessment.why}, and {evidence.text}"
    if evidence.basis is Basis.NONE and missing_reasons:
        return f"{leader_name} leads; {missing_reasons[0]}"
    return f"{leader_name} leads, and {evidence.text}"
